/** What the configurations of Linux's NFS server and of NFS-Ganesha have in common. */
import { readFileSync } from "node:fs";
import type { ExportEntry } from "../../../wire/export-entries.js";
import { expandNetwork } from "../../../wire/typed-values.js";
import { usageError } from "../../usage-error.js";
import { networksWithout } from "../networks.js";

export type Grant = Omit<ExportEntry, "from" | "as">;

/** What some clients may do with an export. */
export interface ClientRule {
  /** As the file names them. */
  readonly clients: string;
  /** Null: they are named by host name, pattern or netgroup, so they may have any address. */
  readonly networks: readonly string[] | null;
  /** Null: they get no access. */
  readonly grant: Grant | null;
  /** Why they lose the access that they had. */
  readonly loss?: string;
}

export interface ServerExport {
  readonly path: string;
  /** The CephFS or GlusterFS volume that has the path; null: this host has it. */
  readonly volume: string | null;
  /** What clients mount. */
  readonly pseudoPath: string;
  /** The first rule that matches a client counts. */
  readonly rules: readonly ClientRule[];
  /** Why no share can stand for it. */
  readonly problem?: string;
  readonly notes: readonly string[];
}

export interface ConfigFile {
  readonly name: string;
  /** Its lines end with "\n". */
  readonly text: string;
}

export function readConfigFile(name: string): ConfigFile {
  try {
    const text = new TextDecoder().decode(readFileSync(name));
    if (text.includes("\0")) throw new Error("it is not UTF-8 text");
    return { name, text: text.replace(/\r\n?/g, "\n") };
  } catch (error) {
    throw usageError(
      `cannot read ${name}: ${(error as Error).message}`,
      "name an exports file or a ganesha.conf",
    );
  }
}

/** Nothing is imported from a file with an error: what the server made of it is not known. */
export const syntaxError = (where: string, what: string): Error =>
  usageError(`${where}: ${what}`, "correct that line in a copy of the file, and import the copy");

/** Null for a pattern: Linux's server matches even `10.1.*` against host names only. */
export function networksOfClients(clients: string): string[] | null {
  if (clients !== "*" && /[*[]/.test(clients)) return null;
  const networks = networksWithout(expandNetwork(clients), []);
  return networks.length === 0 ? null : networks;
}

export const ignored = (names: readonly string[]): string[] =>
  names.length === 0 ? [] : [`ignored: ${[...new Set(names)].join(", ")}`];

/** Samba's configuration, read through testparm, which resolves includes, synonyms, `copy` and the registry. */
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { resolve } from "node:path";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import { usageError } from "../usage-error.js";
import { run } from "./programs.js";

/** By their canonical names. Those of modules, such as `fruit:time machine`, are read with `optionOf`. */
export type Parameters = ReadonlyMap<string, string>;

export interface SmbConf {
  readonly file: string;
  /** All parameters, with Samba's defaults. */
  readonly global: Parameters;
  /** The names of those that [global] sets. */
  readonly setInGlobal: readonly string[];
  /** Each share's own section. `parametersOf` adds what it takes from [global]. */
  readonly shares: ReadonlyMap<string, Parameters>;
  readonly warnings: readonly string[];
}

export function readSmbConf(given: string): SmbConf {
  const file = resolve(given);
  const missing = checkIncludes(file, new Set());
  const { output, warnings } = run("testparm", "--suppress-prompt", file);
  const setInGlobal = [...(parseSections(output).get("global")?.keys() ?? [])];
  // The short dump lacks what [global] sets by some synonyms, such as `smb encrypt` and `writeable`.
  const sections = parseSections(run("testparm", "--suppress-prompt", "--verbose", file).output);
  const global = sections.get("global") ?? new Map<string, string>();
  sections.delete("global");
  if (/domain controller|^dc$/i.test(global.get("server role") ?? ""))
    throw new HoldfastError(ErrorCode.NOT_SUPPORTED, "this Samba server is a domain controller", {
      next: "keep it running as that, and join Holdfast to its domain",
    });
  return { file, global, setInGlobal, shares: sections, warnings: [...missing, ...warnings] };
}

function parseSections(text: string): Map<string, Map<string, string>> {
  const sections = new Map<string, Map<string, string>>();
  let section = new Map<string, string>();
  for (const line of text.split("\n")) {
    const [, name] = /^\[(.*)\]$/.exec(line) ?? [];
    const [, key, value] = /^\t(.+?) = ?(.*)$/.exec(line) ?? [];
    if (name !== undefined) sections.set(name, (section = new Map()));
    else if (key !== undefined) section.set(key, value ?? "");
  }
  return sections;
}

/** testparm is silent about includes that it skips. Returns a warning for each missing file; throws for one that depends on the client. */
function checkIncludes(file: string, seen: Set<string>): string[] {
  if (seen.has(file)) return [];
  seen.add(file);
  let text: string;
  try {
    text = readFileSync(file, "utf8");
  } catch (error) {
    throw usageError(
      `cannot read ${file}: ${(error as Error).message}`,
      "run as root, or name the file with --smb-conf",
    );
  }
  return text.split("\n").flatMap((line, i) => {
    const [, included] = /^\s*(?:include|config\s*file)\s*=\s*(.*\S)/i.exec(line) ?? [];
    if (included === undefined || included.toLowerCase() === "registry") return [];
    const where = `${file}, line ${i + 1}`;
    if (included.includes("%"))
      throw new HoldfastError(
        ErrorCode.NOT_SUPPORTED,
        `${where}: ${included} gives each client its own settings, which may restrict any share`,
        { next: "import a copy of the configuration without that line" },
      );
    return existsSync(included) ? checkIncludes(included, seen) : [`${where}: ${included} does not exist`];
  });
}

/** What is in force for a share. */
export function parametersOf(conf: SmbConf, share: string): Parameters {
  return new Map([...conf.global, ...(conf.shares.get(share) ?? [])]);
}

/** Why a share is left out. */
export class Untranslatable extends Error {}

/** Samba compares the names of a module's options without their spaces. */
export function optionOf(parameters: Parameters, name: string): string | undefined {
  return [...parameters].findLast(([each]) => optionKey(each) === optionKey(name))?.[1];
}

export function optionKey(name: string): string {
  return name.replaceAll(/\s/g, "").toLowerCase();
}

export function isYes(parameters: Parameters, name: string): boolean {
  return /^(yes|true|on|1)$/i.test(parameters.get(name) ?? optionOf(parameters, name) ?? "");
}

/** A path or a name. Samba drops quotes at its ends, unless it has more. */
export function textOf(parameters: Parameters, name: string): string {
  const value = parameters.get(name) ?? "";
  return /^"*([^"]*)"*$/.exec(value)?.[1] ?? value;
}

export function hasModule(parameters: Parameters, module: string): boolean {
  return listOf(parameters, "vfs objects").includes(module);
}

/** The items of a list. Those with spaces are quoted. */
export function listOf(parameters: Parameters, name: string): string[] {
  return splitList(parameters.get(name) ?? "");
}

export function splitList(text: string): string[] {
  const items = text.match(/(?:"[^"]*"|[^\s,"])+/g) ?? [];
  return items.map((item) => item.replaceAll('"', ""));
}

export function isDomainMember({ global }: SmbConf): boolean {
  return (
    /^(ads|domain)$/i.test(global.get("security") ?? "") || /member/i.test(global.get("server role") ?? "")
  );
}

/** The shares, in lower case, whose share-level ACL is other than Samba's default. It is kept outside smb.conf. */
export function sharesWithAcl({ file }: SmbConf): Set<string> {
  const blocks = run("sharesec", "--configfile", file, "--view-all").output.split(/^\[/m).slice(1);
  const isOpen = (block: string) => block.match(/^ACL:.*$/gm)?.join() === "ACL:S-1-1-0:ALLOWED/0x0/FULL";
  return new Set(
    blocks.filter((block) => !isOpen(block)).map((block) => block.replace(/\]\n.*/s, "").toLowerCase()),
  );
}

/** The shares that users have made with `net usershare`. They are kept outside smb.conf, a file for each. */
export function userShares({ global }: SmbConf): string[] {
  const directory = textOf(global, "usershare path");
  if (!(Number(global.get("usershare max shares")) > 0) || !existsSync(directory)) return [];
  // A colon begins the name of a temporary file.
  return readdirSync(directory).filter((name) => !name.startsWith(":"));
}

/** Samba's configuration, read through testparm, which resolves includes, synonyms, `copy` and the registry. */
import { existsSync, readFileSync } from "node:fs";
import { resolve } from "node:path";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import { usageError } from "../usage-error.js";
import { run } from "./programs.js";

/** The parameters that differ from Samba's defaults, by their canonical names. */
export type Parameters = ReadonlyMap<string, string>;

export interface SmbConf {
  readonly file: string;
  readonly global: Parameters;
  /** Each share's own section. `parametersOf` adds what it takes from [global]. */
  readonly shares: ReadonlyMap<string, Parameters>;
  readonly warnings: readonly string[];
}

export function readSmbConf(given: string): SmbConf {
  const file = resolve(given);
  const missing = checkIncludes(file, new Set());
  const { output, warnings } = run("testparm", "--suppress-prompt", file);
  const sections = parseSections(output);
  const global = sections.get("global") ?? new Map<string, string>();
  sections.delete("global");
  return { file, global, shares: sections, warnings: [...missing, ...warnings] };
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

export function isYes(parameters: Parameters, name: string, otherwise = false): boolean {
  const value = parameters.get(name);
  return value === undefined ? otherwise : /^(yes|true|on|1)$/i.test(value);
}

/** The items of a list. Those with spaces are quoted. */
export function listOf(parameters: Parameters, name: string): string[] {
  const items = parameters.get(name)?.match(/(?:"[^"]*"|[^\s,"])+/g) ?? [];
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

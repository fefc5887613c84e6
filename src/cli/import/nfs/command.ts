import { existsSync, readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { Document, visit } from "yaml";
import { printable } from "../../../wire/format.js";
import { type CliContext, usageError } from "../../context.js";
import { printResponse } from "../../document.js";
import { EXIT } from "../../exit-codes.js";
import { parseMounts } from "../share-directory.js";
import { parseExports, unescaped } from "./exports-file.js";
import { parseGanesha } from "./ganesha-exports.js";
import { type ConfigFile, readConfigFile } from "./server-export.js";
import { translateExports } from "./shares.js";

const EXPORTS = "/etc/exports";

/** `holdfast import nfs`: prints the exports as shares, and changes nothing. */
export async function importNfs(
  context: CliContext,
  given: readonly string[],
  mount?: readonly string[],
): Promise<number> {
  const mounts = parseMounts(mount);
  const names = given.length > 0 ? given : [EXPORTS, ...furtherExports()];
  const files = names.map(readConfigFile);
  const exports = [
    ...parseExports(files.filter((file) => !isGanesha(file))),
    ...parseGanesha(files.filter(isGanesha)),
  ];
  if (exports.length === 0)
    throw usageError(
      `there is no export in ${names.join(", ")}`,
      "name the server's file, such as /etc/ganesha/ganesha.conf",
    );
  const { shares, leftOut, notes } = await translateExports(exports, mounts, mountPoints());
  printResponse(context, { kind: "NfsImport", shares, leftOut, notes }, yamlOf({ shares }));
  for (const note of notes) context.say(printable(`note: ${note}`));
  for (const { path, clients, reason } of leftOut)
    context.say(printable(`${path}${clients === null ? "" : ` for ${clients}`} is left out: ${reason}`));
  return leftOut.length > 0 ? EXIT.degraded : EXIT.ok;
}

function furtherExports(): string[] {
  const directory = `${EXPORTS}.d`;
  const names = existsSync(directory)
    ? readdirSync(directory).filter((name) => /^[^.].*\.exports$/.test(name))
    : [];
  return names.sort(new Intl.Collator("en", { numeric: true }).compare).map((name) => join(directory, name));
}

/** It begins with a block or a directive, where an exports file has a path. */
const isGanesha = ({ text }: ConfigFile) => /^\s*(%|\w+\s*\{)/.test(text.replace(/#.*/g, ""));

function mountPoints(): string[] {
  const lines = readFileSync("/proc/self/mountinfo", "utf8").trimEnd().split("\n");
  return lines.map((line) => unescaped(line.split(" ")[4] ?? ""));
}

/** Each export takes one line. */
function yamlOf(settings: object): string {
  const document = new Document(settings);
  visit(document, { Map: (_, map) => void (map.flow = map.has("from")) });
  return document.toString({ lineWidth: 0 });
}

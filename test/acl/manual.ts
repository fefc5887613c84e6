import assert from "node:assert/strict";
import { readFileSync } from "node:fs";

/** The command lines of a page's `sh` blocks that match, split into words. */
export function commandsOf(page: string, matching: RegExp): string[][] {
  const text = readFileSync(new URL(`../../../docs/${page}`, import.meta.url), "utf8");
  const lines = [...text.matchAll(/^```sh\n(.*?)^```/gms)].flatMap(([, block = ""]) => block.split("\n"));
  const commands = lines.map((line) => line.replace(/\s+#.*/, "")).filter((line) => matching.test(line));
  assert.notEqual(commands.length, 0, `${page} has no command like ${matching}`);
  return commands.map((line) => line.split(/\s+/));
}

import { readFileSync } from "node:fs";
import { packagePath } from "../../runtime/package-path.js";

export const WRITTEN_BY_INIT = "# Written by holdfast init.\n";

/** A file of deploy/, without its opening instructions for a manual installation. */
export function template(name: string): string {
  const text = readFileSync(packagePath(`deploy/${name}`), "utf8");
  return text.replace(/^(#.*\n)*/, WRITTEN_BY_INIT);
}

/** What follows `start` in the first line that begins with it. */
export function lineOf(text: string, start: string): string | undefined {
  return text
    .split("\n")
    .find((line) => line.startsWith(start))
    ?.slice(start.length);
}

/** Replaces what follows `start` in each line that begins with it. */
export function withLine(text: string, start: string, value: string): string {
  return text
    .split("\n")
    .map((line) => (line.startsWith(start) ? start + value : line))
    .join("\n");
}

/** A path as one word of a systemd setting. */
export function unitWord(path: string): string {
  return /^[\w@+:,./-]+$/.test(path) ? path : JSON.stringify(path).replaceAll("%", "%%");
}

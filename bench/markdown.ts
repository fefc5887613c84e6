import { readFileSync, writeFileSync } from "node:fs";

/** Puts lines into a document between the two markers of this name; what stands around them is left alone. */
export function rewriteBetween(file: string, name: string, lines: readonly string[]): void {
  const text = readFileSync(file, "utf8");
  const [first, last] = [`<!-- ${name}: begin -->`, `<!-- ${name}: end -->`];
  const [begin, end] = [text.indexOf(first), text.indexOf(last)];
  if (begin < 0 || end < begin) throw new Error(`${file} has no ${first} ... ${last}`);
  writeFileSync(file, `${text.slice(0, begin)}${[first, "", ...lines, "", ""].join("\n")}${text.slice(end)}`);
}

import { readFileSync, writeFileSync } from "node:fs";

/** Puts lines into a document between the two markers of this name; what stands around them is left alone. */
export function rewriteBetween(file: string, name: string, lines: readonly string[]): void {
  const text = readFileSync(file, "utf8");
  const [first, last] = [`<!-- ${name}: begin -->`, `<!-- ${name}: end -->`];
  const [begin, end] = [text.indexOf(first), text.indexOf(last)];
  if (begin < 0 || end < begin) throw new Error(`${file} has no ${first} ... ${last}`);
  writeFileSync(file, `${text.slice(0, begin)}${[first, "", ...lines, "", ""].join("\n")}${text.slice(end)}`);
}

/** A table of labels in the first column and figures in the others. */
export function table(head: readonly string[], rows: readonly (readonly string[])[]): string[] {
  const line = (cells: readonly string[]) => `| ${cells.join(" | ")} |`;
  return [head, head.map((_, i) => (i === 0 ? "---" : "---:")), ...rows].map(line);
}

/** Whole from 100 on, and with three digits below. */
export function figure(value: number, unit = ""): string {
  const digits = Math.abs(value) >= 100 ? 0 : Math.abs(value) >= 10 ? 1 : 2;
  const text = value.toLocaleString("en-US", {
    minimumFractionDigits: digits,
    maximumFractionDigits: digits,
  });
  return unit === "" ? text : `${text} ${unit}`;
}

/** Prints a section of docs/benchmarks.md, and writes it into `document` if there is one. Paragraphs are lists of lines. */
export function publish(
  name: string,
  paragraphs: readonly (readonly string[])[],
  document = process.env["MARKDOWN"],
): void {
  const lines = paragraphs.flatMap((paragraph, i) => (i === 0 ? paragraph : ["", ...paragraph]));
  console.log(["", `<!-- ${name}: begin -->`, "", ...lines, "", `<!-- ${name}: end -->`, ""].join("\n"));
  if (document) rewriteBetween(document, name, lines);
}

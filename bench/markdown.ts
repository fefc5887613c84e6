import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";

/** The pages that have figures. A section stands between `<!-- NAME: begin -->` and `<!-- NAME: end -->`. */
export const PAGES = ["docs/reference/benchmarks.md", "docs/operating/sizing.md"];
const SECTION = /<!-- ([a-z-]+): begin -->\n([^]*?)<!-- \1: end -->/g;

/** The text of each section in the pages below `root`, by name. */
export function readSections(root = "."): Map<string, string> {
  const found = PAGES.flatMap((page) => [...readFileSync(join(root, page), "utf8").matchAll(SECTION)]);
  return new Map(found.map(([, name = "", text = ""]) => [name, text.trim()]));
}

export function writeSection(name: string, text: string, root = "."): void {
  if (!readSections(root).has(name)) throw new Error(`${PAGES.join(" and ")} have no section ${name}`);
  const section = `<!-- ${name}: begin -->\n\n${text}\n\n<!-- ${name}: end -->`;
  for (const path of PAGES.map((page) => join(root, page))) {
    const page = readFileSync(path, "utf8");
    writeFileSync(
      path,
      page.replace(SECTION, (old, found) => (found === name ? section : old)),
    );
  }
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

/** Prints a section, whose paragraphs are lists of lines. Under `make figures` it also goes into its page, above its build and machine. */
export function publish(name: string, paragraphs: readonly (readonly string[])[]): void {
  const text = paragraphs.map((lines) => lines.join("\n")).join("\n\n");
  console.log(`\n${text}\n`);
  const origin = process.env["HOLDFAST_FIGURES"];
  if (origin) writeSection(name, `${text}\n\n${origin}`);
}

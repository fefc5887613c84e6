import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { BENCHMARKS } from "../../bench/benchmarks.js";
import { readSections } from "../../bench/markdown.js";
import { root } from "../package/npm.js";

const RATIO = /\d+\.\d+ \([\d.]+ to [\d.]+\)/;

const cellsOf = (row: string) => row.split(/\s*\|\s*/).slice(1, -1);
const tablesOf = (text: string) =>
  (text.match(/(^\|.*\n?)+/gm) ?? []).map((table) => table.trim().split("\n").map(cellsOf));

describe("the figures of the manual", () => {
  const sections = readSections(root);
  const tables = [...sections.values()].flatMap(tablesOf);

  it("each have a table, and name their build", () => {
    for (const [name, text] of sections)
      assert.match(text, /^\|[^]*^Build \d+\.\d+\.\d+\+[0-9a-f]{8}\. /m, name);
  });

  it("are those that make figures measures", () => {
    assert.deepEqual([...sections.keys()].sort(), BENCHMARKS.flatMap((each) => each.sections).sort());
  });

  it("give each ratio with its range", () => {
    const ratios = tables.flatMap(([head = [], , ...rows]) =>
      rows.flatMap((row) => row.filter((_, at) => /^ratio$| \/ /.test(head[at] ?? ""))),
    );
    assert.ok(ratios.length > 0);
    assert.deepEqual(
      ratios.filter((cell) => !RATIO.test(cell)),
      [],
    );
  });

  it("are those that the README's tables quote, in the order of one measured row", () => {
    const medianOf = (cell: string) => /^\**([\d.,]+)/.exec(cell)?.[1] ?? [];
    const rows = tables.flat().map((row) => row.slice(1).flatMap(medianOf));
    const quoted = tablesOf(readFileSync(join(root, "README.md"), "utf8"))
      .flatMap((table) => table.slice(2))
      .map((row) => row.slice(1).flatMap(medianOf))
      .filter((figures) => figures.length > 0);
    assert.ok(quoted.length > 0);
    const isQuotedFrom = (row: string[], figures: string[]) =>
      row
        .filter((figure) => figures.includes(figure))
        .join(" ")
        .includes(figures.join(" "));
    assert.deepEqual(
      quoted.filter((figures) => !rows.some((row) => isQuotedFrom(row, figures))),
      [],
    );
  });
});

import type { CliContext } from "./context.js";
import { isForPrograms, printDocument } from "./document.js";
import { printable } from "../wire/format.js";
import { fitted, wrapped } from "./fit.js";
import { textWidth } from "./text-width.js";

export { isForPrograms, printResponse, printDocument, SCHEMA_VERSION } from "./document.js";

/** One column: its heading and what it shows of a row. `wide` ones show only with -o wide. */
export interface Column<Row> {
  readonly title: string;
  readonly wide?: boolean;
  readonly right?: boolean;
  /** Long ones are shortened in the middle where the table would be too wide; whole with -o wide. */
  readonly long?: boolean;
  /** Words that may be long, as the last column: they go on in further lines. With -o wide they are one line. */
  readonly text?: boolean;
  /** Truth is shown as yes or no, what is absent as a dash. */
  show(row: Row): string | number | boolean | null | undefined;
}

/** A figure in its unit, where there is one. */
export function figure(value: number | null, unit: (value: number) => string): string | null {
  return value === null ? null : unit(value);
}

function textOf<Row>(column: Column<Row>, row: Row): string {
  const value = column.show(row);
  if (typeof value === "boolean") return value ? "yes" : "no";
  return printable(String(value ?? ""));
}

/** A list of records: columns for people, rows with stable keys for programs. */
export interface Listing<Row extends object> {
  readonly kind: string;
  readonly columns: readonly Column<Row>[];
  readonly rows: readonly Row[];
  /** Fields of the document beside `items`. */
  readonly extra?: Readonly<Record<string, unknown>>;
  /** Said on stderr when there are no rows. */
  readonly empty?: string;
}

/** Prints a list in the format that was asked for. */
export function printListing<Row extends object>(context: CliContext, listing: Listing<Row>): void {
  if (isForPrograms(context)) {
    printDocument(context, { kind: listing.kind, ...listing.extra, items: listing.rows });
    return;
  }
  context.out(renderTable(listing.columns, listing.rows, context.output === "wide", context.width));
  if (listing.rows.length === 0 && listing.empty !== undefined) context.say(listing.empty);
}

/** Less room than this beside the other columns, and words stand below them instead. */
const BESIDE_MIN = 16;

/**
 * A table without lines: headings in capitals, two spaces between columns, as scripts and eyes expect it. No line is longer than
 * `width`, unless `wide` asks for everything in one.
 */
export function renderTable<Row>(
  columns: readonly Column<Row>[],
  rows: readonly Row[],
  wide: boolean,
  width = Infinity,
): string {
  const shown = columns.filter((column) => wide || column.wide !== true);
  const words = wide ? undefined : shown.find((column) => column.text === true);
  const cells = shown.filter((column) => column !== words);
  const lines = [
    cells.map((column) => cell(column.title)),
    ...rows.map((row) => cells.map((column) => cell(textOf(column, row) || "-"))),
  ];
  const natural = cells.map((_, i) => lines.reduce((most, line) => Math.max(most, line[i]?.width ?? 0), 0));
  const widths = wide
    ? natural
    : fitted(
        natural,
        cells.map(({ long }) => long === true),
        width,
      );
  const padded = (each: Cell, i: number) => {
    const columnWidth = widths[i] ?? 0;
    const { text, width: taken } = each.width > columnWidth ? cell(shortened(each.text, columnWidth)) : each;
    const space = " ".repeat(Math.max(0, columnWidth - taken));
    return cells[i]?.right === true ? space + text : text + space;
  };
  const table = lines.map((line) => line.map(padded).join("  "));
  if (words === undefined) return table.map((line) => line.trimEnd()).join("\n");
  const texts = [words.title, ...rows.map((row) => textOf(words, row))];
  if (texts.slice(1).every((text) => text === "")) return table.map((line) => line.trimEnd()).join("\n");
  const left = width - widths.reduce((sum, each) => sum + each + 2, 0);
  return table.map((line, i) => withText(line, texts[i] ?? "", left, width, i === 0)).join("\n");
}

/** A row and its words: beside it where there is room, else below. */
function withText(line: string, text: string, left: number, width: number, heading: boolean): string {
  const below = left < BESIDE_MIN;
  if (text === "" || (below && heading)) return line.trimEnd();
  if (width === Infinity) return `${line}  ${text}`;
  if (below) return [line.trimEnd(), ...wrapped(text, width - 2).map((part) => `  ${part}`)].join("\n");
  const [first = "", ...more] = wrapped(text, left);
  const indent = " ".repeat(width - left);
  return [`${line}  ${first}`, ...more.map((part) => indent + part)].join("\n");
}

/** Beginning and end say most. */
function shortened(text: string, width: number): string {
  const half = Math.max(1, Math.floor((width - 1) / 2));
  return `${text.slice(0, width - 1 - half)}\u2026${text.slice(-half)}`;
}

interface Cell {
  readonly text: string;
  /** Columns of a terminal that it takes: two for most of what is written in East Asia. */
  readonly width: number;
}

function cell(text: string): Cell {
  return { text, width: textWidth(text) };
}

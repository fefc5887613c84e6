// Wraps the prose of Markdown pages, which the package ships for reading in a terminal:
//   node scripts/wrap-prose.mjs [PAGE...]      rewrites these pages, or all
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";

export const COLUMNS = 120;

/** Headings, tables and comments, which a line break would end. */
const NOT_PROSE = /^\s*(#+ |\||<!--|$)/;
const MARKER = /^\s*(?:[-*] |\d+\. )?/;
/** A code span stays on one line, so that it can be copied and searched for. */
const WORD = /(?:`[^`]*`|\S)+/g;
/** At the start of a line, such a word would begin a list, a heading, a quotation or a table. */
const BEGINS_BLOCK = /^([-+*]|\d+[.)]|#+|[>|].*|[-=]+)$/;

/** The pages at the top of the tree and below docs, relative to it. */
export function pagesOf(root) {
  const below = readdirSync(join(root, "docs"), { recursive: true }).map((name) => join("docs", name));
  return [...readdirSync(root), ...below].filter((name) => name.endsWith(".md"));
}

/** The paragraphs and list items, each with its lines and the index of the first. */
function paragraphsOf(lines) {
  const paragraphs = [];
  let isCode = false;
  let current;
  lines.forEach((line, at) => {
    const isFence = /^\s*```/.test(line);
    if (isFence) isCode = !isCode;
    if (isFence || isCode || NOT_PROSE.test(line)) current = undefined;
    else if (current === undefined || MARKER.exec(line)[0].trim() !== "")
      paragraphs.push((current = { at, lines: [line] }));
    else current.lines.push(line);
  });
  return paragraphs;
}

/** The pieces between which a line may break. */
function piecesOf(text) {
  const pieces = [];
  for (const word of text.replace(MARKER, "").match(WORD) ?? [])
    pieces.push(pieces.length > 0 && BEGINS_BLOCK.test(word) ? `${pieces.pop()} ${word}` : word);
  return pieces;
}

const isTooLong = (line) => line.length > COLUMNS && piecesOf(line).length > 1;

function filled(lines) {
  const [marker] = MARKER.exec(lines[0]);
  const [first, ...others] = piecesOf(lines.map((line) => line.trim()).join(" "));
  const result = [marker + first];
  for (const piece of others)
    if (result.at(-1).length + 1 + piece.length <= COLUMNS) result.push(`${result.pop()} ${piece}`);
    else result.push(" ".repeat(marker.length) + piece);
  return result;
}

/** The numbers of the lines of prose that are too long, and could be broken. */
export function longLinesOf(page) {
  return paragraphsOf(page.split("\n")).flatMap(({ at, lines }) =>
    lines.flatMap((line, i) => (isTooLong(line) ? [at + i + 1] : [])),
  );
}

/** Fills the paragraphs that have such a line, and leaves the others as they are. */
export function wrapProse(page) {
  const all = page.split("\n");
  for (const { at, lines } of paragraphsOf(all).reverse())
    if (lines.some(isTooLong)) all.splice(at, lines.length, ...filled(lines));
  return all.join("\n");
}

if (process.argv[1] === fileURLToPath(import.meta.url))
  for (const page of process.argv.length > 2 ? process.argv.slice(2) : pagesOf("."))
    writeFileSync(page, wrapProse(readFileSync(page, "utf8")));

import { printable } from "../../wire/format.js";

/** Settings that may hold a password: a command's arguments, keepalived's, a unit's environment. */
const SECRET = /(command["']?\s*:|auth_pass|Environment=|Credential=|passw|secret|token)/i;
/** The table of `difference` has a cell for each pair of lines. */
const LINES_MAX = 2_000;

/** The lines that go (`-`) and come (`+`), each with its number. Values that may be secret are left out. */
export function difference(before: string, after: string): string[] {
  const [old, next] = [linesOf(before), linesOf(after)];
  if (Math.max(old.length, next.length) > LINES_MAX) return ["  (too long to compare)"];
  // At (i, j): how many lines the rests from there have in common.
  const table = new Uint16Array((old.length + 1) * (next.length + 1));
  const cell = (i: number, j: number) => i * (next.length + 1) + j;
  const common = (i: number, j: number) => table[cell(i, j)] ?? 0;
  const isSame = (i: number, j: number) => old[i]?.text === next[j]?.text;
  for (let i = old.length - 1; i >= 0; i--)
    for (let j = next.length - 1; j >= 0; j--)
      table[cell(i, j)] = isSame(i, j)
        ? common(i + 1, j + 1) + 1
        : Math.max(common(i + 1, j), common(i, j + 1));
  const lines: string[] = [];
  const add = (sign: string, of: readonly Line[], at: number) =>
    lines.push(`${String(at + 1).padStart(5)} ${sign} ${of[at]?.shown}`);
  for (let i = 0, j = 0; i < old.length || j < next.length; )
    if (isSame(i, j)) [i, j] = [i + 1, j + 1];
    else if (j === next.length || (i < old.length && common(i + 1, j) >= common(i, j + 1)))
      add("-", old, i++);
    else add("+", next, j++);
  return lines;
}

interface Line {
  readonly text: string;
  readonly shown: string;
}

/** A secret's value goes on in lines that are indented more, in the items of its list, and after a backslash. */
function linesOf(content: string): Line[] {
  let secretIndent = Infinity;
  let goesOn = false;
  return content.split("\n").map((text) => {
    const indent = /^\s*(- |[#[]|$)/.test(text) ? text.search(/\S|$/) + 1 : text.search(/\S/);
    const isWithin = goesOn || indent > secretIndent || (secretIndent < Infinity && /^\s*(#|$)/.test(text));
    const found = SECRET.exec(text);
    if (!isWithin) secretIndent = found === null ? Infinity : text.search(/\S/);
    goesOn = (isWithin || found !== null) && text.endsWith("\\");
    const open = isWithin ? "" : found === null ? text : text.slice(0, found.index + found[0].length);
    const shown = printable(open.replaceAll("\t", "  "));
    return { text, shown: open === text ? shown : `${shown} (hidden)` };
  });
}

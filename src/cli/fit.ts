import { textWidth } from "./text-width.js";

/** Nothing is made narrower than this. */
const NARROWEST = 8;

/** The widths of columns with two spaces between them, the widest of those that may be shortened made narrower until all fit. */
export function fitted(natural: readonly number[], may: readonly boolean[], width: number): number[] {
  const widths = [...natural];
  for (;;) {
    const over = widths.reduce((sum, each) => sum + each + 2, -2) - width;
    const widest = Math.max(0, ...widths.filter((_, i) => may[i]));
    if (over <= 0 || widest <= NARROWEST) return widths;
    const at = widths.findIndex((each, i) => may[i] && each === widest);
    const next = Math.max(0, ...widths.filter((each, i) => may[i] && i !== at && each < widest));
    widths[at] = Math.max(next - 1, widest - over, NARROWEST);
  }
}

/** Text in lines of at most `width` columns, broken between words where it can be. */
export function wrapped(text: string, width: number): string[] {
  const lines: string[] = [];
  let line = "";
  for (let word of text.split(" ")) {
    if (line !== "" && textWidth(`${line} ${word}`) > width) {
      lines.push(line);
      line = "";
    }
    while (line === "" && textWidth(word) > width) {
      let end = width;
      while (end > 1 && textWidth(word.slice(0, end)) > width) end--;
      lines.push(word.slice(0, end));
      word = word.slice(end);
    }
    line = line === "" ? word : `${line} ${word}`;
  }
  return line === "" && lines.length > 0 ? lines : [...lines, line];
}

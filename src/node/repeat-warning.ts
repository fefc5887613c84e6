import { printable } from "../wire/format.js";

/** For a flag or a setting that takes one value. */
export function warnOfRepeat(flag: string, last: string): void {
  process.stderr.write(`warning: ${flag} is given twice, and only ${printable(last)} counts\n`);
}

import { usageError } from "../usage-error.js";

/** A word's part: in single quotes, in double quotes, after a backslash, or plain. */
const PART = /'([^']*)'|"((?:[^"\\]|\\.)*)"|\\(.)|([^\s'"\\]+)/sy;
/** What only a shell would understand, if it stands unquoted. */
const OPERATOR = /^([|&<>]|\d>)|;$|&&|\|\|/;

/** Splits a command as a POSIX shell does, and expands nothing. `flag` gave it. */
export function shellWords(command: string, flag: string): string[] {
  const words: string[] = [];
  let word: string | undefined;
  for (let at = 0; at < command.length; ) {
    if (/\s/.test(command.charAt(at))) {
      if (word !== undefined) words.push(word);
      word = undefined;
      at++;
      continue;
    }
    PART.lastIndex = at;
    const [part, single, double, escaped, plain] = PART.exec(command) ?? [];
    if (part === undefined)
      throw usageError(
        `${flag}: the ${command.charAt(at)} at character ${at + 1} has no end`,
        "close the quote, or put a backslash before it",
      );
    if (plain !== undefined && OPERATOR.test(plain))
      throw usageError(
        `${flag}: no shell runs the command, so the operator at character ${at + 1} would be an argument`,
        "quote it, or write sh -c '...'",
      );
    at += part.length;
    if (escaped !== "\n")
      word = (word ?? "") + (single ?? escaped ?? plain ?? double?.replaceAll(/\\([$`"\\])/g, "$1"));
  }
  if (word !== undefined) words.push(word);
  if (words.length === 0) throw usageError(`${flag} is empty`, "name a program and its arguments");
  return words;
}

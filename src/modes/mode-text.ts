/** Modes as people write them for chmod(1). */
import { ErrorCode, HoldfastError } from "../wire/errors.js";

/** The mode that a file gets, from the one that it has. */
export type ModeChange = (mode: number, isDirectory: boolean) => number;

const CLASSES: Readonly<Record<string, number>> = { u: 0o4700, g: 0o2070, o: 0o1007, a: 0o7777 };
const RIGHTS: Readonly<Record<string, number>> = { r: 0o444, w: 0o222, x: 0o111, s: 0o6000, t: 0o1000 };
const SET_ID = 0o6000;
const EXECUTE = 0o111;

const bitsOf = (letters: string, table: Readonly<Record<string, number>>) =>
  letters.split("").reduce((bits, letter) => bits | (table[letter] ?? 0), 0);

/**
 * Takes `750` or `u=rwX,go-w`. A clause has to name its classes, since there is no umask to choose them. As with GNU's chmod, a
 * directory goes on handing down its group, unless the mode is `g-s` or has five digits.
 */
export function parseMode(text: string): ModeChange {
  if (/^0?[0-7]{1,4}$/.test(text))
    return (mode, isDirectory) =>
      Number.parseInt(text, 8) | (isDirectory && text.length < 5 ? mode & SET_ID : 0);
  const clauses = text.split(",").map((clause): ModeChange => {
    const [, classes = "", operator, rights = ""] = /^([ugoa]+)([-+=])([rwxXst]*)$/.exec(clause) ?? [];
    if (operator === undefined)
      throw new HoldfastError(ErrorCode.INVALID_ARGUMENT, `${JSON.stringify(text)} is not a mode`, {
        next: "write for example 750 or u=rwX,go=",
      });
    const mask = bitsOf(classes, CLASSES);
    return (mode, isDirectory) => {
      const bits = mask & bitsOf(isDirectory || mode & EXECUTE ? rights.replace("X", "x") : rights, RIGHTS);
      if (operator === "-") return mode & ~bits;
      const cleared = operator === "=" ? mask & ~(isDirectory ? SET_ID : 0) : 0;
      return (mode & ~cleared) | bits;
    };
  });
  return (mode, isDirectory) => clauses.reduce((now, clause) => clause(now, isDirectory), mode);
}

export function octalMode(mode: number): string {
  return mode.toString(8).padStart(4, "0");
}

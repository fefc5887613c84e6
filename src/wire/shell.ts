import { printable } from "./format.js";

/** A word that no shell changes. zsh expands one that begins with `=`. */
const PLAIN = /^(?!=)[\w@%+=:,./-]+$/;

/**
 * A value as one word of a printed command, so that the command can be pasted. One with characters that must not reach a
 * terminal gets `$'...'`, as in bash, zsh and POSIX.1-2024. Its quotes are escaped too: an older shell then runs no part of it.
 */
export function quoted(word: string): string {
  if (PLAIN.test(word)) return word;
  if (printable(word) === word) return `'${word.replaceAll("'", "'\\''")}'`;
  const escaped = (character: string) =>
    printable(character) === character && !"'\\".includes(character) ? character : octal(character);
  return `$'${Array.from(word, escaped).join("")}'`;
}

function octal(character: string): string {
  const bytes = new TextEncoder().encode(character);
  return Array.from(bytes, (byte) => `\\${byte.toString(8).padStart(3, "0")}`).join("");
}

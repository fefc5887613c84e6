import { folded } from "../../wire/folded.js";

/** A pattern is a name component (MS-FSA 2.1.5.6.3). Matching costs its length times that of the name. */
export const PATTERN_LENGTH_MAX = 255;

const SPECIAL = /[*?<>"]/;

export function isPattern(text: string): boolean {
  return SPECIAL.test(text);
}

/** Tells which names a pattern means (MS-FSA 2.1.4.4); case does not matter. */
export function matcher(pattern: string): (name: string) => boolean {
  if (pattern === "*") return () => true;
  const masks = masksOf(folded(pattern));
  return (name) => matches(masks, folded(name));
}

/** Wildcards, the substitutes of names.ts, and combining marks, which may join the character that was substituted. */
const NOT_LITERAL = /[*?<>"\uf000-\uf029]|\p{M}/u;

/** The longest text that the stored name of every match contains. Names without it need no stat. */
export function literalOf(pattern: string): string {
  return folded(pattern)
    .split(NOT_LITERAL)
    .reduce((longest, text) => (text.length > longest.length ? text : longest));
}

/** Follows all ways through the pattern at once, so that no pattern takes long. */
function matches(masks: Masks, name: string): boolean {
  const lastDot = name.lastIndexOf(".");
  // Bit n: the name so far matches the first n parts of the pattern.
  let places = 1n;
  for (let i = 0; places !== 0n; i++) {
    const character = name[i];
    const optional =
      character === undefined
        ? masks.optionalAtEnd
        : character === "."
          ? masks.optionalAtDot
          : masks.optional;
    // The carry of the addition runs through each row of optional parts that has been reached.
    places |= ((places & optional) + optional) ^ optional;
    if (character === undefined) return places >> masks.length === 1n;
    const kind = character !== "." ? masks.other : i === lastDot ? masks.lastDot : masks.dot;
    const advancing = kind.advance | (masks.literals.get(character) ?? 0n);
    places = (places & kind.stay) | ((places & advancing) << 1n);
  }
  return false;
}

type Masks = ReturnType<typeof masksOf>;

/** For each thing that a part of a pattern can do, a bit for each part that does it. */
function masksOf(pattern: string) {
  const literals = new Map<string, bigint>();
  for (const [i, part] of pattern.split("").entries())
    literals.set(part, (literals.get(part) ?? 0n) | (1n << BigInt(i)));
  const [star = 0n, question = 0n, dosStar = 0n, dosQuestion = 0n, dosDot = 0n] = [
    "*",
    "?",
    "<",
    ">",
    '"',
  ].map((wildcard) => {
    const mask = literals.get(wildcard);
    literals.delete(wildcard);
    return mask;
  });
  return {
    length: BigInt(pattern.length),
    literals,
    // Parts that may stand for nothing, by what comes next in the name.
    optional: star | dosStar,
    optionalAtDot: star | dosStar | dosQuestion,
    optionalAtEnd: star | dosStar | dosQuestion | dosDot,
    // Parts that take a character, and then take more or are done. DOS_STAR takes everything up to the last dot, and that.
    other: { stay: star | dosStar, advance: question | dosQuestion },
    dot: { stay: star | dosStar, advance: question | dosDot },
    lastDot: { stay: star, advance: question | dosDot | dosStar },
  };
}

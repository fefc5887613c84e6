const ASCII = /^[\0-\x7f]*$/;

/**
 * Equal for names that differ in letter case alone, or in how their accents are encoded. Character by character, as on Windows:
 * no letter becomes two.
 */
export function folded(name: string): string {
  if (ASCII.test(name)) return name.toUpperCase();
  let key = "";
  for (const character of name.normalize("NFC")) {
    const upper = character.toUpperCase();
    key += upper.length === character.length ? upper : character;
  }
  return key;
}

/** True for paths that differ in letter case or Unicode form alone, in any of their components. */
export function isSamePath(a: string, b: string): boolean {
  return folded(a) === folded(b);
}

/** What a search compares, so that it finds a name in any letter case and Unicode form. Unlike `folded`, it is fast on long texts. */
export function searchable(text: string): string {
  // The small form of a sigma depends on whether the word ends there, which a part of a name does not tell.
  return text.toLowerCase().normalize("NFC").replaceAll("ς", "σ");
}

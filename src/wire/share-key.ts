/** Equal for share names that differ only in case or Unicode form. Character by character, as on Windows: "ß" is not "SS". */
export function shareKey(name: string): string {
  let key = "";
  for (const character of name.normalize("NFC")) {
    const upper = character.toUpperCase();
    key += upper.length === character.length ? upper : character;
  }
  return key;
}

/** The share that a client means. The exact name wins: a configuration may have both `Docs` and `docs`. */
export function shareNamed(names: readonly string[], asked: string): string | undefined {
  if (names.includes(asked)) return asked;
  const key = shareKey(asked);
  return names.find((name) => shareKey(name) === key);
}

/** Equal for share names that differ only in case or Unicode form. Character by character, as on Windows: "ß" is not "SS". */
export function shareKey(name: string): string {
  let key = "";
  for (const character of name.normalize("NFC")) {
    const upper = character.toUpperCase();
    key += upper.length === character.length ? upper : character;
  }
  return key;
}

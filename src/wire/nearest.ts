const plain = (name: string) => name.toLowerCase().replace(/[^a-z\d]/g, "");

/** The name that a mistyped word most likely means: but for case and punctuation, a slip or two, or a missing end. */
export function nearest(word: string, names: readonly string[]): string | undefined {
  const typed = plain(word);
  const slipsMax = typed.length < 3 ? 0 : typed.length < 6 ? 1 : 2;
  const near = names
    .filter((name) => Math.abs(plain(name).length - typed.length) <= slipsMax)
    .map((name) => ({ name, slips: distance(typed, plain(name)) }))
    .filter(({ slips }) => slips <= slipsMax)
    .sort((a, b) => a.slips - b.slips);
  const begins = (name: string) => plain(name).startsWith(typed) || typed.startsWith(plain(name));
  return near[0]?.name ?? names.find((name) => Math.min(typed.length, name.length) > 3 && begins(name));
}

/** Insertions, deletions, replacements and swaps of neighbours. */
function distance(a: string, b: string): number {
  const rows = [Array.from({ length: b.length + 1 }, (_, j) => j)];
  const at = (i: number, j: number) => rows[i]?.[j] ?? Number.POSITIVE_INFINITY;
  for (let i = 1; i <= a.length; i++) {
    const row = [i];
    rows.push(row);
    for (let j = 1; j <= b.length; j++) {
      const swapped =
        a[i - 1] === b[j - 2] && a[i - 2] === b[j - 1] ? at(i - 2, j - 2) + 1 : Number.POSITIVE_INFINITY;
      row.push(
        Math.min(
          at(i - 1, j) + 1,
          at(i, j - 1) + 1,
          at(i - 1, j - 1) + Number(a[i - 1] !== b[j - 1]),
          swapped,
        ),
      );
    }
  }
  return at(a.length, b.length);
}

import { PART_NAMES, SortedParts } from "./sorted-parts.js";

/** The first names behind `after`, sorted, at most `limit`: no more of them are kept than may be asked for. */
export async function page(
  found: AsyncIterable<readonly string[]> | Iterable<readonly string[]>,
  after: string,
  limit: number,
): Promise<{ readonly names: readonly string[]; readonly more: boolean }> {
  let first: readonly string[] = [];
  const keepFirst = (names: readonly string[]) => {
    const parts = new SortedParts();
    parts.add([...first, ...names]);
    first = parts.page("", limit + 1).names;
  };
  let gathered: string[] = [];
  for await (const names of found) {
    for (const name of names) if (name > after) gathered.push(name);
    if (gathered.length < PART_NAMES) continue;
    keepFirst(gathered);
    gathered = [];
  }
  keepFirst(gathered);
  return { names: first.slice(0, limit), more: first.length > limit };
}

/** Names of one part: sorting so many takes a millisecond or two, and nothing else runs meanwhile. */
export const PART_NAMES = 2048;

/**
 * Very many names, sorted part by part as they come and merged only as far as they are asked for: no single step takes long,
 * however many there are.
 */
export class SortedParts {
  private readonly parts: (readonly string[])[] = [];
  count = 0;

  add(names: readonly string[]): void {
    this.parts.push([...names].sort((a, b) => (a < b ? -1 : a > b ? 1 : 0)));
    this.count += names.length;
  }

  /** The next names after `after`, in order, at most `limit`. */
  page(after: string, limit: number): { readonly names: readonly string[]; readonly more: boolean } {
    const heads = this.parts
      .map((part): Head => ({ part, at: firstBehind(part, after) }))
      .filter(({ part, at }) => at < part.length);
    for (let i = (heads.length >> 1) - 1; i >= 0; i--) sink(heads, i);
    const names: string[] = [];
    while (heads.length > 0 && names.length < limit) {
      const first = heads[0] as Head;
      names.push(nameOf(first));
      first.at += 1;
      if (first.at === first.part.length) {
        const last = heads.pop() as Head;
        if (heads.length > 0) heads[0] = last;
      }
      sink(heads, 0);
    }
    return { names, more: heads.length > 0 };
  }
}

/** A part and how far it was taken; the heads form a heap with the first name on top. */
interface Head {
  readonly part: readonly string[];
  at: number;
}

function nameOf(head: Head): string {
  return head.part[head.at] as string;
}

function sink(heads: Head[], from: number): void {
  for (let at = from; ; ) {
    let first = at;
    for (const child of [2 * at + 1, 2 * at + 2])
      if (child < heads.length && nameOf(heads[child] as Head) < nameOf(heads[first] as Head)) first = child;
    if (first === at) return;
    const head = heads[at] as Head;
    heads[at] = heads[first] as Head;
    heads[first] = head;
    at = first;
  }
}

function firstBehind(part: readonly string[], after: string): number {
  let low = 0;
  let high = part.length;
  while (low < high) {
    const middle = (low + high) >> 1;
    if ((part[middle] as string) > after) high = middle;
    else low = middle + 1;
  }
  return low;
}

/** The first names after `after`, sorted, at most `limit`: no more of them are kept than may be asked for. */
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

/** Finds the files of a snapshot or backup that the present tree has under other names, for the rule of restores. */
import type { Directory, Survivor } from "./restore-rule.js";

/** What tells a file from others. */
export interface Identity {
  readonly path: string;
  readonly directory: boolean;
  /** Equal for all names of a file, and in a snapshot of the storage's own. */
  readonly id: string;
  /** Owner, size and time of the last change, which a copy keeps too. Empty for a directory and an empty file. */
  readonly traits: string;
}

/** The old tree or the present one. Paths are relative to its root. */
export interface SearchedTree<Entry extends Identity> {
  find(path: string): Promise<Entry | null>;
  /** Lists nothing if the directory has gone. */
  list(directory: Entry): AsyncIterable<Entry>;
  permissionsOf(entry: Entry, above: readonly Directory[]): Promise<Directory | null>;
}

export function traitsOf(directory: boolean, uid: number, size: number, modifiedMs: number): string {
  return directory || size === 0 ? "" : `${uid} ${size} ${modifiedMs}`;
}

/**
 * For each path at or below `top` in the old tree whose file has lost that name, the names that the file has now. No storage finds
 * a file by its id, so the whole present tree is listed if any file has lost its name.
 */
export async function findRenamed<Entry extends Identity>(
  old: SearchedTree<Entry>,
  present: SearchedTree<Entry>,
  top: string,
): Promise<ReadonlyMap<string, readonly Survivor[]>> {
  const found = new Map<string, Survivor[]>();
  const [oldRoot, root, source] = await Promise.all([old.find(""), present.find(""), old.find(top)]);
  if (oldRoot === null || root === null || source === null) return found;
  const keepsIds = oldRoot.id === root.id;
  const keyOf = ({ id, traits, directory }: Entry) => (keepsIds ? `${directory} ${id}` : traits);

  const missing = new Map<string, Entry[]>();
  const compare = async (then: Entry, now: Entry | null | undefined): Promise<void> => {
    const key = keyOf(then);
    if (key !== "" && (!now || keyOf(now) !== key)) append(missing, key, then);
    if (!then.directory) return;
    const entries = new Map<string, Entry>();
    if (now?.directory) for await (const entry of present.list(now)) entries.set(entry.path, entry);
    for await (const entry of old.list(then)) await compare(entry, entries.get(entry.path));
  };
  await compare(source, await present.find(top));
  if (missing.size === 0) return found;

  const note = async (entry: Entry, above: readonly Entry[], candidates: readonly Entry[]): Promise<void> => {
    // Traits are no proof: a file that had this name and these traits in the copy already is that file.
    const namesake = keepsIds ? null : await old.find(entry.path);
    const same = candidates.filter(({ id }) => namesake?.traits !== entry.traits || namesake.id === id);
    if (same.length === 0) return;
    const way: Directory[] = [];
    for (const each of [...above, entry]) {
      const permissions = await present.permissionsOf(each, way);
      if (permissions === null) return;
      way.push(permissions);
    }
    const survivor = { permissions: way.pop() as Directory, above: way };
    for (const { path } of same) append(found, path, survivor);
  };
  const search = async (directory: Entry, above: readonly Entry[]): Promise<void> => {
    const inside = [...above, directory];
    for await (const entry of present.list(directory)) {
      const candidates = missing.get(keyOf(entry));
      if (candidates !== undefined) await note(entry, inside, candidates);
      if (entry.directory) await search(entry, inside);
    }
  };
  await search(root, []);
  return found;
}

function append<T>(lists: Map<string, T[]>, key: string, item: T): void {
  const list = lists.get(key);
  if (list === undefined) lists.set(key, [item]);
  else list.push(item);
}

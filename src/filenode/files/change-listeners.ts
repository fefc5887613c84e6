import { parentOf } from "../../wire/paths.js";
import type { ChangeScope, ShareChange } from "../api.js";

const UNSCOPED = "";

/** Listeners by the directory that they watch. Each desktop client watches some, and every node hears of every change. */
export class ChangeListeners<T> {
  private readonly keys = new Map<T, string>();
  private readonly byKey = new Map<string, Set<T>>();

  get size(): number {
    return this.keys.size;
  }

  has(listener: T): boolean {
    return this.keys.has(listener);
  }

  /** Adds a listener, or gives it another scope. */
  set(listener: T, scope: ChangeScope | null): void {
    const key = scope === null ? UNSCOPED : keyOf(scope);
    if (this.keys.get(listener) === key) return;
    this.delete(listener);
    this.keys.set(listener, key);
    this.byKey.set(key, (this.byKey.get(key) ?? new Set<T>()).add(listener));
  }

  delete(listener: T): void {
    const key = this.keys.get(listener);
    if (key === undefined) return;
    this.keys.delete(listener);
    const same = this.byKey.get(key);
    if (same?.delete(listener) && same.size === 0) this.byKey.delete(key);
  }

  /** Those that a change may concern, each once. The rename of a directory moves the scopes below it, so all hear of that. */
  of(change: ShareChange | null): T[] {
    if (change === null || (change.action === "renamed" && change.directory)) return [...this.keys.keys()];
    const { share, path, target, action } = change;
    const directories = [action === "goes" ? path : parentOf(path)];
    if (action === "renamed") directories.push(parentOf(target));
    const keys = new Set([UNSCOPED, ...directories.flatMap((directory) => keysAround(share, directory))]);
    return [...keys].flatMap((key) => [...(this.byKey.get(key) ?? [])]);
  }
}

/** The scopes that hold the entries of a directory. */
function keysAround(share: string, directory: string): string[] {
  const keys = [keyOf({ share, path: directory, tree: false })];
  for (let path = directory; ; path = parentOf(path)) {
    keys.push(keyOf({ share, path, tree: true }));
    if (path === "") return keys;
  }
}

function keyOf({ share, path, tree }: ChangeScope): string {
  return `${share}\0${path}\0${tree}`;
}

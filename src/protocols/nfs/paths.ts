import { keepLast } from "../../runtime/keep-last.js";
import { limits } from "../../wire/limits.js";
import type { ShareFile } from "./filehandles.js";

/** A name in a directory. */
export interface Entry {
  readonly directoryId: string;
  readonly name: string;
}

/** Where a file was seen last. Each use is checked by the file node, so it may be out of date. */
export interface Hint {
  readonly path: string;
  /** The latest first. They find a closed file below a directory that was renamed, or by another of its links. */
  readonly entries: readonly Entry[];
}

const ENTRIES_MAX = 4;

/** The paths of the filehandles that this node has given out or was shown lately. */
export class Paths {
  private readonly hints = new Map<string, Hint>();

  of(file: ShareFile): Hint | undefined {
    return this.hints.get(keyOf(file));
  }

  learn(file: ShareFile, path: string, entry?: Entry): void {
    const key = keyOf(file);
    const known = this.hints.get(key)?.entries ?? [];
    const isOther = ({ directoryId, name }: Entry) =>
      directoryId !== entry?.directoryId || name !== entry.name;
    const entries = entry === undefined ? known : [entry, ...known.filter(isOther)].slice(0, ENTRIES_MAX);
    this.hints.delete(key);
    this.hints.set(key, { path, entries });
    // A tenth at a time: a Map is slow to find its oldest entry after many were deleted.
    if (this.hints.size > limits.nfsPathsMax) keepLast(this.hints, 0.9 * limits.nfsPathsMax);
  }
}

function keyOf(file: ShareFile): string {
  return `${file.export.share}/${file.fileId}`;
}

export function childPath(directory: string, name: string): string {
  return directory === "" ? name : `${directory}/${name}`;
}

import type { Entry } from "../../filenode/api.js";
import { BoundedMap } from "../../runtime/bounded-map.js";
import type { v1 } from "../../wire/index.js";
import { limits } from "../../wire/limits.js";
import type { ShareFile } from "./filehandles.js";

/** Where a file was seen last. Each use is checked by the file node, so it may be out of date. */
export interface Hint {
  readonly path: string;
  /** The latest first. They find a closed file below a directory that was renamed, or by another of its links. */
  readonly entries: readonly Entry[];
  /** Of a directory, for what is created in it. A client asks for its attributes before that. */
  labels?: v1.IPosixAttributes | undefined;
  /** Resolves when the name log has the entries. It never rejects. */
  recorded?: Promise<void> | undefined;
  /** The open through which it was read or written last. The file node rejects it for any other client. */
  handle?: v1.IHandleId | undefined;
}

const ENTRIES_MAX = 4;

/** The paths of the filehandles that this node has given out or was shown lately. */
export class Paths {
  private readonly hints = new BoundedMap<string, Hint>(limits.nfsPathsMax);

  of(file: ShareFile): Hint | undefined {
    return this.hints.get(keyOf(file));
  }

  saw(file: ShareFile, { directory, posix }: v1.IFileInfo): void {
    if (!directory) return;
    if (file.fileId === "" && !this.hints.has(keyOf(file)))
      this.hints.set(keyOf(file), { path: "", entries: [] });
    const hint = this.of(file);
    if (hint !== undefined) hint.labels = { mode: posix?.mode ?? 0, gid: posix?.gid ?? 0 };
  }

  used(file: ShareFile, handle: Hint["handle"]): void {
    const hint = this.of(file);
    if (hint !== undefined) hint.handle = handle;
  }

  /** `record` is called if the entry is new. */
  learn(file: ShareFile, path: string, entry?: Entry, record?: () => Promise<void>): void {
    const key = keyOf(file);
    const { entries: known = [], recorded } = this.hints.get(key) ?? {};
    const isOther = ({ directoryId, name }: Entry) =>
      directoryId !== entry?.directoryId || name !== entry.name;
    const entries = entry === undefined ? known : [entry, ...known.filter(isOther)].slice(0, ENTRIES_MAX);
    this.hints.renew(key, { path, entries, recorded: record && known.every(isOther) ? record() : recorded });
    if (file.info !== undefined) this.saw(file, file.info);
  }
}

function keyOf(file: ShareFile): string {
  return `${file.export.share}/${file.fileId}`;
}

export function childPath(directory: string, name: string): string {
  return directory === "" ? name : `${directory}/${name}`;
}

import { chmodSync, statSync, utimesSync } from "node:fs";
import { join } from "node:path";
import { ErrorCode, HoldfastError, type Session } from "../../client/index.js";
import type { CliContext } from "../context.js";
import { printable } from "../../wire/format.js";
import { type Entry, folderOf, localEntry, remoteEntry } from "./entries.js";
import { sideBySide } from "./side-by-side.js";

const OWNER_WRITES = 0o200;
const ANYBODY_WRITES = 0o222;
const NOT_THE_OWNER = 0o077;

interface Change {
  readonly readOnly?: boolean;
  readonly modifiedMs?: number;
}

/** The folders at the target of a tree, by their paths in it. */
export interface TargetFolders {
  name(path: string): string;
  look(path: string): Promise<Entry>;
  change(path: string, change: Change): Promise<void>;
}

/** Those of a share. */
export function remoteFolders(session: Session, top: string, deadlineMs: number): TargetFolders {
  const name = (path: string) => (path === "" ? top : `${top}/${path}`);
  return {
    name,
    look: async (path) => remoteEntry(path, await session.stat(name(path), { deadlineMs })),
    change: (path, change) => session.setAttributes(name(path), change, { deadlineMs }),
  };
}

/** Those of this computer. */
export function localFolders(top: string): TargetFolders {
  const name = (path: string) => join(top, path);
  return {
    name,
    look: async (path) => localEntry(top, path),
    change: async (path, { readOnly, modifiedMs }) => {
      const { mode, atime } = statSync(name(path));
      if (modifiedMs !== undefined) utimesSync(name(path), atime, new Date(modifiedMs));
      if (readOnly !== undefined)
        chmodSync(name(path), readOnly ? mode & ~OWNER_WRITES : mode | OWNER_WRITES);
    },
  };
}

/** What folders can only get once they are full: each new name moves the time, and a read-only folder takes none. */
export class FolderFinish {
  /** Writable only for this transfer. */
  private readonly unlocked = new Set<Entry>();
  private readonly fresh = new Set<Entry>();

  constructor(
    private readonly context: CliContext,
    private readonly target: TargetFolders,
    private readonly folders: readonly Entry[],
  ) {}

  /** Opens the copies of read-only folders for what is to come. A folder that is read-only at the target alone is meant to refuse. */
  async unlock(there: ReadonlyMap<string, Entry>, coming: readonly Entry[]): Promise<void> {
    const filled = new Set(coming.map(folderOf));
    await sideBySide(this.folders.filter(isReadOnly), async (folder) => {
      const copy = there.get(folder.path);
      if (copy?.folder !== true || !isReadOnly(copy) || !filled.has(folder.path)) return;
      await this.target.change(folder.path, { readOnly: false });
      this.unlocked.add(folder);
    });
  }

  /** This transfer has made it. */
  made(folder: Entry): void {
    this.fresh.add(folder);
    if (isReadOnly(folder)) this.unlocked.add(folder);
  }

  /** Also after an error: the next run leaves the modes as it finds them. */
  lock(): Promise<void> {
    return sideBySide([...this.unlocked], ({ path }) => this.change(path, { readOnly: true }, "mode"));
  }

  /** All content is there. */
  async finish(): Promise<void> {
    await this.lock();
    await sideBySide(this.folders, async (folder) => {
      const { path, mode, modifiedMs } = folder;
      const copy = await this.target.look(path);
      if (copy.modifiedMs !== modifiedMs) await this.change(path, { modifiedMs }, "time");
      if (this.fresh.has(folder) && mode !== 0 && (copy.mode & ~mode & NOT_THE_OWNER) !== 0)
        this.context.say(
          `${this.target.name(path)} has mode ${copy.mode.toString(8)}, wider than ${mode.toString(8)}`,
        );
    });
  }

  /** One may fill the folder of another owner, but not change it. That fails no transfer. */
  private async change(path: string, change: Change, what: string): Promise<void> {
    try {
      await this.target.change(path, change);
    } catch (error) {
      const refused =
        error instanceof HoldfastError
          ? error.code === ErrorCode.ACCESS_DENIED || error.code === ErrorCode.NOT_SUPPORTED
          : ["EPERM", "EACCES", "ENOTSUP"].includes((error as NodeJS.ErrnoException).code ?? "");
      if (!refused) throw error;
      this.context.say(printable(`${this.target.name(path)} keeps its ${what}: ${(error as Error).message}`));
    }
  }
}

/** Nodes of an earlier version tell no mode. */
function isReadOnly({ mode }: Entry): boolean {
  return mode !== 0 && (mode & ANYBODY_WRITES) === 0;
}

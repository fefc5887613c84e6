import { chmodSync, statSync, utimesSync } from "node:fs";
import { join } from "node:path";
import { ErrorCode, HoldfastError, type Session } from "../../client/index.js";
import type { CliContext } from "../context.js";
import { printable } from "../../wire/format.js";
import { type Entry, directoryOf, localEntry, remoteEntry } from "./entries.js";
import { sideBySide } from "./side-by-side.js";

const OWNER_WRITES = 0o200;
const ANYBODY_WRITES = 0o222;
const NOT_THE_OWNER = 0o077;

interface Change {
  readonly readOnly?: boolean;
  readonly modifiedMs?: number;
}

/** The directories at the target of a tree, by their paths in it. */
export interface TargetDirectories {
  name(path: string): string;
  look(path: string): Promise<Entry>;
  change(path: string, change: Change): Promise<void>;
}

/** Those of a share. */
export function remoteDirectories(session: Session, top: string, deadlineMs: number): TargetDirectories {
  const name = (path: string) => (path === "" ? top : `${top}/${path}`);
  return {
    name,
    look: async (path) => remoteEntry(path, await session.stat(name(path), { deadlineMs })),
    change: (path, change) => session.setAttributes(name(path), change, { deadlineMs }),
  };
}

/** Those of this computer. */
export function localDirectories(top: string): TargetDirectories {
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

/** What directories can only get once they are full: each new name moves the time, and a read-only directory takes none. */
export class DirectoryFinish {
  /** Writable only for this transfer. */
  private readonly unlocked = new Set<Entry>();
  private readonly fresh = new Set<Entry>();

  constructor(
    private readonly context: CliContext,
    private readonly target: TargetDirectories,
    private readonly directories: readonly Entry[],
  ) {}

  /** Opens the copies of read-only directories for what is to come. A directory that is read-only at the target alone is meant to reject. */
  async unlock(there: ReadonlyMap<string, Entry>, coming: readonly Entry[]): Promise<void> {
    const filled = new Set(coming.map(directoryOf));
    await sideBySide(this.directories.filter(isReadOnly), async (directory) => {
      const copy = there.get(directory.path);
      if (copy?.folder !== true || !isReadOnly(copy) || !filled.has(directory.path)) return;
      await this.target.change(directory.path, { readOnly: false });
      this.unlocked.add(directory);
    });
  }

  /** This transfer has made it. */
  made(directory: Entry): void {
    this.fresh.add(directory);
    if (isReadOnly(directory)) this.unlocked.add(directory);
  }

  /** Also after an error: the next run leaves the modes as it finds them. */
  lock(): Promise<void> {
    return sideBySide([...this.unlocked], ({ path }) => this.change(path, { readOnly: true }, "mode"));
  }

  /** All content is there. */
  async finish(): Promise<void> {
    await this.lock();
    await sideBySide(this.directories, async (directory) => {
      const { path, mode, modifiedMs } = directory;
      const copy = await this.target.look(path);
      if (copy.modifiedMs !== modifiedMs) await this.change(path, { modifiedMs }, "time");
      if (this.fresh.has(directory) && mode !== 0 && (copy.mode & ~mode & NOT_THE_OWNER) !== 0)
        this.context.say(
          `${this.target.name(path)} has mode ${copy.mode.toString(8)}, wider than ${mode.toString(8)}`,
        );
    });
  }

  /** One may fill the directory of another owner, but not change it. That fails no transfer. */
  private async change(path: string, change: Change, what: string): Promise<void> {
    try {
      await this.target.change(path, change);
    } catch (error) {
      const rejected =
        error instanceof HoldfastError
          ? error.code === ErrorCode.ACCESS_DENIED || error.code === ErrorCode.NOT_SUPPORTED
          : ["EPERM", "EACCES", "ENOTSUP"].includes((error as NodeJS.ErrnoException).code ?? "");
      if (!rejected) throw error;
      this.context.say(printable(`${this.target.name(path)} keeps its ${what}: ${(error as Error).message}`));
    }
  }
}

/** Nodes of an earlier version tell no mode. */
function isReadOnly({ mode }: Entry): boolean {
  return mode !== 0 && (mode & ANYBODY_WRITES) === 0;
}

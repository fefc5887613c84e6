import { constants } from "node:fs";
import { basename } from "node:path";
import type { Files } from "../../storage/journal/files.js";
import type { Prng } from "./prng.js";
import { SimFile } from "./sim-file.js";
import type { SimSpace } from "./sim-space.js";

/** What a process meets when it uses a simulated directory. */
export interface DirectoryWorld {
  readonly prng: Prng;
  readonly space: SimSpace;
  /** Runs a step of a call that does not block, when the disk is through with it; never, if the process dies before. */
  later(sync: boolean, run: () => void): void;
  /** Asked at each sync. */
  syncFails(): boolean;
  /** Called after each change: a moment for a crash. */
  changed?(): void;
  /** Called for each read. */
  read?(file: SimFile, at: number, length: number): void;
}

/** Names that change together or not at all; null takes one away. */
type Naming = readonly (readonly [name: string, file: SimFile | null])[];

interface Opened {
  /** Null: the directory itself. */
  readonly file: SimFile | null;
  readonly through: boolean;
  at: number;
}

/** One directory that promises no more than POSIX: data is durable after a sync of its file, a name after one of the directory. */
export class SimDirectory {
  static readonly PATH = "simulated";
  readonly names = new Map<string, SimFile>();
  private readonly durable = new Map<string, SimFile>();
  private unsynced: Naming[] = [];

  /** Puts a file there, or takes it away, behind the back of every process. */
  replace(name: string, bytes: Uint8Array | null): void {
    this.name([[name, bytes === null ? null : SimFile.of(bytes)]]);
    this.sync();
  }

  /** The directory as the next process finds it, if this one ended now. */
  afterCrash(powerLost: boolean, prng: Prng): SimDirectory {
    const left = new SimDirectory();
    if (powerLost) {
      const names = new Map(this.durable);
      for (const naming of this.unsynced) if (prng.chance(0.5)) apply(names, naming);
      left.name([...names].map(([name, file]) => [name, file.afterPowerLoss(prng)]));
      left.sync();
      return left;
    }
    const copies = new Map<SimFile, SimFile>();
    const copy = (file: SimFile) =>
      copies.get(file) ?? (copies.set(file, file.afterKill()).get(file) as SimFile);
    left.name([...this.durable].map(([name, file]) => [name, copy(file)]));
    left.sync();
    for (const naming of this.unsynced) left.name(naming.map(([name, file]) => [name, file && copy(file)]));
    return left;
  }

  /** The calls of one process. */
  files(world: DirectoryWorld): Files {
    const handles = new Map<number, Opened>();
    let last = 0;
    const opened = (handle: number) => handles.get(handle) ?? fail("EBADF");
    const fileOf = (handle: number) => opened(handle).file ?? fail("EISDIR");
    const change = (naming: Naming): void => {
      for (const [name] of naming) world.space.take(-(this.names.get(name)?.size ?? 0));
      for (const [, file] of naming) world.space.take(file?.size ?? 0);
      this.name(naming);
      world.changed?.();
    };
    /** A call that does not block; an error of ours is its response. */
    const later = <T>(sync: boolean, work: () => T, done: (error: Error | null, result?: T) => void): void =>
      world.later(sync, () => {
        let result: T;
        try {
          result = work();
        } catch (error) {
          return done(error as Error);
        }
        done(null, result);
      });
    const files: Files = {
      openSync: (path, flags) => {
        const name = basename(path);
        const bits = typeof flags === "number" ? flags : 0;
        if (flags === "w" || (bits & constants.O_CREAT && !this.names.has(name)))
          change([[name, new SimFile()]]);
        const file = path === SimDirectory.PATH ? null : (this.names.get(name) ?? fail("ENOENT"));
        handles.set(++last, { file, through: (bits & constants.O_DSYNC) !== 0, at: 0 });
        return last;
      },
      readSync: (handle, into, from, length, at) => {
        const bytes = fileOf(handle).bytes.subarray(at, at + length);
        world.read?.(fileOf(handle), at, bytes.length);
        into.set(bytes, from);
        return bytes.length;
      },
      writeSync: (handle, bytes, from, length, place) => {
        const at = place ?? opened(handle).at;
        if (!world.space.take(Math.max(0, at + length - fileOf(handle).size))) fail("ENOSPC");
        fileOf(handle).write(bytes.subarray(from, from + length), at);
        if (place === null) opened(handle).at += length;
        world.changed?.();
        return length;
      },
      fsyncSync: (handle) => {
        const { file } = opened(handle);
        const fails = world.syncFails();
        if (fails) file?.failSync(world.prng);
        else (file ?? this).sync();
        world.changed?.();
        if (fails) fail("EIO");
      },
      fstatSync: (handle) => ({ size: fileOf(handle).size }),
      closeSync: (handle) => void (handles.delete(handle) || fail("EBADF")),
      readdirSync: () => [...this.names.keys()],
      renameSync: (from, to) =>
        change([
          [basename(to), this.names.get(basename(from)) ?? fail("ENOENT")],
          [basename(from), null],
        ]),
      rmSync: (path) => change([[basename(path), null]]),
      statfsSync: () => ({ bavail: world.space.free, bsize: 1 }),
      open: (path, flags, done) => later(false, () => files.openSync(path, flags), done),
      write: (handle, bytes, from, length, at, done) =>
        later(
          false,
          () => files.writeSync(handle, bytes, from, length, at),
          (error) => {
            if (error !== null || !opened(handle).through) done(error, length);
            else files.fsync(handle, (failure) => done(failure, length));
          },
        ),
      fsync: (handle, done) => later(true, () => files.fsyncSync(handle), done),
      fdatasync: (handle, done) => files.fsync(handle, done),
      close: (handle, done) => later(false, () => files.closeSync(handle), done),
    };
    return files;
  }

  private name(naming: Naming): void {
    apply(this.names, naming);
    this.unsynced.push(naming);
  }

  sync(): void {
    for (const naming of this.unsynced) apply(this.durable, naming);
    this.unsynced = [];
  }
}

function apply(names: Map<string, SimFile>, naming: Naming): void {
  for (const [name, file] of naming)
    if (file === null) names.delete(name);
    else names.set(name, file);
}

function fail(code: string): never {
  throw Object.assign(new Error(`${code}: simulated`), { code });
}

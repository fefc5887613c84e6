import { close, constants, fstatSync, open, openSync, write, writeSync } from "node:fs";
import { rename, stat } from "node:fs/promises";
import { Socket } from "node:net";
import { promisify } from "node:util";

/** Where lines go: 1 (stdout), 2 (stderr), or a file that is appended to. */
export type LogTarget = 1 | 2 | LogFile;

interface LogFile {
  readonly file: string;
  readonly mode?: number;
  /** At this size it is renamed to FILE.old, which replaces the former one. */
  readonly rotateAtBytes?: number;
}

/** As a file in the configuration. It is not opened by that name, which fails for a socket and for another user's pipe. */
export const STDOUT = "/dev/stdout";

const NEWLINE = 0x0a;
const RETRY_MS = 50;
/** How often the size of a file is checked while it grows to its limit. */
const SIZE_CHECKS = 64;
/** An unread pipe must not hold up an exit for longer. */
const FLUSH_WITHIN_MS = 200;

/**
 * Takes lines and writes them without ever blocking or growing without bound: when the pipe is not read, whole lines
 * are dropped and counted, because a coordinator that waits for its log's reader is a coordinator that is down.
 *
 * A pipe or terminal is opened again without blocking (changing the shared descriptor would change it for all others that
 * holds it); a socket, as journald gives, goes through a non-blocking Socket; a file is appended to.
 */
export class LogSink {
  #fd: number;
  readonly #file: Exclude<LogTarget, number> | null;
  /** Of a file that was opened again while a write to it was in progress. */
  #formerFd: number | null = null;
  readonly #ownsFd: boolean;
  readonly #socket: Socket | null;
  readonly #bytesMax: number;
  #waiting: Buffer[] = [];
  #waitingBytes = 0;
  #writing = false;
  /** Opens in flight. Lines wait for the new file. */
  #reopening = 0;
  #closed = false;
  #dropped = 0;
  readonly #onDropped: (lines: number) => void;
  /** The last write ended inside a line. */
  #midLine = false;
  #idle: (() => void)[] = [];
  /** Written since the size of the file was last checked. */
  #uncheckedBytes: number;

  /** @param bytesMax most bytes that wait for a reader; lines beyond are dropped. */
  constructor(target: LogTarget, bytesMax = 1024 * 1024, onDropped: (lines: number) => void = () => {}) {
    this.#onDropped = onDropped;
    const { fd, owns } = openTarget(target);
    this.#fd = fd;
    this.#file = typeof target === "object" ? target : null;
    this.#uncheckedBytes = fstatSync(fd).size < (this.#file?.rotateAtBytes ?? Infinity) ? 0 : Infinity;
    this.#ownsFd = owns;
    this.#bytesMax = bytesMax;
    this.#socket = !owns && fstatSync(fd).isSocket() ? new Socket({ fd, readable: false }) : null;
    this.#socket?.unref();
    this.#socket?.on("error", () => this.#socket?.destroy());
  }

  /** Lines that were dropped because they were not taken. */
  get droppedLines(): number {
    return this.#dropped;
  }

  /**
   * Takes one line with its newline. Never throws, never blocks. A second writer names its own limit, and counts the lines
   * that it loses to it.
   */
  write(line: string, bytesMax = this.#bytesMax, onDropped = (lines: number) => this.#drop(lines)): void {
    const bytes = Buffer.from(line);
    const queued = this.#socket === null ? this.#waitingBytes : this.#socket.writableLength;
    if (this.#closed || queued + bytes.length > bytesMax) return onDropped(1);
    if (this.#socket !== null) {
      this.#socket.write(bytes);
      return;
    }
    // What is left of a line that the disk did not take whole must not spoil this one.
    const next = this.#midLine && this.#waiting.length === 0 ? Buffer.from(`\n${line}`) : bytes;
    this.#waiting.push(next);
    this.#waitingBytes += next.length;
    this.#pump();
  }

  /** Resolves when what was written is out, or after a moment. */
  async flush(): Promise<void> {
    if (!this.#socket?.writableLength && this.#waiting.length === 0 && !this.#writing) return;
    await new Promise<void>((resolve) => {
      const timer = setTimeout(resolve, FLUSH_WITHIN_MS);
      const wake = (): void => {
        clearTimeout(timer);
        resolve();
      };
      if (this.#socket === null) this.#idle.push(wake);
      else this.#socket.write("", wake);
    });
  }

  /** Last resort at exit: one attempt to write what waits, dropped if it would block. */
  flushNow(): void {
    if (this.#socket !== null || this.#writing || this.#reopening > 0 || this.#closed) return;
    try {
      while (this.#waiting.length > 0) {
        const bytes = this.#waiting[0] as Buffer;
        this.#taken(writeSync(this.#fd, bytes));
      }
    } catch {
      this.#abandon();
    }
  }

  /** Goes on in a new file where the old one was moved away. Throws when that cannot be opened; the old one stays then. */
  reopen(): void {
    if (this.#file === null || this.#closed) return;
    this.#continueIn(openFile(this.#file));
  }

  /** The same for a file that may lie on network storage. */
  async reopenLater(): Promise<void> {
    if (this.#file === null || this.#closed) return;
    this.#reopening += 1;
    try {
      const fd = await promisify(open)(this.#file.file, FILE_FLAGS, this.#file.mode);
      if (this.#closed) closeLater(fd);
      else this.#continueIn(fd);
    } finally {
      this.#reopening -= 1;
      this.#pump();
    }
  }

  /** The file's own size counts, because logrotate may have moved or truncated it. Lines wait meanwhile. */
  async #rotateIfLarge({ file, rotateAtBytes = Infinity }: LogFile): Promise<void> {
    this.#uncheckedBytes = 0;
    this.#reopening += 1;
    try {
      if ((await stat(file)).size < rotateAtBytes) return;
      await rename(file, `${file}.old`);
      await this.reopenLater();
    } catch {
      // The lines go on into the file that is open.
    } finally {
      this.#reopening -= 1;
      this.#pump();
    }
  }

  #continueIn(fd: number): void {
    if (this.#writing && this.#formerFd === null) this.#formerFd = this.#fd;
    else closeLater(this.#fd);
    this.#fd = fd;
  }

  close(): void {
    if (this.#closed) return;
    this.flushNow();
    this.#closed = true;
    if (this.#ownsFd && !this.#writing) closeLater(this.#fd);
  }

  #pump(): void {
    if (this.#writing || this.#reopening > 0 || this.#waiting.length === 0 || this.#closed) return;
    const limit = this.#file?.rotateAtBytes;
    if (this.#file && limit && this.#uncheckedBytes >= limit / SIZE_CHECKS)
      return void this.#rotateIfLarge(this.#file);
    this.#writing = true;
    const bytes = this.#waiting.length === 1 ? (this.#waiting[0] as Buffer) : this.#merge();
    write(this.#fd, bytes, 0, bytes.length, null, (error, written) => {
      this.#writing = false;
      if (this.#formerFd !== null) closeLater(this.#formerFd);
      this.#formerFd = null;
      if (error === null) this.#taken(written);
      else if (error.code !== "EAGAIN") this.#abandon();
      if (error?.code === "EAGAIN") setTimeout(() => this.#pump(), RETRY_MS).unref();
      else this.#pump();
      if (this.#waiting.length === 0) for (const wake of this.#idle.splice(0)) wake();
    });
  }

  /** One write for all that waits, up to a size that a pipe may take at once. */
  #merge(): Buffer {
    const merged = Buffer.concat(this.#waiting);
    this.#waiting = [merged];
    return merged;
  }

  #taken(bytes: number): void {
    const first = this.#waiting[0];
    if (first === undefined) return;
    this.#waitingBytes -= bytes;
    this.#uncheckedBytes += bytes;
    if (bytes > 0) this.#midLine = first[bytes - 1] !== NEWLINE;
    if (bytes >= first.length) this.#waiting.shift();
    else this.#waiting[0] = first.subarray(bytes);
  }

  #abandon(): void {
    const lines = Buffer.concat(this.#waiting).toString("latin1").split("\n");
    this.#waiting = [];
    this.#waitingBytes = 0;
    this.#drop(lines.filter((line) => line !== "").length);
  }

  #drop(lines: number): void {
    this.#dropped += lines;
    this.#onDropped(lines);
  }
}

/** It may be a named pipe. */
const FILE_FLAGS = constants.O_WRONLY | constants.O_APPEND | constants.O_CREAT | constants.O_NONBLOCK;

function openFile({ file, mode }: Exclude<LogTarget, number>): number {
  return openSync(file, FILE_FLAGS, mode);
}

/** Network storage writes a file back at its close. */
function closeLater(fd: number): void {
  close(fd, () => {});
}

function openTarget(target: LogTarget): { fd: number; owns: boolean } {
  if (typeof target === "object") return { fd: openFile(target), owns: true };
  const stat = fstatSync(target);
  if (!stat.isFIFO() && !stat.isCharacterDevice()) return { fd: target, owns: false };
  try {
    const flags = constants.O_WRONLY | constants.O_NONBLOCK | constants.O_NOCTTY;
    return { fd: openSync(`/proc/self/fd/${target}`, flags), owns: true };
  } catch {
    return { fd: target, owns: false };
  }
}

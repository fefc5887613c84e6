import { createReadStream } from "node:fs";
import { stat } from "node:fs/promises";
import { buffer } from "node:stream/consumers";
import { type Audit, type AuditEntry, entryBelow } from "../runtime/audit.js";
import { BoundedMap } from "../runtime/bounded-map.js";
import type { Clock, Log, PromMeter } from "../runtime/index.js";
import { LogSink, STDOUT } from "../runtime/log-sink.js";
import { LineLimit } from "../runtime/line-limit.js";
import { ErrorCode, HoldfastError } from "../wire/errors.js";
import { searchable } from "../wire/folded.js";
import { printableJson } from "../wire/format.js";
import { ipOf } from "../wire/networks.js";
import { shorten } from "../wire/text.js";
import type { NodeConfig } from "./config.js";
import { NODE_EXIT, NodeExitError } from "../runtime/exit-codes.js";

/** Lines that wait for the disk; further ones are dropped. */
export const AUDIT_BUFFER_BYTES_MAX = 4 * 1024 * 1024;
/** Of one field: a client chooses most of them. No valid path is longer. */
export const AUDIT_FIELD_MAX = 4096;
/** Lines in a minute for rejected requests, which cost a client nothing, and so could fill the disk. */
export const AUDIT_REJECTIONS_PER_ADDRESS = 600;
const AUDIT_REJECTIONS_MAX = 6_000;

/** Lines of one tree that are buffered at a time, so that a tree of any size fits. */
const TREE_LINES = 256;

/** The most that `recent` reads at a time, and returns. */
const RECENT_BYTES = 256 * 1024;
const RECENT_LINES = 200;

/** A console repeats these reads for each view. A caller's are noted once in this time, so that they bury nothing. */
const REPEATED_READS: ReadonlySet<string> = new Set(["read-audit", "ReadAudit", "ListShares", "ListUsers"]);
const READS_ONCE_IN_MS = 10 * 60_000;
const READERS_MAX = 1_000;

const DROPPED = "audit_lines_dropped";

interface AuditParts {
  readonly clock: Clock;
  readonly log: Log;
  readonly meter: Pick<PromMeter, "count" | "describe">;
  /** The sink of the node's log, if that goes to standard output. */
  readonly stdout?: LogSink | undefined;
}

/** The audit log of a node, one JSON line for each entry; undefined where the configuration asks for none. */
export function openAuditLog(
  { name, audit }: Pick<NodeConfig, "name" | "audit">,
  parts: AuditParts,
): AuditLog | undefined {
  if (audit === undefined) return undefined;
  try {
    return new AuditLog(name, audit.file, parts);
  } catch (error) {
    throw new NodeExitError(
      NODE_EXIT.usage,
      `configuration: audit.file is ${audit.file}, which cannot be opened: ${(error as Error).message}`,
      "create its directory, and make it writable for this user",
    );
  }
}

export class AuditLog implements Audit {
  private readonly sink: LogSink;
  private readonly rejections: LineLimit;
  /** When each caller's read was last noted. */
  private readonly reads = new BoundedMap<string, number>(READERS_MAX);
  private readonly trees = new Set<Promise<void>>();
  private readonly dropped = (lines: number) => this.parts.meter.count(DROPPED, lines);

  constructor(
    private readonly node: string,
    private readonly file: string,
    private readonly parts: AuditParts,
  ) {
    const { clock, meter } = parts;
    this.rejections = new LineLimit(clock, AUDIT_REJECTIONS_PER_ADDRESS, AUDIT_REJECTIONS_MAX);
    meter.describe(DROPPED, "Audit log lines dropped because the disk could not keep up");
    meter.count(DROPPED, 0);
    this.sink =
      file === STDOUT
        ? (parts.stdout ?? new LogSink(1, AUDIT_BUFFER_BYTES_MAX, this.dropped))
        : new LogSink({ file, mode: 0o640 }, AUDIT_BUFFER_BYTES_MAX, this.dropped);
  }

  note(entry: AuditEntry): void {
    if (this.isRepeatedRead(entry)) return;
    const admitted = entry.result === "refused" ? this.rejections.admit(entry.address) : {};
    if (admitted !== null) this.write({ ...entry, ...admitted }, this.parts.clock.wallMs());
  }

  private isRepeatedRead({ action, result, user, address }: AuditEntry): boolean {
    if (result !== "ok" || !REPEATED_READS.has(action)) return false;
    const [key, nowMs] = [`${action} ${ipOf(address)} ${user}`, this.parts.clock.monotonicMs()];
    if (nowMs - (this.reads.get(key) ?? -Infinity) < READS_ONCE_IN_MS) return true;
    this.reads.set(key, nowMs);
    return false;
  }

  noteBelow(entry: AuditEntry, paths: readonly string[]): void {
    const written = this.writeBelow(entry, paths).finally(() => this.trees.delete(written));
    this.trees.add(written);
  }

  private async writeBelow(entry: AuditEntry, paths: readonly string[]): Promise<void> {
    const wallMs = this.parts.clock.wallMs();
    for (const [i, path] of paths.entries()) {
      if (i > 0 && i % TREE_LINES === 0) await this.sink.flush();
      this.write(entryBelow(entry, path), wallMs);
    }
  }

  private write(entry: AuditEntry, wallMs: number): void {
    const time = new Date(wallMs).toISOString();
    const address = entry.address.replace(/^::ffff:(?=.*\.)/i, "");
    const line = `${JSON.stringify({ time, node: this.node, ...entry, address }, shortened)}\n`;
    // Standard output may be a terminal.
    this.sink.write(this.file === STDOUT ? printableJson(line) : line, AUDIT_BUFFER_BYTES_MAX, this.dropped);
  }

  /** The last whole lines of the file, oldest first. With `words`: the last of those that contain one, in any case and Unicode form. */
  async recent(words: readonly string[] = []): Promise<string[]> {
    if (this.file === STDOUT)
      throw new HoldfastError(
        ErrorCode.PRECONDITION_FAILED,
        `the audit log of ${this.node} goes to standard output`,
        { next: "read it in the logs of its container or service" },
      );
    try {
      const found = await stat(this.file);
      // Reading a pipe would take the lines from its collector.
      if (!found.isFile()) throw new Error("it is not a regular file");
      const wanted = words.map(searchable);
      const lines: string[] = [];
      let bytes = 0;
      for await (const line of linesBackwards(this.file, found.size, wanted)) {
        bytes += Buffer.byteLength(line) + 1;
        if (bytes > RECENT_BYTES || lines.push(line) === RECENT_LINES) break;
      }
      return lines.reverse();
    } catch (error) {
      const message = `the audit log ${this.file} cannot be read: ${(error as Error).message}`;
      throw new HoldfastError(ErrorCode.PRECONDITION_FAILED, message, {
        next: "check audit.file on that host",
      });
    }
  }

  /** Goes on in a new file where the old one was moved away. */
  reopen(): void {
    this.sink
      .reopenLater()
      .catch(({ message }: Error) =>
        this.parts.log.error(
          { error: message },
          "the audit log cannot be reopened; writing continues in the old file",
        ),
      );
  }

  async close(): Promise<void> {
    await Promise.all(this.trees);
    await this.sink.flush();
    if (this.sink !== this.parts.stdout) this.sink.close();
  }
}

/** The whole lines that end before `size` and contain one of the words, the last first. Without words: all. */
async function* linesBackwards(file: string, size: number, words: readonly string[]): AsyncIterable<string> {
  const matches = (text: string) => {
    const searched = searchable(text);
    return words.length === 0 || words.some((word) => searched.includes(word));
  };
  for (let end = size; end > 0; ) {
    const start = Math.max(0, end - RECENT_BYTES);
    const piece = await buffer(createReadStream(file, { start, end: end - 1 }));
    // The line in which the piece begins ends the next one.
    const first = start === 0 ? 0 : piece.indexOf("\n") + 1;
    const text = piece.toString("utf8", first);
    if (matches(text)) yield* text.split("\n").slice(0, -1).reverse().filter(matches);
    end = start + first < end ? start + first : start;
  }
}

function shortened(_field: string, value: unknown): unknown {
  return typeof value === "string" && value.length > AUDIT_FIELD_MAX
    ? shorten(value, AUDIT_FIELD_MAX)
    : value;
}

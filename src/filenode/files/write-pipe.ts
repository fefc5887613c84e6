import { copyOf } from "../../wire/copy.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import type { ByteRange, VfsFile } from "../../vfs/api.js";
import { crashPoint } from "../crash-points.js";
import type { KernelGate } from "../../vfs/kernel-gate.js";
import { filenodeLimits } from "../options.js";

const SPACE_CALLS = { punchHole: "punch holes in", allocate: "reserve space for" } as const;
type SpaceCall = keyof typeof SPACE_CALLS;

interface QueuedWrite {
  readonly offset: number;
  readonly data: Uint8Array;
  /** Set: it has no data, and makes this call instead. */
  readonly space?: { readonly call: SpaceCall; readonly range: ByteRange };
  readonly done: () => void;
  readonly failed: (error: unknown) => void;
}

/** The dependencies of a write pipe. */
export interface WritePipeEnv {
  readonly gate: KernelGate;
  /** Opens the handle's file, or returns the one that is open. */
  file(): Promise<VfsFile>;
  /** Throws when this node may not write any more: asked for each write right before it goes to the kernel. */
  admit(): void;
  /** Throws when writes that have not begun are left to their client's retry. */
  admitBatch(): void;
  readonly writesPerSyncMax: number;
  /** True: the response waits for an fsync. */
  readonly writeThrough: boolean;
}

/**
 * The writes of one handle, in arrival order, with group commit: one fsync covers all that were written
 * before it began, and the next ones collect while it runs. So several writes in flight cost one fsync.
 */
export class WritePipe {
  private queue: QueuedWrite[] = [];
  private busy = false;

  constructor(private readonly env: WritePipeEnv) {}

  /** Resolves when the data is written and, with write-through, on stable storage. */
  write(offset: number, data: Uint8Array): Promise<void> {
    return this.enqueue({ offset, data });
  }

  /** The same for a hole or reserved space, in order with the writes. */
  change(call: SpaceCall, range: ByteRange): Promise<void> {
    return this.enqueue({ offset: range.offset, data: new Uint8Array(0), space: { call, range } });
  }

  private enqueue(write: Omit<QueuedWrite, "done" | "failed">): Promise<void> {
    return new Promise((done, failed) => {
      this.queue.push(copyOf(write, { done, failed }));
      if (!this.busy) void this.pump();
    });
  }

  private async pump(): Promise<void> {
    this.busy = true;
    while (this.queue.length > 0) {
      const batch = this.queue.splice(0, this.env.writesPerSyncMax);
      await this.runBatch(batch);
    }
    this.busy = false;
  }

  private async runBatch(batch: readonly QueuedWrite[]): Promise<void> {
    const written: QueuedWrite[] = [];
    try {
      this.env.admitBatch();
      // Outside the gate: an open may hang for as long as a dead host holds the file.
      const file = await this.env.file();
      await this.env.gate.run(
        () => this.env.admit(),
        async () => {
          for (const row of rowsOf(batch)) await this.writeRow(file, row, written);
          crashPoint("write.written");
          if (this.env.writeThrough && written.length > 0) await file.sync();
          crashPoint("write.synced");
        },
      );
      for (const write of written) write.done();
    } catch (error) {
      // Those that have already failed ignore a second error.
      for (const write of batch) write.failed(error);
    }
  }

  private async writeRow(file: VfsFile, row: Row, written: QueuedWrite[]): Promise<void> {
    const [first] = row;
    const data = row.length === 1 ? first.data : Buffer.concat(row.map((write) => write.data));
    this.env.admit();
    try {
      if (first.space === undefined) await file.write(first.offset, data);
      else if (file.sparse?.[first.space.call]) await file.sparse[first.space.call]?.(first.space.range);
      else
        throw new HoldfastError(
          ErrorCode.NOT_SUPPORTED,
          `the storage cannot ${SPACE_CALLS[first.space.call]} this file`,
        );
      written.push(...row);
    } catch (error) {
      // A failed device concerns all that follow; a full disk only the writes that do not fit.
      if (!(error instanceof HoldfastError) || error.code === ErrorCode.STORAGE_FAILED) throw error;
      if (row.length === 1) first.failed(error);
      else for (const write of row) await this.writeRow(file, [write], written);
    }
  }
}

/** Contiguous small writes. They are coalesced into one system call. */
type Row = [QueuedWrite, ...QueuedWrite[]];

function rowsOf(batch: readonly QueuedWrite[]): Row[] {
  const rows: Row[] = [];
  let end = -1;
  for (const write of batch) {
    const row = write.offset === end && !write.space ? rows.at(-1) : undefined;
    end = write.space ? -1 : write.offset + write.data.length;
    if (row !== undefined && end - row[0].offset <= filenodeLimits.joinedWriteBytesMax) row.push(write);
    else rows.push([write]);
  }
  return rows;
}

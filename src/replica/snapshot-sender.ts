import type { Message, RaftId, SnapshotMeta } from "../raft/index.js";
import { isDamage } from "../storage/errors.js";
import type { SnapshotSource } from "../transport/api.js";
import { toWire } from "../transport/raft-codec.js";
import type { v1 } from "../wire/index.js";
import { toSnapshotMeta } from "../wire/snapshot-meta.js";
import type { ReplicaStorage } from "./deps.js";
import { fail } from "./health.js";
import type { Member } from "./member.js";
import type { Transfer } from "./member-state.js";
import { snapshotEnded } from "./peer-reports.js";

/**
 * Sends a snapshot to a follower that is too far behind for the log, at most one to each (lesson L45). The core pins the
 * log behind it until the end is reported (lesson L42).
 */
export function sendSnapshot(member: Member, to: RaftId, meta: SnapshotMeta, message: Message): void {
  const { transfers, log } = member;
  // The earlier one belongs to a leadership that is over and has not ended yet; the core will ask again.
  if (transfers.has(to)) return report(member, to, false);
  const transfer: Transfer = { source: null, cancelled: false };
  transfers.set(to, transfer);
  const ended = (ok: boolean, why: string): void => {
    transfers.delete(to);
    log.info({ to, index: meta.index, ok, why }, ok ? "snapshot installed" : "snapshot not delivered");
    if (!transfer.cancelled) snapshotEnded(member, to, ok);
    report(member, to, ok);
  };
  run(member, to, message, transfer).then(
    (ok) => ended(ok, ""),
    (error: unknown) => ended(false, String(error)),
  );
}

function report(member: Member, to: RaftId, ok: boolean): void {
  if (member.dead !== null) return;
  member.raft.reportSnapshot(to, ok);
  member.schedule();
}

async function run(member: Member, to: RaftId, message: Message, transfer: Transfer): Promise<boolean> {
  const reader = await readOr(member, member.storage.openStateSnapshot());
  // The reader's moment may be later than what the core offered: what is sent describes itself.
  const { index, term, confState, confIndex } = reader;
  const snapshot = toSnapshotMeta({ index, term, confState, confIndex });
  const source = new StateSource(member, reader, { ...toWire(message), snapshot }, to);
  transfer.source = source;
  try {
    return !transfer.cancelled && (await member.transport.sendSnapshot(to, source));
  } finally {
    source.close();
  }
}

/** What is read of the own disk, or the end of a member on whose disk something else lies than it wrote. */
async function readOr<T>(member: Member, reading: Promise<T>): Promise<T> {
  try {
    return await reading;
  } catch (error) {
    if (isDamage(error)) fail(member, error as Error);
    throw error;
  }
}

/** The leadership is over: transfers under its term are of no use. */
export function cancelSnapshots({ transfers }: Member): void {
  for (const transfer of transfers.values()) {
    transfer.cancelled = true;
    transfer.source?.close();
  }
}

/** Chunks straight from a consistent view of the disk. */
class StateSource implements SnapshotSource {
  readonly transferId: string;
  private sequence = 0;
  private closed = false;

  constructor(
    private readonly member: Member,
    private readonly reader: Awaited<ReturnType<ReplicaStorage["openStateSnapshot"]>>,
    private readonly message: v1.IRaftMessage,
    to: RaftId,
  ) {
    this.transferId = `${message.term}-${reader.index}-${to}`;
  }

  async next(): Promise<v1.ISnapshotChunk> {
    if (this.closed) throw new Error("the transfer was aborted");
    const reading = this.reader.next(this.member.config.snapshotChunkBytes);
    const { records, crc32, last, totalRecords } = await readOr(this.member, reading);
    const chunk: v1.ISnapshotChunk = {
      transferId: this.transferId,
      sequence: this.sequence,
      records,
      crc32,
    };
    if (this.sequence === 0) chunk.message = this.message;
    this.sequence++;
    if (last) {
      chunk.last = true;
      chunk.totalRecords = totalRecords;
    }
    return chunk;
  }

  close(): void {
    if (this.closed) return;
    this.closed = true;
    // The transfer is over; an error while giving back its reader changes nothing.
    this.reader.close().catch(() => undefined);
  }
}

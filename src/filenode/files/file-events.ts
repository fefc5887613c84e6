import { sleep } from "../../runtime/wait.js";
import { barrierFrom } from "../../state/rules/write-barrier.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import { v1 } from "../../wire/index.js";
import type { NodeCore } from "../core.js";
import { descriptor } from "./handles.js";
import type { OpenFile } from "./open-file.js";
import type { OpenHandle } from "../sessions/sessions.js";

/** Delay before a failed stat is retried. */
const SIZE_RETRY_MS = 200;

/** No retry cures these. A handle without a descriptor is like a closed one: the storage has all that it wrote. */
const CANNOT_OPEN: ReadonlySet<ErrorCode> = new Set([
  ErrorCode.OBJECT_NAME_NOT_FOUND,
  ErrorCode.OBJECT_PATH_NOT_FOUND,
  ErrorCode.FILE_IS_A_DIRECTORY,
  ErrorCode.ACCESS_DENIED,
]);

/** An effect without a write barrier, such as a change of attributes, may end while another call's is up. */
export function effectFinished(core: NodeCore, effect: v1.IEffectRecord): void {
  if (barrierFrom(effect) !== null) core.files.find(effect.share ?? "", effect.fileId ?? "")?.barrier.ended();
}

/**
 * A lock is about to be granted, or a write barrier to be raised. This node enforces it from now on and
 * drains conflicting I/O; only then may it be granted (semantics.md F2). I/O finds the lock in the state. If
 * the file is not open here, the result of the next open reports the barrier.
 */
export async function prepare(core: NodeCore, asked: v1.ILockPrepare): Promise<void> {
  const file = core.files.find(asked.share ?? "", asked.fileId ?? "");
  const from = asked.tailFrom ?? 0;
  if (asked.tail) file?.barrier.close(from);
  const fileSize = file !== undefined && asked.tail ? await sizeLeft(core, file, from) : 0;
  if (!asked.tail) await file?.settled();
  const { node } = core;
  const nodeIncarnation = core.options.lease.incarnation;
  const lockPrepared = { node, nodeIncarnation, pendingId: asked.pendingId ?? 0, fileSize };
  // A rejection says that it is not waited for any more.
  await core.options.coordinator.execute({ lockPrepared });
}

/**
 * What a parked call needs from the nodes that it waits for, derived from its record: the event is sent once,
 * and may have preceded this node's subscription or been skipped by a snapshot. The record lacks a write
 * barrier's offset, so the barrier covers the whole file.
 */
export function questionOf(pending: v1.IPendingRecord): v1.ILockPrepare {
  const { id, share, fileId } = pending;
  const asked = { pendingId: id ?? 0, share: share ?? "", fileId: fileId ?? "" };
  const { lock } = v1.Command.decode(pending.command ?? new Uint8Array(0));
  return lock ? asked : { ...asked, tail: true, tailFrom: 0 };
}

/**
 * How far this node's writes reach, once those beyond `from` have ended; zero if it has written nothing. An
 * append elsewhere goes after that. Unresponsive storage is retried until it responds, or the file is closed.
 */
async function sizeLeft(core: NodeCore, file: OpenFile<OpenHandle>, from: number): Promise<number> {
  const unopened = new Set<OpenHandle>();
  for (;;) {
    await file.writesEnded(from);
    const writer = [...file.writers].find((handle) => !unopened.has(handle));
    if (writer === undefined) return 0;
    writer.running.begin();
    try {
      return (await (await descriptor(core, writer)).stat()).size;
    } catch (error) {
      if (writer.file === null && CANNOT_OPEN.has(HoldfastError.from(error).code)) {
        unopened.add(writer);
        continue;
      }
      core.options.runtime.log.warn(
        { path: writer.path, error: String(error) },
        "the size of a file is not known",
      );
      file.writers.delete(writer);
      if (!writer.closed) file.writers.add(writer);
    } finally {
      writer.running.end();
    }
    await sleep(core.options.runtime.scheduler, SIZE_RETRY_MS);
  }
}

/** A client may cache the file from now on: the next write asks for its lease to be broken. */
export function leaseGranted(core: NodeCore, { handle }: v1.IEvent): void {
  if (!handle?.leaseKey?.length) return;
  const { files } = core;
  const file = files.find(handle.share ?? "", handle.fileId ?? "");
  file?.leaseGranted(handle);
  if (!handle.directory) return;
  for (const listed of files.unlisted) listed.leaseGranted(handle);
  files.unlisted.clear();
}

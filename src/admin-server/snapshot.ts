import { setTimeout as pause } from "node:timers/promises";
import type { ServerWritableStream } from "@grpc/grpc-js";
import type { Replica } from "../replica/api.js";
import type { Clock } from "../runtime/api.js";
import { closing } from "../runtime/closing.js";
import { clusterVersionOf } from "../state/index.js";
import type { NodeStorage, StateSnapshot } from "../storage/index.js";
import { ErrorCode, HoldfastError } from "../wire/errors.js";
import { toServiceError } from "../wire/grpc-errors.js";
import type { v1 } from "../wire/index.js";
import { toSnapshotMeta } from "../wire/snapshot-meta.js";
import { build } from "../runtime/version.js";

/** Records in one piece: a millisecond of work. */
const PIECE_BYTES = 32 * 1024;
/** Between two pieces: a client's call takes many event loop turns, and should not wait for a piece in each. */
const PAUSE_MS = 2;
/** How often to check whether the disk has caught up with the acknowledged state. */
const POLL_MS = 20;

/** What a snapshot is taken from. */
export interface SnapshotParts {
  readonly nodeName: string;
  readonly replica: Replica;
  readonly clock: Clock;
  readonly timeoutMs: number;
  readonly storage: Pick<NodeStorage, "openStateSnapshot">;
}

type Call = ServerWritableStream<v1.ISaveSnapshotRequest, v1.ISnapshotPiece>;

/** Streams the whole state from this node's disk: nothing is copied in memory, and writes continue meanwhile. */
export async function saveSnapshot(parts: SnapshotParts, call: Call): Promise<void> {
  try {
    await closing(await openView(parts, call.request.stale === true), (view) => send(parts, view, call));
    call.end();
  } catch (error) {
    call.emit("error", toServiceError(error));
  }
}

/** A view that holds everything that was acknowledged before the call. */
async function openView(parts: SnapshotParts, stale: boolean): Promise<StateSnapshot> {
  const { replica, clock, storage } = parts;
  const deadlineMs = clock.monotonicMs() + parts.timeoutMs;
  const wanted = stale ? 0 : await replica.readBarrier(deadlineMs);
  if (replica.state.cluster().clusterId === "")
    throw new HoldfastError(ErrorCode.NOT_READY, `${parts.nodeName} has no data of the cluster`);
  for (;;) {
    const view = await storage.openStateSnapshot();
    if (view.index >= wanted) return view;
    await view.close();
    if (clock.monotonicMs() > deadlineMs)
      throw new HoldfastError(ErrorCode.DEADLINE_EXCEEDED, `the disk of ${parts.nodeName} lags behind`, {
        next: "ask another member: holdfast --endpoints HOST:PORT snapshot save FILE",
      });
    await pause(POLL_MS);
  }
}

async function send(
  { nodeName, replica, clock }: SnapshotParts,
  view: StateSnapshot,
  call: Call,
): Promise<void> {
  const { clusterId, uid } = replica.state.cluster();
  const head: v1.ISnapshotHead = {
    clusterId,
    clusterUid: uid,
    node: nodeName,
    build,
    level: clusterVersionOf(replica.state.cluster()),
    position: toSnapshotMeta(view),
    takenAt: new Date(clock.wallMs()).toISOString(),
  };
  await write(call, { head });
  for (let last = false; !last && !call.cancelled; ) {
    const chunk = await view.next(PIECE_BYTES);
    last = chunk.last;
    await write(call, { records: chunk.records, last, totalRecords: last ? chunk.totalRecords : 0 });
    await pause(PAUSE_MS);
  }
}

/** Resolves when the reader wants more. */
async function write(call: Call, piece: v1.ISnapshotPiece): Promise<void> {
  if (call.write(piece) || call.cancelled) return;
  await new Promise<void>((resolve) => {
    const go = () => {
      call.off("drain", go).off("cancelled", go).off("close", go);
      resolve();
    };
    call.on("drain", go).on("cancelled", go).on("close", go);
  });
}

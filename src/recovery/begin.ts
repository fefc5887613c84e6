import { createHash } from "node:crypto";
import { loadWhole, type WholeState } from "../replica/index.js";
import type { Runtime } from "../runtime/api.js";
import { liveScheduler } from "../runtime/live-scheduler.js";
import { realClock, realRandom } from "../runtime/index.js";
import { nullLog, nullMeter } from "../runtime/null.js";
import { createStateMachine, NEWEST_LEVEL, REVISIONS_PASSED } from "../state/index.js";
import { type AppliedPosition, type NodeStorage, openStore, type StateChange } from "../storage/index.js";
import { wholeCommand } from "../wire/decoded.js";
import { HoldfastError } from "../wire/errors.js";
import type { v1 } from "../wire/index.js";
import type { NodeConfig } from "../node/config.js";
import { claimStorage } from "../node/open-storage.js";

/** The runtime for work on the data directory of a stopped node. */
export const offline: Runtime = {
  clock: realClock,
  random: realRandom,
  scheduler: liveScheduler,
  log: nullLog,
  meter: nullMeter,
};

/** The members of the configuration, as the state has them. */
export function membersOf(config: NodeConfig): v1.IMemberRecord[] {
  return config.cluster.members.map(({ raftId, name, grpc, http }) => ({
    raftId,
    name,
    incarnation: 1,
    grpcAddress: grpc,
    httpAddress: http,
  }));
}

/** Opens the store in `directory` for the configured node. */
export async function openDirectory(directory: string, config: NodeConfig): Promise<NodeStorage> {
  const identity = { clusterId: config.cluster.id, name: config.name, raftId: config.member.raftId };
  return claimStorage(await openStore(directory, { store: config.store }), offline, identity, null);
}

/** The whole state of an opened data directory, with its log applied. */
export function loadDirectory(storage: NodeStorage): Promise<WholeState> {
  return loadWhole(storage, createStateMachine, offline.scheduler, { newestLevel: NEWEST_LEVEL });
}

/** Turns a loaded state into that of a new cluster; returns the changes, and where its log begins. */
export function renew(
  { machine, position }: WholeState,
  command: v1.IBeginAnew & { readonly members: v1.IMemberRecord[] },
): { readonly changes: readonly StateChange[]; readonly at: AppliedPosition } {
  const index = position.index + REVISIONS_PASSED;
  const clusterTimeMs = machine.cluster().clusterTimeMs;
  const { result } = machine.apply(wholeCommand({ beginAnew: { ...command, level: NEWEST_LEVEL } }), {
    index,
    clusterTimeMs,
  });
  if (result.error) throw HoldfastError.fromDetail(result.error);
  const voters = command.members.map(({ raftId }) => raftId ?? 0);
  const confState = { voters, votersOutgoing: [], learners: [], learnersNext: [], autoLeave: false };
  return {
    changes: machine.takeDirty(),
    at: { index, term: position.term + 1, confState, confIndex: index },
  };
}

/** A cluster id that several hosts derive independently from the same inputs. */
export function uidOf(...parts: readonly string[]): string {
  return createHash("sha256").update(JSON.stringify(parts)).digest("hex").slice(0, 32);
}

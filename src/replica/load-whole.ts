import type { Scheduler } from "../runtime/api.js";
import type { StateMachine } from "../state/index.js";
import { HoldfastError } from "../wire/errors.js";
import { applyEntry } from "./apply.js";
import type { ReplicaConfig, ReplicaStorage } from "./deps.js";
import { ClusterTime } from "./cluster-time.js";
import { TermStarts } from "./term-starts.js";
import { loadState } from "./load-state.js";
import type { AppliedPosition } from "./member.js";

/** Entries that are applied between two looks at the loop. */
const SLICE = 500;

/** A state, and where it stands. */
export interface WholeState {
  readonly machine: StateMachine;
  readonly position: AppliedPosition;
  /** Up to where this member knew that a majority had the log. */
  readonly committed: number;
}

/**
 * The state of a member that does not run, with all that its log holds. What is behind the commit index counts, too: the
 * others may have answered for it, and it is harmless where they have not.
 */
export async function loadWhole(
  storage: Pick<ReplicaStorage, "loadDurable" | "applied" | "stateRecords">,
  createStateMachine: () => StateMachine,
  scheduler: Scheduler,
  config: Pick<ReplicaConfig, "newestLevel">,
): Promise<WholeState> {
  const { entries, hardState } = await storage.loadDurable();
  const machine = await loadState(storage, createStateMachine, scheduler);
  const { index, term, confState, confIndex } = storage.applied;
  const position: AppliedPosition = { index, term, confState, confIndex: confIndex ?? 0 };
  const time = new ClusterTime();
  time.reset(machine.cluster().clusterTimeMs);
  const terms = new TermStarts();
  terms.reset(index, term);
  // Who its members are is decided again; what a change says of their names and addresses is in the state.
  const raft = { applyConfChange: () => confState };
  let applied = 0;
  for (const entry of entries) {
    if (entry.index <= index) continue;
    const done = applyEntry({ machine, position, terms, time, raft, config }, entry);
    if (done instanceof HoldfastError) throw done;
    if (++applied % SLICE === 0) await new Promise<void>((resume) => scheduler.soon(resume));
  }
  return { machine, position, committed: hardState.commit };
}

import {
  type ConfState,
  type DurableState,
  NONE,
  type RaftMember,
  type RaftOptions,
  restoreRaft,
} from "../../../src/raft/index.js";

/** Index of the state that every bootstrap member starts with. */
const BOOTSTRAP_INDEX = 1;

/** The empty configuration as it is stored: a member that waits to be added to a group. */
export const EMPTY_CONF_STATE: ConfState = Object.freeze({
  voters: [],
  votersOutgoing: [],
  learners: [],
  learnersNext: [],
  autoLeave: false,
});

/**
 * The durable state of a bootstrap member: an empty state machine at index 1 with the first configuration, as if a
 * snapshot had been installed. So a member that joins later, which starts from nothing, is always brought up by a
 * snapshot, and can never replay the log against a configuration that it was not bootstrapped with.
 */
export function foundingState(confState: ConfState): DurableState {
  return {
    hardState: { term: 1, vote: NONE, commit: BOOTSTRAP_INDEX },
    confState,
    confIndex: BOOTSTRAP_INDEX,
    snapshotIndex: BOOTSTRAP_INDEX,
    snapshotTerm: 1,
    entries: [],
    appliedIndex: BOOTSTRAP_INDEX,
  };
}

/** The durable state of a member that waits to be added to a group: nothing, not even a configuration. */
export function joiningState(): DurableState {
  return {
    hardState: { term: 0, vote: NONE, commit: 0 },
    confState: EMPTY_CONF_STATE,
    confIndex: 0,
    snapshotIndex: 0,
    snapshotTerm: 0,
    entries: [],
    appliedIndex: 0,
  };
}

/** Makes a bootstrap member of a new group. The shell must have stored `foundingState` before anything leaves. */
export function createRaft(options: RaftOptions, confState: ConfState): RaftMember {
  return restoreRaft(options, foundingState(confState));
}

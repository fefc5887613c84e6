const PER_RUN = 11;
const DAY_MS = 86_400_000;

/** Planted bugs that the simulator finds within seconds on a quiet machine. `make mutants` looks for all. */
const QUICK = [
  ...[
    "replyNotStored",
    "requestMismatchIgnored",
    "replayExecutesAgain",
    "replayAfterUse",
    "tombstoneForgotten",
  ],
  ...["lockBucketNotStored", "lockOverlapOffByOne", "disconnectedUnprotected", "stealConnected"],
  ...["commitPriorTerm", "quorumOffByOne", "jointCommitOneHalf", "learnersVoteInQuorum", "nextBelowMatch"],
  ...["truncateAtPrev", "ackBeforeDurable", "voteBeforeDurable", "voteRequestBeforeDurable", "voteTwice"],
  ...["selfCountBeforeDurable", "applyBeforeDurable", "voteForgottenAtRestart", "voteWithoutLogCheck"],
  ...["preVoteIgnoresLease", "preCandidateKeepsLeader", "staleTermAccepted", "readWithoutOwnTerm"],
  ...["readPositionReused", "transferFlagKept", "transferNoDeadline", "confChangeOverlap", "jointSkipped"],
  ...["autoLeaveLost", "heartbeatCommitUnclamped", "staleSnapshotInstalled", "snapshotNotWaited"],
  ...[
    "logTailUnpinned",
    "windowLeak",
    "fullWindowSilence",
    "rendezvousByMember",
    "outcomeLost",
    "appendAgain",
    "levelRaisedEarly",
  ],
];

/** A few of them, others each day. */
export function mutantsOfToday(): string[] {
  const first = (Math.floor(Date.now() / DAY_MS) * PER_RUN) % QUICK.length;
  return [...QUICK, ...QUICK].slice(first, first + PER_RUN);
}

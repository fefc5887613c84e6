const DAYS_FOR_ALL = 4;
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

/** A few of them, others each day. Neighbours cost alike, so they go to different days. */
export function mutantsOfToday(): string[] {
  const today = Math.floor(Date.now() / DAY_MS) % DAYS_FOR_ALL;
  return QUICK.filter((_, i) => i % DAYS_FOR_ALL === today);
}

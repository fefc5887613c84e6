/**
 * Planted bugs of the consensus core, whose seeds are short. In CI the whole product has those of simulation/fences, solo-scenes and
 * regressions. The soak tier looks for all.
 */
export const MUTANTS_IN_CI = [
  ...["learnersVoteInQuorum", "voteBeforeDurable", "applyBeforeDurable", "preCandidateKeepsLeader"],
  ...["transferFlagKept", "autoLeaveLost", "logTailUnpinned"],
];

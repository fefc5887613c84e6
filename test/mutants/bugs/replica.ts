import type { Bugs } from "../bug.js";

/** Known bugs of the replica. */
export const REPLICA_BUGS = {
  levelRaisedEarly: {
    rule: "upgrades",
    breaks: "the cluster level is raised before every member's program can apply it",
    patches: [["replica/meetings.js", "let common = config.newestLevel;", "return config.newestLevel;"]],
  },
  foundedByMajority: {
    rule: "founding",
    breaks: "a cluster is founded as soon as a majority of its founders is there",
    patches: [["replica/meetings.js", "return missing > 0;", "return missing * 2 > initialMembers.length;"]],
  },
} as const satisfies Bugs;

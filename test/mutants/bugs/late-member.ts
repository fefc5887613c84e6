import type { Bugs } from "../bug.js";

/** Known bugs that show only at a member which applies the log late. */
export const LATE_MEMBER_BUGS = {
  handleByPath: {
    rule: "F4",
    breaks: "a request on a handle goes to whatever has the path that its node remembers",
    patches: [
      ["filenode/files/locate.js", "if (stat !== null && isFileOf(record, stat))", "if (stat !== null)"],
    ],
  },
  exactNamesInState: {
    rule: "F5",
    breaks: "the state compares names exactly for a client that ignores case",
    patches: [["state/steps/case-variants.js", '!tx.has("caseVariants")', "true"]],
  },
  absentByCache: {
    rule: "F5",
    breaks: "a node says by its own cache that a name has no case variant",
    patches: [["filenode/files/case-index.js", "lookup.needsProof(path, isLast)", "false"]],
  },
} as const satisfies Bugs;

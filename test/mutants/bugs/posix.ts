import type { Bugs } from "../bug.js";

/** Known bugs of POSIX sessions. */
export const POSIX_BUGS = {
  posixMovesWhileRunning: {
    rule: "P1",
    breaks: "a POSIX session leaves a living owner whose calls still run",
    patches: [["state/commands/sessions.js", "return releaseFirst(tx, session);", "return null;"]],
  },
  posixDenialsForgotten: {
    rule: "P2",
    breaks: "a further open of an owner drops the denials of its earlier ones",
    patches: [["state/steps/posix-opens.js", "handle.shareBits & shareBits(", "shareBits("]],
  },
  posixSplitLosesTail: {
    rule: "P3",
    breaks: "an unlock in the middle of a lock releases its end too",
    patches: [
      ["state/rules/posix-locks.js", "if (endOf(held) > endOf(cut))", "else if (endOf(held) > endOf(cut))"],
    ],
  },
  posixOwnerAcrossSessions: {
    rule: "P3",
    breaks: "lock owners of two sessions are one if their names are equal",
    patches: [
      [
        "state/steps/posix-locks.js",
        "wanted.owner && holderOf(store, lock).session.r.id === sessionId",
        "wanted.owner",
      ],
    ],
  },
} satisfies Bugs;

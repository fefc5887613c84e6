import type { Bugs } from "../bug.js";

/** Known bugs of reclaims under a delegation. */
export const RECLAIM_BUGS = {
  expiryBeforeRecall: {
    rule: "C14",
    breaks: "a handle expires although its reclaim was acknowledged",
    patches: [["state/steps/delegation-rows.js", "|| holder === unlessOf)", "|| true)"]],
  },
  timeoutOfFirstFailover: {
    rule: "C14",
    breaks: "a handle whose reclaim a failover has lost keeps the deadline of the failover before",
    patches: [
      ["state/steps/delegation-rows.js", "isLost ? restartTimeouts(tx, session) : undefined", "undefined"],
    ],
  },
} as const satisfies Bugs;

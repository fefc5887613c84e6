import type { Bugs } from "../bug.js";

const PASSING = "state/rules/passing.js";
const CLUSTER = "state/commands/cluster.js";
const WAIT = "state/steps/grant-wait.js";

/** Known bugs by which an operator's command makes two holders. */
export const OPERATOR_BUGS = {
  closePassesLockOn: {
    rule: "F13",
    breaks: "a close gives a lock to its next waiter while its holder is at work",
    patches: [[PASSING, "forceClose: ifNow", 'forceClose: "now"']],
  },
  removalPassesKeyOn: {
    rule: "F13",
    breaks: "a removal frees the name of a key while its owner is at work",
    patches: [[PASSING, "removeKeys: ifNow", 'removeKeys: "now"']],
  },
  locksAfterLostHistory: {
    rule: "F14",
    breaks: "a restored cluster grants a lock that a forgotten holder still has",
    patches: [[WAIT, "tx.nowMs + limits.handleTimeoutMsMax", "tx.nowMs + limits.serverLeaseMsMax"]],
  },
  keysAfterLostHistory: {
    rule: "F14",
    breaks: "a restored cluster grants a key that a forgotten owner still has",
    patches: [[WAIT, "keysUntilMs: tx.nowMs + limits.serverLeaseMsMax", "keysUntilMs: 0"]],
  },
  serverOutlivesRecovery: {
    rule: "F14",
    breaks: "a server keeps its lease through a recovery, and with it a key that the cluster has forgotten",
    patches: [[CLUSTER, "node.r.foreign && node.up", "false"]],
  },
} satisfies Bugs;

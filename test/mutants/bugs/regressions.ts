import type { Bugs } from "../bug.js";

/** Bugs that the simulator has found in the product, or seldom reaches. `test/simulation/regressions.ts` stages each. */
export const REGRESSION_BUGS = {
  lockAnswerRejected: {
    rule: "F2",
    breaks: "the coordinator rejects the response that a lock waits for",
    patches: [["coordinator/command-gate.js", "lockPrepared: ofNode,", ""]],
  },
  takeoverNotRetried: {
    rule: "C5",
    breaks: "an inherited session is never resolved again after one error",
    patches: [
      [
        "filenode/sessions/load-session.js",
        "await sleep(core.options.runtime.scheduler, TAKEOVER_RETRY_MS);",
        "await new Promise(() => {});",
      ],
    ],
  },
  fileClosedStored: {
    rule: "B6",
    breaks: "a stored FILE_CLOSED makes a repeated close leak its handle",
    patches: [["state/steps/reply-cache.js", "ErrorCode.FILE_CLOSED,", ""]],
  },
  takenBackTwice: {
    rule: "C4",
    breaks: "an append that was taken back is taken back again, over acknowledged data",
    patches: [["filenode/effects/runs.js", "noteFinished(core.effects, record.id ?? 0);", ""]],
  },
  appendOffsetShared: {
    rule: "B5",
    breaks: "two appends get one offset, so taking one back cuts off the other",
    patches: [
      [
        "state/steps/finishing.js",
        "noteNameChange(tx, effect.r.share, appendMark(effect.r.fileId), false);",
        "",
      ],
    ],
  },
  repeatUnmarked: {
    rule: "B5",
    breaks: "a call that a node rejected after it was done is sent again as a new one",
    patches: [
      ["client/connection/call-book.js", "if (call.uncertain || call.repeated) context.replay = true;", ""],
    ],
  },
  resumeNeedsSpace: {
    rule: "B2",
    breaks: "a session cannot be resumed on a full disk, since batches are rejected there",
    patches: [["replica/log-record.js", "if (batch) return", "if (batch) return true; if (batch) return"]],
  },
  parkedLockUndrained: {
    rule: "F2",
    breaks: "a session's new node confirms a lock while a write to its range is in flight at the old node",
    patches: [["state/steps/locking.js", 'tx.has("parkedLockDrains")', "false"]],
  },
  revokersOfAnySet: {
    rule: "node leases",
    breaks: "who has revoked is counted, whether it has a vote or not",
    patches: [
      [
        "coordinator/failure-detector.js",
        "function isMajority(who, conf) {",
        "function isMajority(who, conf) { return who.size > conf.voters.length / 2;",
      ],
    ],
  },
  pingHidesLostSession: {
    rule: "node leases",
    breaks: "a node that has given its sessions up lets their clients wait for its next lease",
    patches: [["filenode/channel.js", "if (this.owned?.gone)", "if (false)"]],
  },
} as const satisfies Bugs;

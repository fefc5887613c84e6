import type { Bugs } from "../bug.js";

const [TENURE, WORK, EVENTS] = ["tenure", "work", "events"].map((name) => `client/keys/key-${name}.js`) as [
  string,
  string,
  string,
];

/** Known bugs of the library that only a careless program on `own` meets. */
export const OWNER_BUGS = {
  keptContextPasses: {
    rule: "resume keys",
    breaks: "a context that has outlived its function passes its check after the key has moved",
    patches: [
      [
        TENURE,
        "checkLease = () => this.holding.check();",
        "checkLease = () => this.#hasExited || this.holding.check();",
      ],
    ],
  },
  storeUndoesAnother: {
    rule: "resume keys",
    breaks: "two functions read one state, and both store",
    patches: [[TENURE, "seen !== 0 && seen < since", "false"]],
  },
  leaseReturnsUnheard: {
    rule: "resume keys",
    breaks: "no task runs again after an outage",
    patches: [[EVENTS, "void this.#reconcile(0);", ""]],
  },
  expiryUnheard: {
    rule: "resume keys",
    breaks: "a server is not told that its idle key has expired",
    patches: [[EVENTS, "() => this.#ownership.isFollowing", "() => false"]],
  },
  leaveRejectsSteps: {
    rule: "resume keys",
    breaks: "leave() rejects the calls of once that running work needs",
    patches: [[WORK, "this.#leaving?.admitsSteps === false", "this.#leaving !== null"]],
  },
  leaveStallsIdleKeys: {
    rule: "resume keys",
    breaks: "no key leaves a server until all its work has ended",
    patches: [["client/keys/key-leaving.js", "hasEnded() || !parts.commands.hasOffers", "true"]],
  },
  nestedOwnDeadlocks: {
    rule: "resume keys",
    breaks: "a nested own waits for the hand-over, which waits for its caller",
    patches: [[WORK, 'recall?.stage === "sending"', "this.#recalls.has(key)"]],
  },
  balancingCutsWork: {
    rule: "resume keys",
    breaks: "balancing recalls a key under which a function runs",
    patches: [["client/keys/key-balancer.js", "this.server.isIdle(key)", "true"]],
  },
  recallNeverLapses: {
    rule: "resume keys",
    breaks:
      "a key serves nobody for good, after a transfer has waited in vain for a function that never ends",
    patches: [[WORK, "clock.monotonicMs() < recall.askedAtMs + RECALL_LAPSE_MS", "true"]],
  },
} as const satisfies Bugs;

export const HOLDER_BUGS = {
  lostLockIsRenewed: {
    rule: "F11",
    breaks: "a lock that the program has lost, and does not release, never passes on",
    patches: [
      ["client/locks/lock-claims.js", "claim.lostAtMs === null", "true"],
      ["client/locks/lock-claims.js", "&& !claims.some(({ lease }) => lease.isLost)", ""],
    ],
  },
} as const satisfies Bugs;

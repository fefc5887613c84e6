import type { Bugs } from "../bug.js";

/** Known bugs of the coordinator, and of the watchdogs that report to it, which in the simulator are its own. */
export const COORDINATOR_BUGS = {
  endWithoutSecret: {
    rule: "companions",
    breaks: "a report of a process's end is believed without its secret",
    patches: [["coordinator/lease-promises.js", "if (shown !== known.endDigest)", "if (false)"]],
  },
  reportedBeforeEnd: {
    rule: "companions",
    breaks: "a companion reports a process that is only stopped",
    patches: [
      [
        "../test/simulation/cluster-world/cluster-node.js",
        "this.process.pause(paused);",
        "this.process.pause(paused); if (paused && this.secret !== null) this.parts.watchdogs?.report(this, this.secret);",
      ],
    ],
  },
} as const satisfies Bugs;

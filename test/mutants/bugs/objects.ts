import type { Bugs } from "../bug.js";

const STORAGE = "client/keys/objects/object-storage.js";

/** Known bugs of the library's objects. */
export const OBJECT_BUGS = {
  resultBeforeCommit: {
    rule: "resume keys",
    breaks: "an update resolves before its commit",
    patches: [
      [STORAGE, "this.#commits.at(-1)?.done ?? SETTLED, outcome", "(this.settled(), SETTLED), outcome"],
    ],
  },
  uncommittedEntriesShown: {
    rule: "resume keys",
    breaks: "key.entries shows changes that are not committed",
    patches: [[STORAGE, "(this.holding.check(), this.#committed)", "(this.holding.check(), this.#latest)"]],
  },
  inheritedAlarmIsLost: {
    rule: "resume keys",
    breaks: "an heir does not hear of the alarms of its keys",
    patches: [["client/keys/objects/objects.js", "if (record.alarmMs)", "if (record.alarmMs === 1)"]],
  },
  twoOpenObjects: {
    rule: "resume keys",
    breaks: "a key is handed over while its object is open",
    patches: [
      [
        "client/keys/objects/object-stay.js",
        "this.closed = this.#close(why);",
        "this.closed = sleep(this.host.runtime.scheduler, 500).then(() => this.#close(why)); this.run.exit();",
      ],
    ],
  },
} as const satisfies Bugs;

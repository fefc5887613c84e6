/** Loaded into the Mocha of a release, in its directory: appends the logs that its tests apply to the file TAPPED_LOGS. */
import { appendFileSync } from "node:fs";
import type { StateMachine } from "../../../src/state/index.js";
import { moduleOf } from "../release-program.js";

/** Commands in base64. */
export interface TappedLog {
  readonly name: string;
  readonly entries: readonly (readonly [index: number, clusterTimeMs: number, command: string])[];
}

const LOGS_PER_TEST = 8;
const ENTRIES_MAX = 600;

const { createStateMachine } = await moduleOf<typeof import("../../../src/state/index.js")>(
  process.cwd(),
  "state/index.js",
);
const { v1 } = await moduleOf<typeof import("../../../src/wire/index.js")>(process.cwd(), "wire/index.js");
const logs = new Map<StateMachine, TappedLog["entries"][number][]>();
const prototype = Object.getPrototypeOf(createStateMachine()) as { apply: StateMachine["apply"] };
const { apply } = prototype;

prototype.apply = function (this: StateMachine, command, context) {
  if (command.initCluster && !logs.has(this) && logs.size < LOGS_PER_TEST) logs.set(this, []);
  const log = logs.get(this);
  if (log !== undefined && log.length < ENTRIES_MAX) {
    const bytes = Buffer.from(v1.Command.encode(command).finish());
    log.push([context.index, context.clusterTimeMs, bytes.toString("base64")]);
  }
  return apply.call(this, command, context);
};

export const mochaHooks = {
  afterEach(this: Mocha.Context): void {
    const name = this.currentTest?.title ?? "";
    for (const entries of logs.values())
      appendFileSync(process.env["TAPPED_LOGS"] ?? "", `${JSON.stringify({ name, entries })}\n`);
    logs.clear();
  },
};

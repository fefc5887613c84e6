/** The state's budget at this node, and its metrics. */
import { getHeapStatistics } from "node:v8";
import type { Replica } from "../replica/api.js";
import type { Meter } from "../runtime/api.js";
import { groupOf } from "../state/index.js";

const MIB = 1024 * 1024;
/** What a busy node has in its heap besides the state: its code, the end of the log, recent events, and calls in flight. */
const BASE_BYTES = 64 * MIB;
/** A member that loads a snapshot has two states for a while, and the GC needs free space beyond them. */
const HEAP_FACTOR = 2.5;
const BUDGET_BYTES_MIN = 4 * MIB;
/** V8's limit includes three semi-spaces of this size, which hold no state. */
const SEMI_SPACE_MIB = 16;

export const BUDGET_METRICS_HELP = {
  state_bytes: "Estimated memory of the replicated state",
  state_budget_bytes: "The smallest budget for the state among the members",
  resume_keys_bytes: "The part of state_bytes that is resume keys and their intents, by group",
  resume_keys_budget_bytes: "The part of the budget that resume keys may use",
};

/** The budget that this process's heap can hold. */
export function defaultStateBudget(): number {
  const flags = [process.env["NODE_OPTIONS"], ...process.execArgv].join(" ");
  const semiSpace =
    [...flags.matchAll(/--max[-_]semi[-_]space[-_]size=(\d+)/g)].at(-1)?.[1] ?? SEMI_SPACE_MIB;
  const oldSpaceBytes = getHeapStatistics().heap_size_limit - 3 * Number(semiSpace) * MIB;
  return Math.max(BUDGET_BYTES_MIN, Math.floor((oldSpaceBytes - BASE_BYTES) / HEAP_FACTOR));
}

/** Returns what sets the gauges, and removes the series of groups that have no keys any more. */
export function budgetGauges(meter: Meter): (replica: Pick<Replica, "state" | "budget">) => void {
  let byGroup = new Map<string, number>();
  return (replica) => {
    const { state } = replica;
    const [usage, budget] = [state.usage(), replica.budget()];
    meter.gauge("state_bytes", usage.bytes);
    meter.gauge("state_budget_bytes", budget.bytes);
    meter.gauge("resume_keys_budget_bytes", budget.keyBytes);
    for (const group of byGroup.keys()) meter.forget?.("resume_keys_bytes", { group });
    byGroup = new Map();
    for (const [server, bytes] of usage.keyBytesByServer) {
      const group = groupOf(state.node(server) ?? {});
      byGroup.set(group, (byGroup.get(group) ?? 0) + bytes);
    }
    for (const [group, bytes] of byGroup) meter.gauge("resume_keys_bytes", bytes, { group });
  };
}

/**
 * The state's budget in bytes. The leader keeps what would exceed it out of the log, as it does on a full disk, so the budget is no
 * part of what the log means, and members may differ in it.
 */
import type { StateUsage } from "../state/index.js";
import { CLUSTER, type Condition, condition } from "../wire/conditions.js";
import { ErrorCode, errorDetail } from "../wire/errors.js";
import type { v1 } from "../wire/index.js";
import { growthOf } from "./growth.js";
import type { Member } from "./member.js";
import type { Budget } from "./reservations.js";

/** How much of the budget resume keys may use. An effect that is done gets its outcome even when no new one may begin. */
const KEY_PARTS = { keys: 0.6, outcome: 0.75 } as const;
/** From this part of a limit on, a condition warns. */
const NEARLY = 0.8;
/** From this part on, what is left is too little to be of use. */
const FULL = 0.98;
const RETRY_MS = 100;
const NEXT = "release what is not needed, or give every node a larger heap: see docs/operating/sizing.md";

/** The smallest budget of this member and of those that have reported one. */
export function budgetOf({ config, reports }: Member): Budget {
  let bytes = config.stateBytesMax || Infinity;
  for (const { report } of reports.peers.values()) bytes = Math.min(bytes, report.stateBytesMax || Infinity);
  return { bytes, keyBytes: Math.floor(bytes * KEY_PARTS.keys) };
}

/** Reserves what the command may add, or returns why it may not enter the log. */
export function reserve(member: Member, command: Uint8Array, budget: Budget): v1.IErrorDetail | null {
  const growth = growthOf(command, member.machine);
  if (growth.bytes <= 0) return null;
  const { reserved } = member.passed;
  const used = member.machine.usage();
  const keysMax = growth.of === "other" ? Infinity : budget.bytes * KEY_PARTS[growth.of];
  const [left, leftForKeys] = [budget.bytes - used.bytes, keysMax - used.keyBytes];
  if (growth.bytes <= Math.min(left - reserved.bytes, leftForKeys - reserved.keyBytes)) {
    reserved.add(growth);
    return null;
  }
  const node = member.config.name;
  if (growth.bytes <= Math.min(left, leftForKeys))
    return errorDetail(ErrorCode.OVERLOADED, "commands in flight may use up the state's budget", {
      node,
      retryAfterMs: RETRY_MS,
    });
  const text = growth.bytes > left ? stateText(used.bytes, budget.bytes) : keysText(used.keyBytes, keysMax);
  // Callers know this code as one that is given before the log, and that says nothing of an earlier copy of the call.
  return errorDetail(ErrorCode.DISK_FULL, `${text}, so this is rejected`, { node, next: NEXT });
}

export function budgetConditions({ bytes, keyBytes }: StateUsage, budget: Budget): Condition[] {
  const [part, text] =
    bytes / budget.bytes >= keyBytes / budget.keyBytes
      ? [bytes / budget.bytes, stateText(bytes, budget.bytes)]
      : [keyBytes / budget.keyBytes, keysText(keyBytes, budget.keyBytes)];
  if (part < NEARLY) return [];
  return [condition(part < FULL ? "STATE_NEARLY_FULL" : "STATE_FULL", text, CLUSTER)];
}

const mib = (bytes: number) => `${(bytes / 2 ** 20).toFixed(1)} MiB`;
const stateText = (used: number, max: number) =>
  `the cluster's state uses ${mib(used)} of its budget of ${mib(max)}`;
const keysText = (used: number, max: number) =>
  `resume keys use ${mib(used)} of the ${mib(max)} that the state's budget has for them`;

import type { LockState } from "../../admin/lock-transfer.js";
import { duration } from "../../wire/format.js";
import { quoted } from "../../wire/shell.js";

type Party = LockState["holders"][number];

/** Who holds a named lock and who waits for it, with a line for each. */
export function explainLock(name: string, { holders, waiters }: LockState) {
  const lines = [
    ...holders.map((each) => `${each.who} holds it${detailsOf(each)}`),
    ...waiters.map(({ who, shared }, i) => `${who} waits in place ${i + 1}${shared ? ", to share it" : ""}`),
  ];
  const names = holders.map(({ who }) => who).join(" and ");
  const waiting = waiters.length === 1 ? "1 client waits" : `${waiters.length || "no"} clients wait`;
  const summary = names === "" ? `lock ${name} is free` : `lock ${name} is held by ${names}, and ${waiting}`;
  const transfer = `holdfast transfer --lock ${quoted(name)}`;
  let next = `to pass it on: ${transfer}`;
  if (holders.length === 0 || waiters.length === 0) next = "no action needed";
  else if (holders.every(({ revoked }) => revoked)) next = "wait for its release or its timeout";
  else if (holders.every(({ recalled }) => recalled)) next = `wait, or ${transfer} --force --reason "..."`;
  return { lines, summary, next };
}

function detailsOf({ shared, token, timeoutMs, value, recalled, revoked }: Party): string {
  return [
    `${shared ? " shared" : ""} with token ${token}`,
    `a timeout of ${duration(timeoutMs)}`,
    ...(value === "" ? [] : [`the value ${JSON.stringify(value)}`]),
    ...(revoked ? ["its renewals have ended"] : recalled ? ["it was asked to release it"] : []),
  ].join(", ");
}

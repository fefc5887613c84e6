import { type LockState, planLockTransfer, recallLock, untilPassedOn } from "../../admin/lock-transfer.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import { duration, printable } from "../../wire/format.js";
import { quoted } from "../../wire/shell.js";
import { type CliContext, usageError } from "../context.js";
import { EXIT } from "../exit-codes.js";
import { lockTarget } from "../lock/target.js";
import { printResponse } from "../output.js";
import { requestedBy } from "./schedule.js";
import type { TransferOptions } from "./transfer.js";

const FOR_SESSIONS_AND_KEYS = [
  ...["session", "handle", "key", "node", "to"],
  ...["applyPlan", "expectOwner", "expectEpoch"],
];

/** `holdfast transfer --lock NAME`. */
export async function transferLock(
  context: CliContext,
  lock: string,
  options: TransferOptions,
): Promise<number> {
  const [misfit] = Object.keys(options).filter((option) => FOR_SESSIONS_AND_KEYS.includes(option));
  if (misfit !== undefined)
    throw usageError(
      `--${misfit.replace(/[A-Z]/, (letter) => `-${letter.toLowerCase()}`)} does not go with --lock: a lock passes to its next waiter`,
      "leave it out",
    );
  const name = lockTarget(lock, options.share);
  const { force = false, reason } = options;
  const plan = await planLockTransfer(context, name);
  const [from, next] = [namesOf(plan.holders), namesOf(plan.waiters.slice(0, 1))];
  const respond = (state: string, to: string, text: string) => {
    printResponse(context, { kind: "LockTransfer", lock: name, state, from, to }, printable(text));
    return EXIT.ok;
  };
  if (options.dryRun) return respond("planned", next, `lock ${lock} would pass from ${from} to ${next}`);
  await recallLock(context, plan, { force, reason, requestedBy: requestedBy() });
  if (options.async) return respond("asked", next, `${from} was asked to release lock ${lock}`);
  const timeoutMs = force ? Math.max(...plan.holders.map((holder) => holder.timeoutMs)) : 0;
  if (force)
    context.say(printable(`the renewals of ${from} have ended: waiting up to ${duration(timeoutMs)}`));
  // A new leader begins the holder's timeout again.
  const after = await untilPassedOn(context, name, plan, 2 * timeoutMs + context.timeoutMs);
  if (after === null)
    throw new HoldfastError(
      ErrorCode.DEADLINE_EXCEEDED,
      printable(`${from} was asked to release lock ${lock}, and still has it`),
      {
        next: force
          ? "holdfast status"
          : `wait, or holdfast transfer --lock ${quoted(name)} --force --reason "..."`,
      },
    );
  const to = namesOf(after.holders);
  return respond(
    "done",
    to,
    `lock ${lock} has passed from ${from}${to === "" ? ", and is free" : ` to ${to}`}`,
  );
}

function namesOf(parties: LockState["holders"]): string {
  const more = parties.length > 1 ? ` and ${parties.length - 1} more` : "";
  return `${parties[0]?.who ?? ""}${more}`;
}

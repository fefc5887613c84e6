import { randomUUID } from "node:crypto";
import type { v1 } from "../../wire/index.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import { askAny, askFirst, askInTurn, pages, REPEAT_AFTER_MS } from "../../admin/ask.js";
import { addressNote } from "../../wire/follows-address.js";
import { limits } from "../../wire/limits.js";
import { consentToHarms } from "../ask.js";
import { usageError, type CliContext } from "../context.js";
import { fullHandle } from "../handle-id.js";
import { EXIT } from "../exit-codes.js";
import { duration, printable } from "../../wire/format.js";
import { isForPrograms, printResponse, printDocument, renderTable } from "../output.js";
import { sessionId } from "../session-id.js";
import { restartNotes } from "../../wire/run-labels.js";
import { quoted } from "../../wire/shell.js";
import { findOperation, itemColumns, itemRow, waitForOperation } from "./operations.js";
import { requestedBy } from "./schedule.js";
import { transferLock } from "./transfer-lock.js";

/** Options of `holdfast transfer` and `holdfast drain`. */
export interface TransferOptions {
  readonly session?: string;
  readonly handle?: string;
  readonly share?: string;
  readonly key?: string;
  readonly lock?: string;
  readonly node?: string;
  readonly to?: string;
  readonly dryRun?: boolean;
  readonly applyPlan?: string;
  readonly expectOwner?: string;
  readonly expectEpoch?: string;
  readonly force?: boolean;
  readonly reason: string;
  readonly async?: boolean;
  readonly yes?: boolean;
}

/** `holdfast transfer`: moves sessions or resume keys to another node without an error for their clients. */
export async function transfer(
  context: CliContext,
  options: TransferOptions,
  drain = false,
): Promise<number> {
  if (options.force === true && options.reason === "") {
    throw usageError(
      "--force overrides an owner that does not respond, and requires a reason",
      'add --reason "..."',
    );
  }
  if (options.lock !== undefined) return transferLock(context, options.lock, options);
  const request: v1.ITransferRequest = {
    sessionId: sessionId(options.session),
    share: options.share ?? "",
    key: options.key ?? "",
    node: options.node ?? "",
    to: options.to ?? "",
    planHash: options.applyPlan ?? "",
    expectOwner: options.expectOwner ?? "",
    expectEpoch: epoch(options.expectEpoch),
    force: options.force ?? false,
    reason: options.reason,
    requestedBy: requestedBy(),
    drain,
    operationId: randomUUID(),
  };
  if (options.handle !== undefined) request.handleId = await fullHandle(context, options.handle, "--handle");
  if (options.dryRun === true) return showPlan(context, request);
  await consentToHarms(
    context,
    drain ? `Drain ${request.node}?` : "Transfer?",
    // The dry run has shown them.
    options.yes || options.applyPlan !== undefined,
    async () => (await askAny(context, "PlanTransfer", request)).harms,
  );
  const say = (notes: readonly string[]) => notes.forEach((note) => context.say(`note: ${printable(note)}`));
  if (request.force) {
    // The node that is to lose its sessions may be the first endpoint, and each further call would wait for it again.
    const { address, value } = await askFirst(context, "PlanTransfer", request);
    context = { ...context, endpoints: [...new Set([address, ...context.endpoints])] };
    say(value.notes);
  }
  const begun = await askInTurn(context, "Transfer", request, REPEAT_AFTER_MS);
  // The operation runs, whether or not the note can be had.
  if (!request.force) say(await noteOf(context, request, begun.items).catch(() => []));
  const operation = begun.id;
  if (options.async === true) {
    printResponse(context, { kind: "Operation", operation, state: begun.state }, operation);
    context.say(`Next: holdfast ops wait ${quoted(operation)}`);
    return EXIT.ok;
  }
  return waitForOperation(context, operation);
}

async function noteOf(
  context: CliContext,
  request: v1.ITransferRequest,
  items: readonly { sessionId: number; from: string; keys: number }[],
): Promise<string[]> {
  const owner = items.find(({ keys }) => keys > 0)?.from;
  if (owner !== undefined) {
    const { nodes } = await askAny(context, "ListNodes", { stale: true });
    return nodes.filter(({ name }) => name === owner).flatMap(restartNotes);
  }
  const ids = new Set(items.map((item) => item.sessionId).filter((id) => id >= limits.proposedSessionIdMin));
  if (ids.size === 0) return [];
  const moved: v1.ISessionRecord[] = [];
  for await (const { sessions } of pages(context, "ListSessions", { stale: true }))
    moved.push(...sessions.filter(({ id }) => ids.has(id)));
  return addressNote(request, moved, (await askAny(context, "GetStatus")).virtualIps.length > 1);
}

function epoch(text = "0"): number {
  if (!/^\d{1,16}$/.test(text))
    throw usageError(`--expect-epoch ${text} is not a number`, "holdfast sessions");
  return Number(text);
}

/** What would be done, and everything that speaks against it. */
async function showPlan(context: CliContext, request: v1.ITransferRequest): Promise<number> {
  const plan = await askAny(context, "PlanTransfer", request);
  const rows = plan.items.map(itemRow);
  const candidates = plan.candidates.map((each) => ({
    node: each.node,
    accepted: each.accepted,
    reason: each.reason,
  }));
  const blockers = plan.blockers;
  if (isForPrograms(context)) {
    printDocument(context, {
      kind: "TransferPlan",
      hash: plan.hash,
      expectedFreezeMs: plan.expectedFreezeMs || null,
      ...(request.force ? { expectedWaitMs: plan.expectedWaitMs } : {}),
      notes: plan.notes,
      harms: plan.harms,
      noChange: plan.noChange,
      candidates,
      blockers,
      items: rows,
    });
  } else {
    context.out(renderTable(itemColumns(plan.items).slice(0, 4), rows, false));
    context.out("");
    context.out(
      renderTable(
        [
          { title: "CANDIDATE", show: (row: (typeof candidates)[number]) => row.node },
          { title: "ACCEPTED", show: (row) => row.accepted },
          { title: "REASON", text: true, show: (row) => row.reason },
        ],
        candidates,
        false,
      ),
    );
    for (const blocker of blockers) context.out(`blocker: ${printable(blocker)}`);
    for (const harm of plan.harms) context.out(`warning: ${printable(harm)}`);
    for (const note of plan.notes) context.out(`note: ${printable(note)}`);
    const freeze = plan.expectedFreezeMs
      ? duration(plan.expectedFreezeMs)
      : "unknown, no transfer has been measured yet";
    context.out(plan.items.some(({ keys }) => keys > 0) ? "" : `\nexpected freeze per session: ${freeze}`);
    if (request.force) context.out(`expected wait for owners: at most ${duration(plan.expectedWaitMs)}`);
    context.out(`plan ${plan.hash}`);
  }
  if (plan.noChange === true) {
    context.say("nothing would change");
    return EXIT.noChange;
  }
  if (plan.next !== "") context.say(`Next: ${plan.next}`);
  if (blockers.length > 0) return EXIT.precondition;
  context.say(`nothing was done. Next: the same command with --apply-plan ${plan.hash} instead of --dry-run`);
  return EXIT.ok;
}

/** `holdfast ops cancel`. */
export async function cancelOperation(context: CliContext, prefix: string): Promise<number> {
  const id = await findOperation(context, prefix).then(
    (found) => found.id,
    (error: unknown) => {
      if (!(error instanceof HoldfastError) || error.code !== ErrorCode.UNKNOWN_OPERATION) throw error;
      // Asked all the same: a caller without the right to cancel is told that, not to look for the right id.
      return prefix;
    },
  );
  const request = { id, requestedBy: requestedBy() };
  await askInTurn(context, "CancelOperation", request);
  return waitForOperation(context, id).then(() => EXIT.ok);
}

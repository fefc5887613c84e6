import { userInfo } from "node:os";
import { unknownName } from "../../wire/ambiguous.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import { askAny, askInTurn } from "../../admin/ask.js";
import { lastNodeHarms } from "../../wire/unserved.js";
import { consentToHarms } from "../ask.js";
import { parseDuration, type CliContext } from "../context.js";
import { EXIT } from "../exit-codes.js";
import { duration } from "../../wire/format.js";
import { nowOf, type NowOptions } from "../now.js";
import { printResponse } from "../output.js";

/** Who asks, for the record. */
export function requestedBy(): string {
  try {
    return userInfo().username;
  } catch {
    return String(process.getuid?.() ?? "unknown");
  }
}

/** `holdfast cordon` and `uncordon`: whether a node gets new sessions. Already so is an exit code of its own. */
export async function cordon(
  context: CliContext,
  node: string,
  cordoned: boolean,
  { reason, yes }: { readonly reason: string; readonly yes?: boolean },
): Promise<number> {
  const verb = cordoned ? "cordoned" : "uncordoned";
  const before = await askAny(context, "ListNodes", {});
  const record = before.nodes.find((each) => each.name === node);
  if (record === undefined) {
    const names = before.nodes.map((each) => each.name);
    throw unknownName("node", node, names);
  }
  if (record.cordoned === cordoned && record.draining === false) {
    throw new HoldfastError(ErrorCode.NO_CHANGE, `${node} is already ${verb}`, { next: "holdfast nodes" });
  }
  if (cordoned)
    await consentToHarms(context, `Cordon ${node}?`, yes, () => lastNodeHarms(before.nodes, node));
  const result = await askInTurn(context, "ScheduleNode", {
    node,
    cordoned,
    draining: false,
    reason,
    requestedBy: requestedBy(),
  });
  if (result.error) throw HoldfastError.fromDetail(result.error);
  printResponse(context, { kind: "Node", node, cordoned, revision: result.revision }, `${node} ${verb}`);
  return EXIT.ok;
}

/** `holdfast pause`: no node is declared down for so long. */
export async function pauseTakeovers(context: CliContext, duration: string, reason: string): Promise<number> {
  const forMs = parseDuration(duration, "--for");
  await askInTurn(context, "PauseTakeovers", { forMs, reason, requestedBy: requestedBy() });
  const until = new Date(Date.now() + forMs).toISOString();
  printResponse(
    context,
    { kind: "Pause", forMs, until, reason },
    `failovers are paused until ${until}: the sessions of a node that is down wait for it. Next: holdfast resume, when the work is done`,
  );
  return EXIT.ok;
}

/** `holdfast resume`: ends it before its time. */
export async function resumeTakeovers(context: CliContext): Promise<number> {
  await askInTurn(context, "PauseTakeovers", { requestedBy: requestedBy() });
  printResponse(context, { kind: "Resume" }, "failovers are resumed");
  return EXIT.ok;
}

/** `holdfast resume-grants`: an operator says that no holder from before a restore or a recovery is left. */
export async function resumeGrants(context: CliContext, options: NowOptions): Promise<number> {
  await askInTurn(context, "ResumeGrants", { ...nowOf(options), requestedBy: requestedBy() });
  printResponse(context, { kind: "GrantsResume" }, "locks and keys are granted again");
  return EXIT.ok;
}

/** `holdfast leader move`: prints who led before and who leads after. */
export async function moveLeader(context: CliContext, to: string, reason: string): Promise<number> {
  const reply = await askInTurn(context, "MoveLeader", { to, reason });
  printResponse(
    context,
    { kind: "LeaderMove", from: reply.from, to: reply.to, tookMs: reply.tookMs },
    `leader ${reply.from} -> ${reply.to} in ${duration(reply.tookMs)}`,
  );
  return EXIT.ok;
}

import { setTimeout as sleep } from "node:timers/promises";
import { unknownName } from "../../wire/ambiguous.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import type { v1 } from "../../wire/index.js";
import { limits } from "../../wire/limits.js";
import { askAny, askInTurn, askOne } from "../../admin/ask.js";
import type { CliContext } from "../context.js";
import { EXIT } from "../exit-codes.js";
import { printResponse } from "../output.js";
import { reach, type Reached } from "../reached.js";
import { usageError } from "../usage-error.js";
import { quoted } from "../../wire/shell.js";

/** Where a new member will be found. */
export interface NewMember {
  /** Absent: the cluster chooses it. */
  readonly id: number | undefined;
  /** The leader promotes it once it has caught up. */
  readonly awaitsVote?: boolean;
  readonly grpc: string;
  readonly http: string;
}

/** `holdfast members add`: a new member that follows without a vote, until it is promoted. */
export async function addMember(context: CliContext, name: string, where: NewMember): Promise<number> {
  // An unsigned 32 bit number on the wire: a larger one would arrive as another member's.
  if (where.id !== undefined && (where.id < 1 || where.id > limits.raftIdMax))
    throw new HoldfastError(
      ErrorCode.INVALID_ARGUMENT,
      `--id ${where.id} is not a member id: ids range from 1 to ${limits.raftIdMax}`,
      { next: "holdfast members, and choose an id that was never used" },
    );
  const member = {
    raftId: where.id ?? 0,
    name,
    incarnation: 1,
    grpcAddress: where.grpc,
    httpAddress: where.http,
    learner: true,
    awaitsVote: where.awaitsVote ?? false,
  };
  const reached = await reach(context);
  await change(reached.context, "add-learner", member);
  const then = where.awaitsVote
    ? "; it gets its vote once it has caught up"
    : `, then: holdfast members promote ${quoted(name)}`;
  const how = where.id === undefined ? "as one of cluster.joiners" : "with cluster.join: true";
  return said(reached, name, "added as a learner", `start it ${how} in its configuration${then}`);
}

/** `holdfast members update`: the others look for a member at its new address. */
export async function updateMember(
  context: CliContext,
  name: string,
  { grpc, http }: { readonly grpc?: string; readonly http?: string },
): Promise<number> {
  if (grpc === undefined && http === undefined)
    throw usageError(
      `members update ${name} changes nothing`,
      "add --grpc HOST:PORT, --http HOST:PORT or both",
    );
  const reached = await reach(context);
  await change(reached.context, "update", { name, grpcAddress: grpc ?? "", httpAddress: http ?? "" });
  const next = `write the new address into the configuration of ${name}, and start it there`;
  return said(reached, name, `now has the address ${grpc ?? http}`, next);
}

/** `holdfast members promote`: gives a member that has caught up a vote. */
export async function promoteMember(context: CliContext, name: string): Promise<number> {
  const reached = await reach(context);
  await change(reached.context, "promote", await byName(reached.context, name));
  return said(reached, name, "is now a voter", "");
}

/** `holdfast members demote`: takes a member's vote away; it goes on following. */
export async function demoteMember(context: CliContext, name: string): Promise<number> {
  const reached = await reach(context);
  await change(reached.context, "demote", await byName(reached.context, name));
  return said(reached, name, "is now a learner", "");
}

/** `holdfast members remove`: rejected when those who remain would have no majority alive. */
export async function removeMembers(
  context: CliContext,
  names: readonly string[],
  ignoresMissing: boolean,
): Promise<number> {
  const reached = await reach(context);
  const { members } = await askAny(reached.context, "ListMembers", {});
  const isMember = (name: string) => members.some((member) => member.name === name);
  const chosen = [...new Set(ignoresMissing ? names.filter(isMember) : names)];
  // A wrong name stops the command before it has removed any.
  const left = new Set(chosen.map((name) => among(members, name)));
  for (;;) {
    const member = await nextToRemove(context, [...left]);
    if (member === undefined) return EXIT.ok;
    left.delete(member);
    await change(reached.context, "remove", member);
    said(reached, member.name ?? "", "removed", "stop it; the cluster no longer needs its data directory");
  }
}

/**
 * Members that are down or are stopping go first, because their removal needs the votes of those that run. Each removal may let
 * another member stop, so they are asked again each time.
 */
async function nextToRemove(
  context: CliContext,
  members: readonly v1.IMemberRecord[],
): Promise<v1.IMemberRecord | undefined> {
  const states = members.length > 1 ? await Promise.all(members.map((each) => stateOf(context, each))) : [];
  const gone = states.findIndex((state) => state === null || state.departure === "goes");
  return members[Math.max(gone, 0)];
}

/** `holdfast members replace`: a member that has lost its data gets a new id, which its node learns at its next start. */
export async function replaceMember(context: CliContext, name: string): Promise<number> {
  const reached = await reach(context);
  const old = await byName(reached.context, name);
  // The leader judges too, but it does not hear a member that is cut off from it.
  const node = await stateOf(context, old);
  if (node && old.awaitsVote)
    return said(
      reached,
      name,
      `is member ${old.raftId} already, and gets its vote once it has caught up`,
      "",
    );
  // A node without state does not know the cluster's random id.
  if (node && node.clusterUid !== "")
    throw new HoldfastError(ErrorCode.PRECONDITION_FAILED, `${name} is alive, and has its data`, {
      next: "holdfast members list",
    });
  await change(reached.context, "replace", { name });
  const { raftId, learner, awaitsVote } = await byName(reached.context, name);
  const then = awaitsVote || !learner ? "it gets its vote once it has caught up" : "it stays a learner";
  const next = `start it with an empty data directory and the same configuration; ${then}`;
  return said(reached, name, `is now member ${raftId}`, next);
}

const ALIVE_WITHIN_MS = 2_000;

/** What the member says of itself. Null if it does not respond, or another node does at its address. */
async function stateOf(context: CliContext, { name, raftId, grpcAddress }: v1.IMemberRecord) {
  const timeoutMs = Math.min(context.timeoutMs, ALIVE_WITHIN_MS);
  const node = await askOne(grpcAddress ?? "", "GetStatus", {}, timeoutMs).catch(() => null);
  return node !== null && node.name === name && node.raftId === raftId ? node : null;
}

async function change(context: CliContext, action: string, member: v1.IMemberRecord): Promise<void> {
  for (let round = 1; ; round++) {
    try {
      await askInTurn(context, "ChangeMembers", { action, member });
      return;
    } catch (thrown) {
      const error = HoldfastError.from(thrown);
      if (round === ROUNDS_MAX || !NOT_DONE.has(error.code)) throw error;
      await sleep(ROUND_PAUSE_MS);
    }
  }
}

/** A leader that is to go hands over first, and it may be the last one that is asked. Neither answer has changed anything. */
const NOT_DONE = new Set<ErrorCode>([ErrorCode.NOT_LEADER, ErrorCode.NO_QUORUM]);
const ROUNDS_MAX = 4;
const ROUND_PAUSE_MS = 250;

async function byName(context: CliContext, name: string): Promise<v1.IMemberRecord> {
  return among((await askAny(context, "ListMembers", {})).members, name);
}

function among(members: readonly v1.IMemberRecord[], name: string): v1.IMemberRecord {
  const found = members.findLast((member) => member.name === name);
  if (found) return found;
  const known = members.map((member) => member.name ?? "");
  throw unknownName("member", name, known);
}

function said({ context, cluster }: Reached, member: string, outcome: string, next: string): number {
  printResponse(
    context,
    { kind: "MemberChange", member, outcome, next, cluster },
    `${member} ${outcome} in cluster ${cluster}${next === "" ? "" : `. Next: ${next}`}`,
  );
  return EXIT.ok;
}

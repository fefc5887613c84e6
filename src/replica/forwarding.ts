import type { RaftId, Term } from "../raft/index.js";
import type { v1 } from "../wire/index.js";
import type { Rejection } from "./forward-filter.js";
import { overloaded } from "./health.js";
import { growsState } from "./log-record.js";
import type { Member } from "./member.js";
import { type Incoming, Passed } from "./member-state.js";
import type { Proposal } from "./proposals.js";
import { lackOfSpace } from "./succession.js";

/** Bytes of commands in one forward frame. */
const FORWARD_FRAME_BYTES = 512 * 1024;
/** A command without a response is passed on again after this time, under the same number. */
export const FORWARD_RETRY_MS = 300;
/** After a rejection that may be over soon. */
const REJECTED_HOLD_MS = 20;
/** Forwards repeated in one tick. */
const REPEATS_MAX = 256;

const NO_BYTES = new Uint8Array(0);

/** Passes commands on to the leader of the present term. */
export function forward(member: Member, proposals: readonly Proposal[]): void {
  const { role, boot, transport } = member;
  let frame: v1.IForwardedProposal[] = [];
  let bytes = 0;
  const flush = (): void => {
    if (frame.length > 0)
      transport.send(role.leaderId, { forward: { term: role.term, proposals: frame, originBoot: boot } });
    frame = [];
    bytes = 0;
  };
  for (const { number, command } of proposals) {
    frame.push({ proposal: number, command });
    bytes += command.length + 16;
    if (bytes >= FORWARD_FRAME_BYTES) flush();
  }
  flush();
}

/** Sends forwards again that had no response for a while: the frame may have been lost with its link. */
export function repeatUnanswered(member: Member): void {
  const { role, book, clock } = member;
  if (role.isLeader || role.leaderId === 0 || !member.connected.has(role.leaderId)) return;
  const nowMs = clock.monotonicMs();
  const late = book.unanswered(role.term, nowMs - FORWARD_RETRY_MS, REPEATS_MAX);
  if (late.length === 0) return;
  book.sentAgain(late, nowMs);
  forward(member, late);
}

/** A member passes commands on to this one. */
export function forwardReceived(member: Member, from: RaftId, frame: v1.IForward): void {
  const { role, passed, config } = member;
  const term = (frame.term as number | undefined) ?? 0;
  const boot = (frame.originBoot as number | undefined) ?? 0;
  const all = (frame.proposals ?? []).map((p) => ({
    from,
    boot,
    number: (p.proposal as number | undefined) ?? 0,
    command: p.command ?? NO_BYTES,
  }));
  if (!role.isLeader || term !== role.term) return refuse(member, term, all, null, true);
  const fresh: Incoming[] = [];
  for (const p of all) {
    if (passed.filter.admit(p.from, p.boot, p.number)) fresh.push(p);
    else repeatRejection(member, p);
  }
  if (passed.incoming.length + fresh.length > config.pendingProposalsMax)
    return reject(member, fresh, overloaded(config.name, passed.incoming.length));
  const growth = member.deps.diskLow() ? fresh.filter((p) => growsState(p.command, member.machine)) : [];
  if (growth.length > 0) reject(member, growth, lackOfSpace(member));
  passed.incoming.push(...(growth.length === 0 ? fresh : fresh.filter((p) => !growth.includes(p))));
}

/** The leader does not take these after all. Without an error they may be passed on again. */
export function reject(member: Member, incoming: readonly Incoming[], error: Rejection = null): void {
  for (const p of incoming) member.passed.filter.rejected(p.from, p.boot, p.number, error);
  refuse(member, member.role.term, incoming, error);
}

/** The log brings the response to a proposal that was taken. Nothing else brings a rejection that was lost. */
function repeatRejection(member: Member, p: Incoming): void {
  const rejection = member.passed.filter.rejectionOf(p.from, p.boot, p.number);
  if (rejection !== undefined) refuse(member, member.role.term, [p], rejection);
}

/** Tells their origins that these are not taken. */
function refuse(
  { transport }: Member,
  term: Term,
  incoming: readonly Incoming[],
  error: Rejection = null,
  notLeading = false,
): void {
  const byOrigin = new Map<string, Incoming[]>();
  for (const p of incoming) {
    const key = `${p.from}/${p.boot}`;
    const list = byOrigin.get(key);
    if (list === undefined) byOrigin.set(key, [p]);
    else list.push(p);
  }
  for (const list of byOrigin.values()) {
    const { from, boot: originBoot } = list[0] as Incoming;
    const proposals = list.map((p) => p.number);
    const rejected: v1.IForwardRefused = { term, originBoot, proposals, notLeading };
    if (error !== null) rejected.error = error;
    transport.send(from, { forwardRefused: rejected });
  }
}

/** A leader, or one that is none any more, rejected what was passed on to it. */
export function forwardRefused(member: Member, rejected: v1.IForwardRefused): void {
  if (rejected.originBoot !== member.boot) return;
  member.passed.refusedUntilMs = member.clock.monotonicMs() + REJECTED_HOLD_MS;
  for (const number of rejected.proposals ?? [])
    member.book.refused(number as number, rejected.error ?? null, rejected.notLeading === true);
}

/** The role or the term changed: what waited for this member's leadership goes back to its origins. */
export function leadershipOver(member: Member, term: Term): void {
  const { incoming } = member.passed;
  member.passed = new Passed();
  refuse(member, term, incoming);
}

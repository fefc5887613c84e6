import { type Message, MessageKind } from "../raft/index.js";
import { BOOTSTRAP_INDEX } from "../storage/index.js";
import type { Member } from "./member.js";
import { nameOf } from "./membership.js";
import { type Condition, condition } from "../wire/conditions.js";

/** Long enough to be seen in `status`, and to be kept among the node's events. */
const SHOWN_MS = 60_000;

/** This member leads from now on. */
export function rememberCommitted({ forgotten, raft, position }: Member): void {
  const { voters, votersOutgoing } = position.confState;
  forgotten.known = votersOutgoing.length === 0 ? raft.status().commit : 0;
  forgotten.voters = voters;
  forgotten.answered = new Set();
  forgotten.lacking = [];
}

/** Says so, once, when too many members have forgotten. */
export function lookForLoss(member: Member, message: Message): void {
  const { forgotten } = member;
  const { known, voters, answered, lacking } = forgotten;
  if (known === 0 || message.kind !== MessageKind.AppendResponse) return;
  const { from, reject, rejectHint, index } = message;
  if (!voters.includes(from) || answered.has(from)) return;
  answered.add(from);
  const reached = reject ? rejectHint : index;
  // An empty log is no older copy: its member begins, beside one that was restored from a snapshot.
  if (reached > BOOTSTRAP_INDEX && reached < known) lacking.push(from);
  if (answered.size === voters.length - 1) forgotten.known = 0;
  // Half of the voters may lack what was committed before a member came or went.
  if (lacking.length * 2 <= voters.length) return;
  forgotten.known = 0;
  const members = lacking.map((id) => nameOf(member, id));
  forgotten.said =
    `${members.join(" and ")} lacked committed entries: older copies of their data directories were restored; ` +
    `they continue from ${member.config.name}'s state, and what only they had is lost`;
  member.log.error({ members }, forgotten.said);
  forgotten.shownUntilMs = member.clock.monotonicMs() + SHOWN_MS;
}

/** A loss of entries is reported for a while after it was found. */
export function losses({ forgotten, clock }: Member): Condition[] {
  return clock.monotonicMs() < forgotten.shownUntilMs ? [condition("LOG_LOST", forgotten.said)] : [];
}

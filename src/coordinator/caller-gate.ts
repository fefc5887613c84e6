import type { Subject } from "../access/subject.js";
import { COMMANDS, QUERIES, whoMay } from "../access/table.js";
import { PRIVATE_KEYS, View } from "../access/views.js";
import type { Replica } from "../replica/api.js";
import { certificateOf, groupOf, type StateView } from "../state/index.js";
import { ErrorCode, errorDetail } from "../wire/errors.js";
import { v1 } from "../wire/index.js";
import { limits } from "../wire/limits.js";
import { quoted } from "../wire/shell.js";
import { bodyOf } from "./command-gate.js";

/**
 * Why this caller may not send the command: it is not for callers of its kind, or speaks in the name of another. A command that may
 * go on gets what the state has to know of its caller, because this node's state may be behind.
 */
export function rejectCommand(
  subject: Subject,
  command: v1.ICommand,
  state: StateView,
): v1.IErrorDetail | null {
  const body = bodyOf(command);
  // The command gate says what is wrong with it.
  if (body === undefined) return null;
  if (body === "batch") {
    for (const inner of command.batch?.commands ?? []) {
      const problem = bodyOf(inner) === "batch" ? null : rejectCommand(subject, inner, state);
      if (problem !== null) return problem;
    }
    return null;
  }
  const { claimKey, registerNode } = command;
  const closed = subject.keyRefusal(body, keyOf(command, body));
  if (closed !== null) return closed.toDetail();
  if (claimKey) judgeClaim(subject, claimKey, state);
  const who = isAboutOurFiles(command) ? "member" : whoMay(COMMANDS, body);
  if (registerNode?.node?.foreign) return rejectServer(subject, registerNode, registerNode.node, state);
  if (registerNode?.node) registerNode.node.certificate = null;
  const said = spokenFor(command[body as keyof v1.ICommand] as Fields);
  if (said !== undefined && isUnregistered(subject, said))
    // It may have registered through another node a moment ago.
    return who === "client"
      ? errorDetail(ErrorCode.NOT_READY, `this node knows no file server ${said} yet`)
      : otherName(subject, said, body);
  return (
    (said === undefined ? null : rejectOtherName(subject, said, body)) ??
    subject.refusal(who, body)?.toDetail() ??
    null
  );
}

/** The resume key that a command names; empty if it names none. Even its rejection by the state would tell whether the key exists. */
function keyOf(command: v1.ICommand, body: string): string {
  const { key } = command.beginEffect?.effect ?? (command[body as keyof v1.ICommand] as { key?: unknown });
  return typeof key === "string" ? key : "";
}

/** The state decides, since it may know more than this node. */
function judgeClaim(subject: Subject, claim: v1.IClaimKey, state: StateView): void {
  const key = claim.key ?? "";
  const denied = deniedGroups(subject, claim, state);
  claim.deniedGroups = denied;
  claim.outsider = subject.groups.isOutsider(key);
  const owner = denied.length === 0 ? undefined : state.node(state.key(key)?.owner ?? claim.node ?? "");
  if (owner !== undefined && denied.includes(groupOf(owner)))
    subject.refused("claimKey", PRIVATE_KEYS.message ?? "", { key });
}

/** What this caller gets of the response to its query for one key. */
export function keyAnswer(
  subject: Subject,
  view: View,
  key: string,
  whole: v1.IStateAnswer,
): v1.IStateAnswer {
  const closed = subject.keyRefusal("GetKey", key);
  if (closed !== null) return { error: closed.toDetail() };
  const answer = view.answer(whole);
  if (answer.error?.code === ErrorCode.PERMISSION_DENIED)
    subject.refused("GetKey", answer.error.message ?? "", { key });
  return answer;
}

/** Of the groups that a claim may touch, those that are closed to the caller. Its own is among them if it was taken off the list. */
function deniedGroups(subject: Subject, { node, key }: v1.IClaimKey, state: StateView): string[] {
  if (subject.is("operator")) return [];
  const { groups } = subject;
  const servers = [node, state.key(key ?? "")?.owner].flatMap((name) => state.node(name ?? "") ?? []);
  return [...new Set(servers.map(groupOf))].filter((group) => !groups.admits(group));
}

/** Judges the registration of a foreign file server, and gives it its group and its certificate's name. */
function rejectServer(
  subject: Subject,
  command: v1.IRegisterNode,
  node: v1.INodeRecord,
  state: StateView,
): v1.IErrorDetail | null {
  const { proven, groups } = subject;
  const name = node.name ?? "";
  node.certificate = null;
  if (v1.NodeRecord.encode(node).finish().length > limits.serverRecordBytesMax)
    return errorDetail(
      ErrorCode.INVALID_ARGUMENT,
      `the record of a file server has at most ${limits.serverRecordBytesMax} bytes, with its labels`,
    );
  if (proven === null && state.node(name)?.foreign === false)
    return errorDetail(ErrorCode.INVALID_ARGUMENT, `${name} is the name of one of the cluster's own nodes`, {
      next: "choose another name for the server",
    });
  if (proven === null) return null;
  if (subject.isMemberName(name) && !subject.isMemberNamed(name))
    return otherName(subject, name, "registerNode");
  const group = groupOf(node) || groups.defaultGroup();
  if (!groups.admits(group)) return otherGroup(subject, group);
  if (group !== "") node.labels = { ...node.labels, group };
  if (!groups.isInherited(group)) node.certificate = proven;
  // Only its record admits such a server. Without a certificate it stays inherited, and without a date it is not forgotten.
  else if (name === proven) command.seenRevision = null;
  else return otherGroup(subject, group);
  return null;
}

function otherGroup(subject: Subject, group: string): v1.IErrorDetail {
  const { principal, groups } = subject;
  const text = `the group ${JSON.stringify(group)} is private, and does not admit the certificate of ${principal}`;
  subject.refused("registerNode", text);
  const own = groups.listed().filter((each) => groups.lists(each));
  const next =
    own.length > 0
      ? `register with the group ${own.join(" or ")}`
      : `${group === "" ? "name a group" : `use the certificate of holdfast certs group ${quoted(group)}`}, or add ${principal} to the group in tls.keyGroups of every node`;
  return errorDetail(ErrorCode.PERMISSION_DENIED, text, { next });
}

/** A node that is not foreign is given sessions of clients. */
function isAboutOurFiles({ registerNode, beginEffect }: v1.ICommand): boolean {
  if (registerNode?.node) return !registerNode.node.foreign;
  return !!beginEffect?.effect && beginEffect.effect.kind !== v1.EffectKind.EFFECT_FOREIGN;
}

/** What this caller is shown. */
export function viewOf(subject: Subject, replica: Pick<Replica, "state">): View {
  return new View(subject, () => replica.state.cluster().shares.map(({ name }) => name ?? ""));
}

/** Why this caller may not ask it. A query for the keys of no group gets the group that its servers have got. */
export function rejectQuery(subject: Subject, query: v1.IStateQuery): v1.IErrorDetail | null {
  const { body } = query as v1.StateQuery;
  if (body === undefined) return null;
  if (query.keys?.group === "") query.keys.group = subject.groups.defaultGroup();
  if (query.keyGroup === "") query.keyGroup = subject.groups.defaultGroup();
  return subject.refusal(whoMay(QUERIES, body), `the query ${body}`)?.toDetail() ?? null;
}

function isUnregistered(subject: Subject, name: string): boolean {
  const { proven } = subject;
  return (
    proven !== null && name !== proven && subject.node(name) === undefined && !subject.isMemberName(name)
  );
}

/**
 * Without it, any certificate could declare any node stopped, keep its lease alive, or write under its sessions and keys. A name that
 * this node does not know has no lease here.
 */
export function rejectOtherName(subject: Subject, said: string, action: string): v1.IErrorDetail | null {
  const { proven } = subject;
  if (proven === null || isUnregistered(subject, said)) return null;
  const isOwn = subject.isMemberName(said)
    ? subject.isMemberNamed(said)
    : certificateOf(subject.node(said) ?? { name: said }) === proven;
  return isOwn ? null : otherName(subject, said, action);
}

type Fields = {
  readonly fence?: { readonly node?: string | null } | null;
  readonly node?: string | { readonly name?: string | null } | null;
};

/** The file server in whose name a command speaks; undefined when it names none. */
function spokenFor(fields: Fields): string | undefined {
  const { fence, node } = fields;
  if (fence?.node) return fence.node;
  if (typeof node === "string") return node;
  return node?.name ?? undefined;
}

function otherName(subject: Subject, said: string, action: string): v1.IErrorDetail {
  const text = `the certificate is ${JSON.stringify(subject.proven)}'s, but the call is made as ${JSON.stringify(said)}`;
  subject.refused(action, text);
  return errorDetail(ErrorCode.ACCESS_DENIED, text, {
    next: "choose a name that no member and no server of another certificate has",
  });
}

import type { Subject } from "../access/subject.js";
import { COMMANDS, QUERIES, whoMay } from "../access/table.js";
import { View } from "../access/views.js";
import type { Replica } from "../replica/api.js";
import { groupOf } from "../state/index.js";
import { ErrorCode, errorDetail } from "../wire/errors.js";
import { v1 } from "../wire/index.js";
import { bodyOf } from "./command-gate.js";

/**
 * Why this caller may not send the command: it is not for callers of its kind, or speaks in the name of another.
 * A claim that may go on gets the groups that are closed to the caller: only the state knows whose the key is by then.
 */
export function rejectCommand(subject: Subject, command: v1.ICommand): v1.IErrorDetail | null {
  const body = bodyOf(command);
  // The command gate says what is wrong with it.
  if (body === undefined) return null;
  if (body === "batch") {
    for (const inner of command.batch?.commands ?? []) {
      const problem = bodyOf(inner) === "batch" ? null : rejectCommand(subject, inner);
      if (problem !== null) return problem;
    }
    return null;
  }
  if (command.claimKey) command.claimKey.deniedGroups = subject.deniedGroups();
  const who = isAboutOurFiles(command) ? "member" : whoMay(COMMANDS, body);
  const said = spokenFor(command[body as keyof v1.ICommand] as Fields);
  return (
    (said === undefined ? null : rejectOtherName(subject, said, body)) ??
    subject.refusal(who, body)?.toDetail() ??
    rejectGroup(subject, command.registerNode?.node)
  );
}

/** A server inherits the keys of its group. One that left its own group would take its keys out of that group's protection. */
function rejectGroup(subject: Subject, node: v1.INodeRecord | null | undefined): v1.IErrorDetail | null {
  if (!node?.foreign) return null;
  const group = groupOf(node);
  const own = subject.ownGroups();
  if (own.length > 0 ? own.includes(group) : !subject.deniedGroups().includes(group)) return null;
  const text = `tls.keyGroups does not have ${subject.principal} in the group ${JSON.stringify(group)}`;
  subject.refused("registerNode", text);
  const next = own.length > 0 ? `register with the group ${own.join(" or ")}` : "add it there, on every node";
  return errorDetail(ErrorCode.PERMISSION_DENIED, text, { next });
}

/** A node that is not foreign is given sessions of clients. */
function isAboutOurFiles({ registerNode, beginEffect }: v1.ICommand): boolean {
  if (registerNode?.node) return !registerNode.node.foreign;
  return !!beginEffect?.effect && beginEffect.effect.kind !== v1.EffectKind.EFFECT_FOREIGN;
}

/** What this caller is shown. */
export function viewOf(subject: Subject, replica: Pick<Replica, "state">): View {
  return new View(
    subject,
    () => replica.state.cluster().shares.map(({ name }) => name ?? ""),
    (name) => {
      const node = replica.state.node(name);
      return node && groupOf(node);
    },
  );
}

/** Why this caller may not ask it. */
export function rejectQuery(subject: Subject, query: v1.IStateQuery): v1.IErrorDetail | null {
  const { body } = query as v1.StateQuery;
  if (body === undefined) return null;
  return subject.refusal(whoMay(QUERIES, body), `the query ${body}`)?.toDetail() ?? null;
}

/** Without it, any certificate could declare any node stopped, keep its lease alive, or write under its sessions and keys. */
export function rejectOtherName(subject: Subject, said: string, action: string): v1.IErrorDetail | null {
  const { proven } = subject;
  if (proven === null || said === proven) return null;
  const problem = rejection(proven, said);
  subject.refused(action, problem.message ?? "");
  return problem;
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

function rejection(proven: string, said: string): v1.IErrorDetail {
  return errorDetail(
    ErrorCode.ACCESS_DENIED,
    `the certificate is ${JSON.stringify(proven)}'s, but the call is made as ${JSON.stringify(said)}`,
    { next: "give each file server a certificate whose common name is its node name" },
  );
}

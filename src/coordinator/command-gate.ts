import {
  bytesProblem,
  guidProblem,
  keyProblem,
  labelProblem,
  optionalGuidProblem,
  type Problem,
} from "../state/validate.js";
import { ErrorCode, errorDetail } from "../wire/errors.js";
import type { v1 } from "../wire/index.js";
import { LEAVING } from "../wire/lease-term.js";
import { limits } from "../wire/limits.js";

type Body = NonNullable<v1.Command["body"]>;

type Text = string | null | undefined;
type Bytes = Uint8Array | null | undefined;

/** What is wrong with a command's fields: in words, or by the state's own rules, so that the log is spared what it would reject. */
type Flaw = string | Problem;

/**
 * What a file server may ask for, and what each field may be. All other commands belong to the cluster itself (its first
 * record, expiries, members) or to operators, and are rejected here.
 */
const ALLOWED: { readonly [B in Body]?: (command: NonNullable<v1.ICommand[B]>) => Flaw } = {
  registerNode: ({ node }) => {
    if (!node) return "node is missing";
    if (!fitsNumber(node.incarnation) || !node.incarnation)
      return "node.incarnation must be a number from 1 to 2^53-1";
    // The configuration has checked the lease of a member's node, which may be shorter.
    const [min, max] = [node.foreign ? limits.serverLeaseMsMin : 1, limits.serverLeaseMsMax];
    if (node.leaseMs && (node.leaseMs < min || node.leaseMs > max))
      return `node.leaseMs must be from ${min} to ${max}, and is ${node.leaseMs}`;
    return labelProblem("name", node.name);
  },
  // A node may say that it goes, for itself alone; that another one is down is for the cluster to find.
  nodeDown: (c) => {
    if (!fitsNumber(c.incarnation) || !c.incarnation) return "incarnation is missing";
    if (c.beginFence) return "beginFence is for the leader";
    if (c.cause !== LEAVING) return `cause must be "${LEAVING}": a node can only declare itself down`;
    return ofNode(c);
  },
  openSession: (c) => ofClient(c) ?? labelProblem("clientName", c.clientName, true),
  connectSession: (c) => (c.byId ? (ofNode(c) ?? labelProblem("principal", c.principal, true)) : ofClient(c)),
  disconnectSession: fenced,
  closeSession: requested,
  takeoverDone: fenced,
  noteConnection: fenced,
  setClientRecord: fenced,
  openHandle: (c) =>
    requested(c) ??
    optionalGuidProblem("createGuid", c.createGuid) ??
    optionalGuidProblem("handleId", c.handleId) ??
    labelProblem("share", c.share) ??
    bytesProblem("openOwner", c.openOwner, limits.ownerBytesMax) ??
    bytesProblem("posixAttributes", c.posixAttributes, limits.labelBytesMax) ??
    bytesProblem("labels", c.labels, limits.labelBytesMax) ??
    bytesProblem("blob", c.blob, limits.blobBytesMax),
  reconnectHandle: (c) => onHandle(c) ?? optionalGuidProblem("createGuid", c.createGuid),
  closeHandle: (c) => onHandle(c) ?? bytesProblem("closeResult", c.closeResult, limits.replyBytesMax),
  useHandle: onHandle,
  downgradeHandle: onHandle,
  setDisposition: onHandle,
  lock: (c) =>
    onHandle(c) ??
    counted("elements", c.elements, limits.lockElementsMax) ??
    bytesProblem("owner", c.owner, limits.ownerBytesMax),
  lockPrepared: ofNode,
  cancelPending: requested,
  rejectCall: requested,
  ackLease: (c) => fenced(c) ?? guidProblem("clientGuid", c.clientGuid) ?? guidProblem("key", c.key),
  noteRecalls: (c) => fenced(c) ?? counted("recalls", c.recalls, limits.nfsDelegationsPerClientMax),
  breakLeases: (c) => onHandle(c) ?? labelProblem("operation", c.operation, true),
  beginEffect: (c) => {
    if (!c.effect) return "effect is missing";
    // An effect of a foreign file server stands under its resume key, ours under a session.
    const owner = c.effect.key ? keyed(c.effect) : fenced(c);
    return (
      owner ??
      bytesProblem("posixAttributes", c.effect.posixAttributes, limits.labelBytesMax) ??
      bytesProblem("labels", c.effect.labels, limits.labelBytesMax) ??
      bytesProblem("description", c.effect.description, limits.keyStateBytesMax)
    );
  },
  finishEffect: (c) =>
    ofNode(c) ??
    bytesProblem("outcome", c.outcome, limits.replyBytesMax) ??
    counted("held", c.held, limits.heldFilesMax, 0),
  setBlob: (c) => onHandle(c) ?? bytesProblem("blob", c.blob, limits.blobBytesMax),
  // Without a share it is for reclaims.
  requestDelegation: (c) => fenced(c) ?? (c.share || c.path ? labelProblem("share", c.share) : null),
  useDelegation: (c) => fenced(c) ?? optionalGuidProblem("parentKey", c.parentKey),
  returnDelegation: fenced,
  claimKey: (c) =>
    keyed(c) ??
    ofNode(c) ??
    bytesProblem("state", c.state, limits.keyStateBytesMax) ??
    bytesProblem("intent", c.intent, limits.keyStateBytesMax),
  storeKey: (c) => keyed(c) ?? ofNode(c) ?? bytesProblem("state", c.state, limits.keyStateBytesMax),
  updateKey: (c) => keyed(c) ?? ofNode(c) ?? jsonProblem(c.puts ?? []),
  releaseKey: (c) => keyed(c) ?? ofNode(c),
  handOverKey: (c) => keyed(c) ?? ofNode(c) ?? labelProblem("to", c.to, true),
  reportUnresolved: (c) => ofNode(c) ?? labelProblem("reason", c.reason),
  freezeSession: fenced,
  moveSession: (c) => fenced(c) ?? (c.forced === true ? "forced is for operators" : null),
  notePauses: (c) => ofNode(c) ?? counted("pauses", c.pauses, limits.batchCommandsMax),
};

/** Which body of the command is set; "batch" included; undefined for none. */
export function bodyOf(command: v1.ICommand): Body | undefined {
  const own = (command as v1.Command).body;
  if (own !== undefined) return own;
  for (const name of Object.keys(command)) if (command[name as keyof v1.ICommand]) return name as Body;
  return undefined;
}

/** Why a command from outside is rejected before it is proposed; null when it may go on. */
export function gate(command: v1.ICommand): v1.IErrorDetail | null {
  const body = bodyOf(command);
  if (body === undefined) return invalid("the command has no body, or one that this version does not know");
  if (body !== "batch") return gateOne(command, body);
  const commands = command.batch?.commands ?? [];
  if (commands.length === 0 || commands.length > limits.batchCommandsMax)
    return invalid(`a batch holds 1 to ${limits.batchCommandsMax} commands, not ${commands.length}`);
  for (const [i, inner] of commands.entries()) {
    const innerBody = bodyOf(inner);
    const problem =
      innerBody === undefined || innerBody === "batch"
        ? invalid("it is empty or a batch")
        : gateOne(inner, innerBody);
    if (problem !== null) return { ...problem, message: `command ${i} of the batch: ${problem.message}` };
  }
  return null;
}

function gateOne(command: v1.ICommand, body: Body): v1.IErrorDetail | null {
  const check = ALLOWED[body];
  if (check === undefined)
    return errorDetail(ErrorCode.PERMISSION_DENIED, `${body} is not a call for file servers`, {
      next: "see proto/holdfast/v1/coordinator.proto for what they may send; operators use the holdfast command",
    });
  const fields = command[body as keyof v1.ICommand] as Record<string, unknown>;
  for (const field of Object.keys(fields)) {
    // Only byte-range locks count beyond what a number holds, and they stand deeper.
    if (typeof fields[field] === "bigint") return invalid(`${body}: ${field} is above 2^53-1`);
  }
  const flaw = check(fields);
  if (flaw === null) return null;
  return invalid(`${body}: ${typeof flaw === "string" ? flaw : flaw.error?.message}`);
}

function invalid(message: string): v1.IErrorDetail {
  return errorDetail(ErrorCode.INVALID_ARGUMENT, message);
}

interface Call {
  readonly fence?: v1.IFence | null;
  readonly request?: v1.IRequestId | null;
  readonly handleId?: Bytes;
}

function ofNode({ node }: { readonly node?: Text }): Flaw {
  return labelProblem("node", node);
}

/** One entry that no reader can parse would keep its object from ever working again. */
function jsonProblem(entries: readonly v1.IKeyEntry[]): Flaw {
  for (const { name, value, json } of entries)
    try {
      if (json) JSON.parse(Buffer.from(value ?? []).toString());
    } catch {
      return `the value of entry ${JSON.stringify(name ?? "")} is not JSON`;
    }
  return null;
}

function ofClient(c: v1.IOpenSession | v1.IConnectSession): Flaw {
  return guidProblem("clientGuid", c.clientGuid) ?? ofNode(c) ?? labelProblem("principal", c.principal, true);
}

function fenced({ fence }: Call): Flaw {
  if (!fence) return "fence is missing";
  if (!fitsNumber(fence.sessionId) || !fitsNumber(fence.epoch) || !fitsNumber(fence.nodeIncarnation))
    return "fence holds numbers above 2^53-1";
  return ofNode(fence);
}

function requested(call: Call): Flaw {
  const flaw = fenced(call);
  if (flaw !== null || !call.request) return flaw;
  const { slot, sequence } = call.request;
  // The state knows which kind of session it is.
  if ((slot ?? 0) >= limits.slotsPerPosixSession)
    return `request.slot ${slot} is not below ${limits.slotsPerPosixSession}`;
  return fitsNumber(sequence) ? null : "request.sequence is above 2^53-1";
}

function onHandle(call: Call): Flaw {
  return requested(call) ?? guidProblem("handleId", call.handleId);
}

function keyed({ key }: { readonly key?: Text }): Flaw {
  return keyProblem(key ?? "") ?? (key?.includes("\0") ? "the resume key holds a NUL character" : null);
}

function counted(field: string, items: readonly unknown[] | null | undefined, max: number, min = 1): Flaw {
  const length = items?.length ?? 0;
  if (length >= min && length <= max) return null;
  return `${field} must hold ${min} to ${max} items, but holds ${length}`;
}

function fitsNumber(value: unknown): boolean {
  return value === undefined || value === null || typeof value === "number";
}

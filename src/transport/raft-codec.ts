import { Entry, EntryKind, Message, MessageKind, NO_ENTRIES } from "../raft/index.js";
import { entryMemory } from "../wire/entry-memory.js";
import type { v1 } from "../wire/index.js";
import { limits } from "../wire/limits.js";
import { fromSnapshotMeta, toSnapshotMeta } from "../wire/snapshot-meta.js";

const KIND_MAX = MessageKind.Durable;

/**
 * The wire form of a core message. Shares entries and their data: neither is ever mutated. All have the same fields, so that the encoder
 * meets one shape; it leaves away those that are zero.
 */
export function toWire(message: Message): v1.IRaftMessage {
  return {
    kind: message.kind,
    from: message.from,
    to: message.to,
    term: message.term,
    index: message.index,
    logTerm: message.logTerm,
    commit: message.commit,
    reject: message.reject,
    rejectHint: message.rejectHint,
    readPosition: message.readPosition,
    readRequest: message.readRequest,
    session: message.session,
    forced: message.forced,
    // An Entry has the fields of its wire form under the same names: no copy for each entry and peer.
    entries: message.entries as v1.IRaftEntry[],
    snapshot: message.snapshot === null ? null : toSnapshotMeta(message.snapshot),
  };
}

/**
 * Why a message from the wire cannot be given to the core; null when it can. The peer's bytes are not trusted: an
 * unsafe integer, an unknown kind or a gap in the entries would otherwise trip an assertion of the core, which stops
 * the node.
 */
export function invalidMessage(wire: v1.IRaftMessage, from: number, to: number): string | null {
  if (!isInteger(wire.kind, KIND_MAX)) return `unknown message kind ${wire.kind}`;
  if (isLocal(wire.kind ?? 0)) return `message kind ${wire.kind} never comes from another member`;
  if (wire.from !== from) return `message of member ${wire.from} on the link of member ${from}`;
  if (wire.to !== to) return `message to member ${wire.to} at member ${to}`;
  if (
    !isSafe(wire.term) ||
    !isSafe(wire.logTerm) ||
    !isSafe(wire.index) ||
    !isSafe(wire.commit) ||
    !isSafe(wire.rejectHint) ||
    !isSafe(wire.readPosition) ||
    !isSafe(wire.readRequest) ||
    !isSafe(wire.session)
  )
    return "a number beyond 2^53-1";
  return invalidEntries(wire) ?? invalidSnapshot(wire);
}

/**
 * Kinds that only etcd's test files give to the core. Members pass commands on by frames of their own; taken from a peer, a
 * proposal could put into the log what no member can decode.
 */
function isLocal(kind: number): boolean {
  return kind === MessageKind.Propose || kind === MessageKind.ForgetLeader;
}

function invalidEntries(wire: v1.IRaftMessage): string | null {
  const entries = wire.entries;
  if (!entries || entries.length === 0) return null;
  if (wire.kind !== MessageKind.Append) return `entries in a message of kind ${wire.kind}`;
  let term = wire.logTerm ?? 0;
  for (let i = 0; i < entries.length; i++) {
    const entry = entries[i] as v1.IRaftEntry;
    if (!isInteger(entry.kind, EntryKind.ConfChangeV2)) return `unknown entry kind ${entry.kind}`;
    if (!isSafe(entry.term) || !isSafe(entry.index)) return "a number beyond 2^53-1";
    if (entry.index !== (wire.index ?? 0) + 1 + i) return `entry ${entry.index} out of order`;
    if ((entry.term ?? 0) < term || (entry.term ?? 0) > (wire.term ?? 0))
      return `entry ${entry.index} has term ${entry.term} after ${term} in a message of term ${wire.term}`;
    term = entry.term ?? 0;
  }
  return null;
}

function invalidSnapshot(wire: v1.IRaftMessage): string | null {
  const snapshot = wire.snapshot;
  if (!snapshot) return wire.kind === MessageKind.Snapshot ? "a snapshot message without a snapshot" : null;
  if (!isSafe(snapshot.index) || !isSafe(snapshot.term) || !isSafe(snapshot.confIndex))
    return "a number beyond 2^53-1";
  if (!snapshot.confState?.voters?.length) return "a snapshot without voters";
  return null;
}

/** The core's form of a message that `invalidMessage` let pass. */
export function fromWire(wire: v1.IRaftMessage): Message {
  const message = new Message((wire.kind ?? 0) as MessageKind, wire.from ?? 0, wire.to ?? 0, wire.term ?? 0);
  message.logTerm = wire.logTerm ?? 0;
  message.index = wire.index ?? 0;
  message.commit = wire.commit ?? 0;
  message.reject = wire.reject ?? false;
  message.rejectHint = wire.rejectHint ?? 0;
  message.readPosition = wire.readPosition ?? 0;
  message.readRequest = wire.readRequest ?? 0;
  message.session = wire.session ?? 0;
  message.forced = wire.forced ?? false;
  message.entries = wire.entries?.length ? wire.entries.map(entryFromWire) : NO_ENTRIES;
  message.snapshot = wire.snapshot ? fromSnapshotMeta(wire.snapshot) : null;
  return message;
}

function entryFromWire({ term, index, kind, data }: v1.IRaftEntry): Entry {
  const copy = entryMemory(data?.length ?? 0);
  if (data) copy.set(data);
  return new Entry(term ?? 0, index ?? 0, (kind ?? 0) as EntryKind, copy);
}

/** About the bytes of a message on the wire, for batching and bounds. */
export function messageBytes(wire: v1.IRaftMessage): number {
  let bytes = 48;
  const entries = wire.entries;
  if (entries) for (let i = 0; i < entries.length; i++) bytes += 24 + (entries[i]?.data?.length ?? 0);
  return bytes;
}

function isSafe(value: unknown): boolean {
  return value === undefined || value === null || (Number.isSafeInteger(value) && (value as number) >= 0);
}

function isInteger(value: unknown, max: number): boolean {
  return isSafe(value) && ((value as number | undefined) ?? 0) <= max;
}

/** True for an id that a member can have. */
export function isMemberId(id: unknown): id is number {
  return Number.isInteger(id) && (id as number) >= 1 && (id as number) <= limits.raftIdMax;
}

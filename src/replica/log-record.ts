import type { StateView } from "../state/index.js";
import { varintBytes } from "../raft/log/size.js";
import { entryMemory } from "../wire/entry-memory.js";
import { v1 } from "../wire/index.js";

/** What a log entry holds, decoded. */
export interface DecodedRecord {
  readonly clusterTimeMs: number;
  readonly origin: number;
  /** Drawn again by each process: numbers of an earlier life of the same member never match. */
  readonly originBoot: number;
  readonly proposal: number;
  readonly command: Uint8Array;
}

/**
 * Encodes a `v1.LogRecord` around a command that is already encoded. By hand, because it is done once for every
 * command there is, and the generated code builds a linked list of closures for five fields whose sizes are known.
 */
export function encodeLogRecord(
  clusterTimeMs: number,
  origin: number,
  originBoot: number,
  proposal: number,
  command: Uint8Array,
): Uint8Array {
  const size =
    5 +
    varintBytes(clusterTimeMs) +
    varintBytes(origin) +
    varintBytes(originBoot) +
    varintBytes(proposal) +
    varintBytes(command.length) +
    command.length;
  const bytes = entryMemory(size);
  let at = 0;
  bytes[at++] = 0x08;
  at = writeVarint(bytes, at, clusterTimeMs);
  bytes[at++] = 0x10;
  at = writeVarint(bytes, at, origin);
  bytes[at++] = 0x18;
  at = writeVarint(bytes, at, originBoot);
  bytes[at++] = 0x20;
  at = writeVarint(bytes, at, proposal);
  bytes[at++] = 0x2a;
  at = writeVarint(bytes, at, command.length);
  bytes.set(command, at);
  return bytes;
}

/** The inverse. Throws RangeError for bytes that hold no record. */
export function decodeLogRecord(bytes: Uint8Array): DecodedRecord {
  const record = v1.LogRecord.decode(bytes);
  return {
    clusterTimeMs: record.clusterTimeMs,
    origin: record.origin,
    originBoot: record.originIncarnation,
    proposal: record.proposal,
    command: record.command,
  };
}

function writeVarint(bytes: Uint8Array, start: number, value: number): number {
  let at = start;
  let rest = value;
  while (rest >= 0x80000000) {
    bytes[at++] = (rest % 128) | 128;
    rest = Math.floor(rest / 128);
  }
  while (rest >= 128) {
    bytes[at++] = (rest & 127) | 128;
    rest >>>= 7;
  }
  bytes[at++] = rest;
  return at;
}

/**
 * The field number of an encoded command's body, zero when it has none: tells its kind without decoding it. An
 * unknown or foreign layout gives some other number, never an exception.
 */
export function commandKind(command: Uint8Array): number {
  const first = command[0];
  if (first === undefined) return 0;
  if (first < 128) return first >>> 3;
  return ((first & 127) | ((command[1] ?? 0) << 7)) >>> 3;
}

/**
 * Commands that make the state larger, by field number in `v1.Command`: rejected while the leader's disk is nearly full.
 * Closing, renewing, expiring, taking over and finishing what was begun always go on, and so do operators' transfers and
 * drains, by which they take an ill node out of service.
 */
const GROWTH = new Set([
  8, // DefineShare
  20, // OpenSession
  30, // OpenHandle
  41, // BeginEffect
  44, // SetBlob
  61, // StoreKey
  110, // AcquireLock
]);
const LOCK = 36;
const CLAIM_KEY = 60;
const UPDATE_KEY = 70;
const BATCH = 100;

/**
 * True for an encoded command that needs more space than it frees. Locking and unlocking are one kind of command; and a
 * batch grows when one of its commands does: resuming a session with its handles, and the expiries of a moment, are
 * batches too, and have to work on a full disk. Those are decoded, which costs nothing where it matters: only a node
 * whose disk is nearly full asks.
 */
export function growsState(command: Uint8Array, state?: Pick<StateView, "key">): boolean {
  const kind = commandKind(command);
  if (![LOCK, CLAIM_KEY, UPDATE_KEY, BATCH].includes(kind)) return GROWTH.has(kind);
  try {
    const { lock, claimKey, updateKey, batch } = v1.Command.decode(command);
    // An heir claims a key before it serves it, and an owner renews one by a claim.
    if (claimKey) return state?.key(claimKey.key ?? "") === undefined;
    if (updateKey) return (updateKey.puts ?? []).length > 0;
    if (batch)
      return (batch.commands ?? []).some((each) => growsState(v1.Command.encode(each).finish(), state));
    return (lock?.elements ?? []).some((element) => !element.unlock);
  } catch {
    // Not a command that can be read: refusing it later is the state machine's part.
    return true;
  }
}

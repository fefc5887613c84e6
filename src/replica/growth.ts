/** How much a command may add to the state, judged before it enters the log. */
import { RECORD_BYTES, type StateView } from "../state/index.js";
import { type Command, decodeCommand, type Decoded } from "../wire/decoded.js";
import { v1 } from "../wire/index.js";
import { entryBytes } from "../wire/key-entries.js";
import { commandKind, growsState } from "./log-record.js";

export interface Growth {
  readonly bytes: number;
  /** `outcome`: the response of an effect that is done. */
  readonly of: "keys" | "outcome" | "other";
}

/** By field number: BeginEffect, ClaimKey, StoreKey, UpdateKey, Batch, AcquireLock, ReleaseLock and EndLockProcess. Their fields decide. */
const DECODED = new Set([41, 60, 61, 70, 100, 110, 111, 116]);
const DEFINE_SHARE = 8;
const NONE: Growth = { bytes: 0, of: "other" };

export function growthOf(encoded: Uint8Array, state: StateView): Growth {
  if (!DECODED.has(commandKind(encoded))) return bySize(encoded);
  let command: Command;
  try {
    command = decodeCommand(encoded);
  } catch {
    // The state rejects it.
    return NONE;
  }
  const commands = command.batch?.commands ?? [command];
  const parts = commands.map((each) => byFields(each, state)).filter(({ bytes }) => bytes > 0);
  const bytes = parts.reduce((sum, part) => sum + part.bytes, 0);
  if (!parts.some(({ of }) => of === "keys")) return { bytes, of: "other" };
  const [first, second] = commands;
  return { bytes, of: commands.length === 2 && first?.storeKey && second?.finishEffect ? "outcome" : "keys" };
}

/** An open adds a handle, and may add a lease. An operator's commands always go on. */
function bySize(encoded: Uint8Array): Growth {
  if (commandKind(encoded) === DEFINE_SHARE || !growsState(encoded)) return NONE;
  return { bytes: encoded.length + 2 * RECORD_BYTES, of: "other" };
}

/** A key or a holder that exists adds nothing, so failovers go on. Our own effects end within moments. */
function byFields(command: Command, state: StateView): Growth {
  const { claimKey, storeKey, beginEffect, batch } = command;
  const ofKeys = (bytes: number): Growth => ({ bytes, of: "keys" });
  const holder = command.acquireLock?.claim ?? command.releaseLock;
  const ofLock: Growth = {
    bytes: 2 * RECORD_BYTES + (command.acquireLock?.claim?.value.length ?? 0),
    of: "other",
  };
  if (holder) return state.lockClaim(holder.id) ? NONE : ofLock;
  if (command.endLockProcess) return state.hasLockClaimsOf(command.endLockProcess.processId) ? NONE : ofLock;
  if (storeKey) return ofKeys(storeKey.state.length - (state.key(storeKey.key)?.state?.length ?? 0));
  if (command.updateKey) return ofKeys(growthOfUpdate(command.updateKey, state));
  if (beginEffect && !beginEffect.effect?.key) return NONE;
  if (batch || (claimKey && state.key(claimKey.key))) return NONE;
  const encoded = v1.Command.encode(command).finish();
  return claimKey || beginEffect ? ofKeys(encoded.length + 2 * RECORD_BYTES) : bySize(encoded);
}

/** An update that frees as much as it adds goes on at a full budget, so a program can trim its entries. */
function growthOfUpdate({ key, clear, deletes, puts }: Decoded<v1.IUpdateKey>, state: StateView): number {
  const inMemory = (bytes: number) => bytes && bytes + RECORD_BYTES;
  let growth = 0;
  for (const { name, value } of puts) growth += inMemory(entryBytes(name, value.length));
  if (clear)
    return growth - (state.key(key)?.entryBytes ?? 0) - (state.key(key)?.entryCount ?? 0) * RECORD_BYTES;
  for (const name of new Set([...deletes, ...puts.map((entry) => entry.name)]))
    growth -= inMemory(state.entryBytes(key, name));
  return growth;
}

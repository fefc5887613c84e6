/** The commands on a resume key's entries and its alarm. */
import type { Decoded } from "../../wire/decoded.js";
import { ErrorCode } from "../../wire/errors.js";
import type { v1 } from "../../wire/index.js";
import { entryBytes, entryExcess, updateExcess } from "../../wire/key-entries.js";
import { dropEntries, dropEntry, putEntry } from "../steps/key-entries.js";
import { restartTtl } from "../steps/key-expiry.js";
import { inOrder, keyFence } from "../steps/key-fence.js";
import type { KeyRow } from "../tables/resume-keys.js";
import { fail, type Tx } from "../tx.js";

type Update = Decoded<v1.IUpdateKey>;

export function updateKey(tx: Tx, command: Update): v1.ICommandResult {
  if (!tx.has("keyEntries"))
    return fail(ErrorCode.UNSUPPORTED_VERSION, "entries and alarms need cluster version 15", {
      next: "upgrade every node of the cluster",
    });
  const found = keyFence(tx, command.key, command.node, command.nodeIncarnation, command.epoch);
  return "error" in found ? found : inOrder(tx, found.row, command, update, updated);
}

function update(tx: Tx, key: KeyRow, command: Update): v1.ICommandResult {
  const excess = excessOf(key, command);
  if (excess !== null) return fail(ErrorCode.LIMIT_EXCEEDED, excess);
  if (command.clear) dropEntries(tx, key);
  for (const name of command.deletes) dropEntry(tx, key.entries?.get(name));
  for (const entry of command.puts) putEntry(tx, key, entry);
  if (command.setsAlarm) key.alarmMs = command.alarmMs;
  if (key.provisional || (key.ttlMs === 0 && key.state.length === 0)) {
    key.provisional = command.idleMs !== 0;
    key.ttlMs = command.idleMs;
    key.expiresMs = 0;
  }
  key.version++;
  key.changedRevision = tx.revision;
  tx.store.touch(key);
  restartTtl(tx, key);
  return updated(tx, key);
}

function updated(_tx: Tx, { key, owner, epoch, version, ttlMs, provisional }: KeyRow): v1.ICommandResult {
  return { key: { key, owner, epoch, version, ttlMs, provisional } };
}

function excessOf(key: KeyRow, { clear, deletes, puts }: Update): string | null {
  const after = new Map<string, number>();
  let changedBytes = 0;
  for (const name of deletes) {
    after.set(name, 0);
    changedBytes += entryBytes(name, 0);
  }
  for (const { name, value } of puts) {
    const excess = entryExcess(name, value.length);
    if (excess !== null) return excess;
    const bytes = entryBytes(name, value.length);
    after.set(name, bytes);
    changedBytes += bytes;
  }
  let keyBytes = clear ? 0 : key.entryBytes;
  for (const [name, bytes] of after) keyBytes += bytes - (clear ? 0 : (key.entries?.get(name)?.bytes ?? 0));
  return updateExcess(key.key, changedBytes, keyBytes);
}

/** The command names the entry's time, so a put that was committed first wins. The key's version and its time to live stay. */
export function expireEntry(tx: Tx, command: Decoded<v1.IExpireEntry>): v1.ICommandResult {
  const row = tx.store.keys.byName.get(command.key)?.entries?.get(command.name);
  if (!row?.expiresMs || row.expiresMs !== command.expiresMs || tx.nowMs < row.expiresMs)
    return fail(
      ErrorCode.NO_CHANGE,
      `an entry of resume key "${command.key}" has changed, or is not due yet`,
    );
  dropEntry(tx, row);
  tx.store.touch(row.of);
  return {};
}

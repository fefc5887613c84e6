/** An operator's removal of a resume key, which a living owner has to let go of first. */
import { KEPT } from "../../wire/key-entries.js";
import { limits } from "../../wire/limits.js";
import { EventKind } from "../events.js";
import type { KeyRow } from "../tables/resume-keys.js";
import type { Tx } from "../tx.js";
import { keyEvent, removeKey } from "./key-rows.js";

export function byWhom({ requestedBy }: { readonly requestedBy?: string | null }): string {
  return requestedBy ? ` by ${requestedBy}` : "";
}

/** Whether the key is as an operator has seen it, and no request is half done under it. A kept task never stops changing. */
export function isRemovable(tx: Tx, key: KeyRow, version: number | null | undefined): boolean {
  return (key.version === version || key.alarmMs === KEPT) && tx.store.effects.ofKey(key.key).length === 0;
}

/** The request lapses unless it is repeated, so that no hand-over deletes the key long after the operator has given up. */
export function askForRemoval(tx: Tx, key: KeyRow, requestedBy: string): void {
  key.removal = { version: key.version, untilMs: tx.nowMs + limits.keyRemovalMs, requestedBy };
  tx.store.touch(key);
  const text = `key ${key.key} is recalled for its removal${byWhom(key.removal)}`;
  tx.emit(EventKind.keyRecalled, key.owner, text, keyEvent(tx, key));
}

/** The owner has let go. Deletes the key if an operator waits for that, and returns whether it has. */
export function removeIfAsked(tx: Tx, key: KeyRow): boolean {
  const { removal } = key;
  if (removal === null) return false;
  key.removal = null;
  tx.store.touch(key);
  if (tx.nowMs > (removal.untilMs ?? 0) || !isRemovable(tx, key, removal.version)) return false;
  removeKey(tx, key, EventKind.keyRemoved, `key ${key.key} is removed${byWhom(removal)}`);
  return true;
}

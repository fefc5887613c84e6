/** The two ways in which a resume key leaves its owner. */
import type { v1 } from "../../wire/index.js";
import { EventKind } from "../events.js";
import { EMPTY } from "../ids.js";
import { mustPassOn } from "../rules/passing.js";
import type { Store } from "../store.js";
import type { NodeRow } from "../tables/records.js";
import type { KeyRow } from "../tables/resume-keys.js";
import type { Tx } from "../tx.js";
import { dropEffect, tellOwner } from "./effect-rows.js";
import { dropEntries } from "./key-entries.js";
import { nextKeyEpoch, retireKeyEpoch } from "./tokens.js";

/** The incarnation that owns the key has ended. */
export function isOrphaned({ nodes }: Store, key: KeyRow): boolean {
  const owner = nodes.get(key.owner);
  return !owner?.up || owner.r.incarnation !== key.ownerIncarnation;
}

/** From now on, a claim of this server under this number or an earlier one takes no key. */
export function noteSequence(tx: Tx, node: NodeRow, sequence: number): void {
  if (sequence <= node.r.keySequence || !tx.has("orderedKeys")) return;
  node.r.keySequence = sequence;
  tx.store.touch(node);
}

function leaveOwner(tx: Tx, key: KeyRow): void {
  const owner = tx.store.nodes.get(key.owner);
  if (owner?.r.incarnation === key.ownerIncarnation) noteSequence(tx, owner, key.sequence);
}

/** Gives a key to a node that is up, under a new epoch and with its unfinished effects. */
export function moveKey(tx: Tx, key: KeyRow, to: NodeRow): void {
  mustPassOn(tx, isOrphaned(tx.store, key));
  const { name, incarnation, keySequence } = to.r;
  const from = key.owner;
  const isOrdered = tx.has("orderedKeys");
  const told = isOrdered ? (isOrphaned(tx.store, key) ? [name] : [name, from]) : [from];
  leaveOwner(tx, key);
  tx.store.keys.setOwner(key, name, incarnation);
  key.epoch = nextKeyEpoch(tx, key.epoch);
  key.deadlineMs = 0;
  key.changedRevision = tx.revision;
  key.ownedRevision = isOrdered ? tx.revision : 0;
  key.sequence = keySequence;
  key.rejected = false;
  key.recalledBy = "";
  key.removal = null;
  key.placed &&= name === from;
  tx.store.touch(key);
  for (const effect of tx.store.effects.ofKey(key.key)) {
    tx.store.effects.setOwner(effect, name, incarnation);
    effect.r.handedOver++;
    tx.store.touch(effect);
    tellOwner(tx, effect);
  }
  const text = `key ${key.key} moved from ${from} to ${name}`;
  for (const node of told) tx.emit(EventKind.keyMoved, node, text, { key: key.toRecord() });
}

/** Deletes a key with its state, its entries and its unfinished effects. */
export function removeKey(tx: Tx, key: KeyRow, kind: EventKind, text: string): void {
  mustPassOn(tx, isOrphaned(tx.store, key));
  for (const effect of tx.store.effects.ofKey(key.key)) dropEffect(tx, effect);
  dropEntries(tx, key);
  leaveOwner(tx, key);
  retireKeyEpoch(tx, key.epoch);
  tx.store.keys.remove(key);
  tx.store.drop(key);
  // The queue of deadlines may keep the row for a while.
  key.state = EMPTY;
  tx.emit(kind, "", text, keyEvent(tx, key));
}

/** The part of an event that says which key it is about, without the state. */
export function keyEvent(tx: Tx, { key, owner, ownerIncarnation, epoch }: KeyRow): Partial<v1.IEvent> {
  return tx.has("orderedKeys") ? { key: { key, owner, ownerIncarnation, epoch } } : {};
}

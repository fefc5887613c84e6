import { v1 } from "../../wire/index.js";
import { EventKind } from "../events.js";
import { EffectRow, effectRecord } from "../tables/records.js";
import type { Tx } from "../tx.js";
import { restartTtl } from "./key-expiry.js";

/** Announces an effect. */
export function addEffect(tx: Tx, record: v1.IEffectRecord): EffectRow {
  const row = new EffectRow(effectRecord(record));
  row.r.id = tx.store.nextEffectId();
  row.r.begunRevision = tx.revision;
  const session = tx.store.sessions.byId.get(row.r.sessionId);
  if (session !== undefined && tx.has("replaysByName")) row.r.clientGuid = session.r.clientGuid;
  tx.store.effects.add(row);
  tx.store.touch(row);
  if (row.r.key !== "") restartTtl(tx, tx.store.keys.byName.get(row.r.key));
  return row;
}

/** Its outcome is known, or not needed any more. */
export function dropEffect(tx: Tx, effect: EffectRow): void {
  tx.store.effects.remove(effect);
  tx.store.drop(effect);
  if (effect.r.key !== "") restartTtl(tx, tx.store.keys.byName.get(effect.r.key));
  tx.wake(effect.r.share, effect.r.path, effect.r.fileId);
  if (effect.r.targetPath !== "") tx.wake(effect.r.share, effect.r.targetPath, effect.r.targetFileId);
}

/** An effect that no call waits for: its owner has to be told to perform it. */
export function tellOwner(tx: Tx, effect: EffectRow): void {
  const r = effect.r;
  tx.emit(
    EventKind.effectNeeded,
    r.owner,
    `effect ${r.id}: ${v1.EffectKind[r.kind] ?? r.kind} ${r.share}:${r.path}`,
    { sessionId: r.sessionId, handleId: r.handleId, effect: { ...r } },
  );
}

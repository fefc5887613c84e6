import type { KeyRow } from "../tables/resume-keys.js";
import type { Tx } from "../tx.js";

/** Starts a key's time to live again. It does not run while an effect is unfinished or an alarm is set, because those would go with the key. */
export function restartTtl(tx: Tx, key: KeyRow | undefined): void {
  if (!key?.ttlMs) return;
  key.expiresMs = key.alarmMs !== 0 || tx.store.effects.ofKey(key.key).length > 0 ? 0 : tx.nowMs + key.ttlMs;
  if (key.expiresMs !== 0) tx.store.deadlines.schedule(key, key.expiresMs);
  tx.store.touch(key);
}

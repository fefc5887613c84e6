/** Makes and removes the key of a kept task. In between, its alarm keeps it running. */
import { sleep } from "../../../runtime/wait.js";
import { ErrorCode } from "../../../wire/errors.js";
import { KEPT } from "../../../wire/key-entries.js";
import { hasCode, isFenced, type OwnedKey } from "../key-commands.js";
import { ownedOf } from "../key-ownership.js";
import type { ServerParts } from "../key-server.js";
import type { ObjectKind } from "./object-stay.js";
import type { ObjectTable } from "./object-table.js";

const AGAIN_MS = 50;

export interface TaskServer {
  readonly parts: ServerParts;
  readonly table: ObjectTable;
  release(key: OwnedKey, atMs: number): Promise<void>;
}

/** Returns the key if this server had it already. Throws if it is not known yet whether the key is kept. */
export async function makeKept(server: TaskServer, key: string, kind: ObjectKind): Promise<OwnedKey | null> {
  const { commands } = server.parts;
  const [record] = (await commands.read(key, server.parts.deadline())).keys ?? [];
  if (record?.alarmMs === KEPT) return commands.isMine(record) ? ownedOf(record) : null;
  await server.table.use(key, kind, (_object, { storage }) => storage.setAlarm(KEPT));
  return null;
}

/** Only its owner deletes a key. So this recalls it first, and its work has ended when it goes. */
export async function removeKept(server: TaskServer, key: string, atMs: number): Promise<void> {
  const { commands, runtime } = server.parts;
  for (;;) {
    const [record] = (await commands.read(key, atMs)).keys ?? [];
    if (record === undefined) return;
    try {
      const claim = { key, expectEpoch: record.epoch ?? 0, despiteDrain: true };
      const owned = ownedOf(commands.isMine(record) ? record : await commands.claim(claim, atMs));
      await server.table.closeObject(key);
      return await server.release(owned, atMs);
    } catch (error) {
      const hasMoved = isFenced(error) && !hasCode(error, ErrorCode.LEASE_LOST);
      if (!hasMoved || runtime.clock.monotonicMs() >= atMs) throw error;
    }
    await sleep(runtime.scheduler, AGAIN_MS);
  }
}

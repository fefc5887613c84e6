import type { Decoded } from "../wire/decoded.js";
import { v1 } from "../wire/index.js";
import { keyEndMs } from "../wire/key-end.js";

export type KeyRow = ReturnType<typeof keyRow>;

/** A resume key as `holdfast keys` and the console show it, without its state. */
export function keyRow(
  key: Decoded<v1.IResumeKeyRecord>,
  page: Pick<Decoded<v1.IListKeysReply>, "owners" | "clusterTimeMs">,
) {
  const owner = page.owners.find(({ name }) => name === key.owner);
  const isOwned = owner?.status === v1.NodeStatus.NODE_UP && owner.incarnation === key.ownerIncarnation;
  const endMs = keyEndMs(key);
  return {
    key: key.key,
    owner: key.owner,
    ownerIncarnation: key.ownerIncarnation,
    group: owner?.labels?.["group"] ?? "",
    address: owner?.grpcAddress ?? "",
    epoch: key.epoch,
    version: key.version,
    state: isOwned ? "owned" : "orphaned",
    expiresInMs: endMs === Infinity ? null : Math.max(0, endMs - page.clusterTimeMs),
    changedRevision: key.changedRevision,
    bytes: key.stateBytes + key.entryBytes,
    entryCount: key.entryCount,
    alarmMs: key.alarmMs || null,
  };
}

import type { v1 } from "../../wire/index.js";

/** What tells a resume key's place. */
export interface KeyHead {
  readonly key: string;
  readonly owner: string;
  readonly ownerIncarnation: number;
  readonly ownedRevision: number;
  readonly placed: boolean;
  readonly oneRequest: boolean;
}

/** Whether an item of an operation moves resume keys, and not a session. */
export function movesKeys(item: v1.IOperationItem): boolean {
  return !item.sessionId && Boolean(item.keys);
}

/** Whether the item has yet to move this key. Keys that the server got after the beginning stay, or it might never end. */
export function isInItem(key: KeyHead, item: v1.IOperationItem): boolean {
  const isNamed = !item.key || item.key === key.key;
  return isNamed && key.owner === item.from && key.ownedRevision < (item.keysRevision ?? 0);
}

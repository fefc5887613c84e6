import { isInItem, isPeerOf, type KeyHead, type NodeRecord, type StateView } from "../state/index.js";
import { v1 } from "../wire/index.js";
import { limits } from "../wire/limits.js";
import { FORCED_DRAIN_MS, FORCED_RELEASE_MS } from "./transfer-plan.js";

/** An owner may have missed the event, so it is asked again after this time. */
const RECALL_AGAIN_MS = 1_000;

/** `command`: what to propose now; null: wait. */
export type KeyVerdict =
  | { readonly kind: "done" }
  | { readonly kind: "failed"; readonly why: string }
  | { readonly kind: "open"; readonly command: v1.ICommand | null };

const failed = (why: string): KeyVerdict => ({ kind: "failed", why });
const open = (command: v1.ICommand | null): KeyVerdict => ({ kind: "open", command });
const isUp = (node: NodeRecord | undefined) => node?.status === v1.NodeStatus.NODE_UP;

/**
 * How far this leader has come with an operation on resume keys. It recalls them a slice at a time, and the owner's HandOverKey
 * is what moves each. Only the keys of an incarnation that has ended move without that. A forced transfer brings the end about.
 */
export class KeyRecall {
  /** When each key of the present slice was recalled. */
  private recalledMs = new Map<string, number>();
  private progress: { keysMoved: number; atMs: number };

  constructor(
    private readonly beganMs: number,
    /** How long the owner may release nothing before the operation fails. */
    private readonly timeoutMs: number,
  ) {
    this.progress = { keysMoved: 0, atMs: beganMs };
  }

  next(state: StateView, item: v1.IOperationItem, isForced: boolean, nowMs: number): KeyVerdict {
    const keys = nextKeys(state, item);
    const owner = state.node(item.from ?? "");
    if (keys.length === 0 || owner === undefined)
      return item.keysMoved ? { kind: "done" } : overtaken(state, item);
    if (!hasTarget(state, owner, item.to))
      return failed(item.to ? `${item.to} is not up` : `no peer of ${owner.name} is up`);
    const orphans = keys.filter((key) => !isUp(owner) || key.ownerIncarnation !== owner.incarnation);
    if (orphans.length > 0)
      return open({ moveKeys: { node: owner.name, keys: orphans.map(({ key }) => key) } });
    if (owner.revokedFor) return open(null);
    const keysMoved = item.keysMoved ?? 0;
    if (keysMoved !== this.progress.keysMoved) this.progress = { keysMoved, atMs: nowMs };
    const idleMs = nowMs - this.progress.atMs;
    const isLate = idleMs >= FORCED_RELEASE_MS || nowMs - this.beganMs >= FORCED_DRAIN_MS;
    if (isForced && (isLate || !owner.handsOverKeys)) {
      const cause = "it did not release a resume key for a forced transfer";
      return open({ revokeNodeLease: { node: owner.name, incarnation: owner.incarnation, cause } });
    }
    if (idleMs >= this.timeoutMs)
      return failed(`${owner.name} holds its lease and does not release a key; --force revokes the lease`);
    return open(this.recall(keys, nowMs));
  }

  private recall(slice: readonly KeyHead[], nowMs: number): v1.ICommand | null {
    const before = this.recalledMs;
    this.recalledMs = new Map();
    const keys: string[] = [];
    for (const { key } of slice) {
      const atMs = before.get(key) ?? -Infinity;
      const isDue = nowMs - atMs >= RECALL_AGAIN_MS;
      this.recalledMs.set(key, isDue ? nowMs : atMs);
      if (isDue) keys.push(key);
    }
    return keys.length === 0 ? null : { recallKeys: { keys } };
  }
}

function nextKeys(state: StateView, item: v1.IOperationItem): KeyHead[] {
  const one = item.key ? state.key(item.key) : undefined;
  const keys: KeyHead[] = [];
  for (const key of item.key ? (one ? [one as KeyHead] : []) : state.keyHeads(item.from ?? ""))
    if (isInItem(key, item) && keys.push(key) === limits.keysPerEntryMax) break;
  return keys;
}

function hasTarget(state: StateView, owner: NodeRecord, to: string | null | undefined): boolean {
  return [...state.nodes()].some(
    (node) => isUp(node) && isPeerOf(node, owner) && (to ? node.name === to : !node.cordoned),
  );
}

/** Nothing is left to move, and the operation has moved nothing. */
function overtaken(state: StateView, { key, from, to }: v1.IOperationItem): KeyVerdict {
  if (!key) return failed(`the keys of ${from} were released or claimed meanwhile`);
  const owner = state.key(key)?.owner;
  // A client that came to the target first has made it claim the key.
  if (owner === to) return { kind: "done" };
  return failed(owner ? `the key has moved to ${owner} meanwhile` : "the key was released meanwhile");
}

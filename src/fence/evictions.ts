import type { Fence, Unfence } from "../coordinator/index.js";
import type { StateView } from "../state/index.js";
import { v1 } from "../wire/index.js";
import type { StorageFence } from "./storage-fence.js";
import { type Condition, condition, ofNode } from "../wire/conditions.js";
import { evictionReason, isEviction } from "../wire/stored-texts.js";

/** The label in which a node registers its mounts of a share, separated by blanks. */
export function labelOf({ kind }: Pick<StorageFence, "kind">, share: string): string {
  return `fence.${kind}.${share}`;
}

/** The mounts that a node has registered. That of a share which it has suspended counts too: it can still write. */
export function mountsOf(storage: Pick<StorageFence, "kind">, record: v1.INodeRecord | undefined): string[] {
  const labels = Object.entries(record?.labels ?? {}).filter(([key]) => key.startsWith(labelOf(storage, "")));
  return [...new Set(labels.flatMap(([, mounts]) => mounts.split(" ")))].filter((mount) => mount !== "");
}

/** The failovers in which a node's mounts were evicted, the latest first. */
export function evictionsOf(state: StateView, node: string): v1.IFailoverRecord[] {
  const evictions = [...state.failovers()].filter((record) => record.from === node && isEviction(record));
  return evictions.sort((a, b) => b.id - a.id);
}

/** Whether an eviction is the latest thing that has happened to a node. */
export function wasEvicted(state: StateView, node: string): boolean {
  const [latest] = evictionsOf(state, node);
  return latest !== undefined && latest.revision === state.node(node)?.changedRevision;
}

/** The leader's side of a built-in fence: it evicts what a node has registered, and nothing else. */
export class Evictions {
  /** By node: the incarnation that was let in again. */
  private readonly readmitted = new Map<string, number>();

  constructor(
    private readonly storage: StorageFence,
    private readonly state: () => StateView,
  ) {}

  readonly fence: Fence = async (node) => {
    const record = this.state().node(node);
    const unknown = record?.shares.find((share) => !record.labels?.[labelOf(this.storage, share)]);
    const identities = this.identities(node);
    // A foreign file server keeps its own files, so its keys would wait for ever for an eviction.
    if (record?.foreign && identities.length === 0) return `${node} has no mount of the shares: not fenced`;
    if (unknown !== undefined || identities.length === 0)
      throw new Error(
        `${node} has not registered its mount${unknown === undefined ? "" : ` of share ${unknown}`}; ` +
          `start its node again, and see holdfast check host there`,
      );
    for (const { name } of this.state().nodes())
      if (name !== node && this.identities(name).some((identity) => identities.includes(identity)))
        throw new Error(
          `the storage cannot distinguish ${node} from ${name}; each node needs a mount and an address of its own`,
        );
    return evictionReason(await this.storage.evict(identities));
  };

  readonly began = (node: string): void => this.storage.evictionBegan?.(this.identities(node));

  get unfence(): Unfence | undefined {
    const { readmit } = this.storage;
    if (readmit === undefined) return undefined;
    return async (node, incarnation) => {
      await readmit(this.identities(node));
      this.readmitted.set(node, incarnation);
    };
  }

  /** The hosts that cannot mount. */
  conditions(): Condition[] {
    if (this.storage.readmit === undefined) return [];
    return [...this.state().nodes()]
      .filter(({ name, status, incarnation }) => {
        if (status !== v1.NodeStatus.NODE_DOWN || this.readmitted.get(name) === incarnation) return false;
        return wasEvicted(this.state(), name);
      })
      .map(({ name }) =>
        condition(
          "HOST_REJECTED",
          `${this.identities(name).join(", ")} is in auth.reject until the node of ${name} runs again, ` +
            `which needs no mount; on ${name}: systemctl start holdfast`,
          ofNode(name),
        ),
      );
  }

  private identities(node: string): string[] {
    return mountsOf(this.storage, this.state().node(node));
  }
}

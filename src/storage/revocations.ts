import type { CommitQueue } from "./commit-queue.js";
import { noteOp } from "./ops.js";

/** An incarnation of a file node whose lease this member has revoked. */
export interface StoredRevocation {
  readonly node: string;
  readonly incarnation: number;
  /** The last entry that this member had applied then. */
  readonly revision: number;
}

/**
 * The latest revocation of each file node's lease. Like a Raft vote, it has to be durable before a leader counts it: a
 * member that forgot it at a restart would be part of the majority that grants the lease and of the one that ends it.
 */
export class Revocations {
  readonly #queue: CommitQueue;
  readonly #byNode: Map<string, StoredRevocation>;
  readonly #unsynced = new Set<StoredRevocation>();

  constructor(queue: CommitQueue, stored: readonly StoredRevocation[]) {
    this.#queue = queue;
    this.#byNode = new Map(stored.map((revocation) => [revocation.node, revocation]));
  }

  /** A revocation from before the node's present lease epoch is void. */
  isDurable(node: string, incarnation: number, leaseEpoch = 0): boolean {
    const revocation = this.#byNode.get(node);
    return (
      revocation?.incarnation === incarnation &&
      revocation.revision >= leaseEpoch &&
      !this.#unsynced.has(revocation)
    );
  }

  /** `onDurable` is not called for an outdated revocation, nor if the write fails, which stops the node. */
  add(revocation: StoredRevocation, onDurable: () => void): void {
    // After a restart the state may be behind, and show an incarnation that has a successor by now.
    if (revocation.revision < (this.#byNode.get(revocation.node)?.revision ?? 0)) return;
    this.#byNode.set(revocation.node, revocation);
    this.#unsynced.add(revocation);
    this.#write(() => {
      this.#unsynced.delete(revocation);
      onDurable();
    });
  }

  /**
   * A new node may take the name of a removed one, and counts its incarnations from one again. Below cluster version 12
   * no lease epoch tells the two apart.
   */
  registered(node: string, incarnation: number, revision: number): void {
    const revocation = this.#byNode.get(node);
    if (revocation?.incarnation !== incarnation || revocation.revision >= revision) return;
    this.#byNode.delete(node);
    this.#write();
  }

  #write(onDurable?: () => void): void {
    this.#queue.submit([noteOp("revocations", [...this.#byNode.values()])], true, (error) => {
      if (error === null) onDurable?.();
    });
  }
}

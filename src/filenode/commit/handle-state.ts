import type { VfsStat } from "../../vfs/api.js";
import type { v1 } from "../../wire/index.js";

/** A directory that is delegated to a session here (deferred-commits.md C9). */
export interface Delegation {
  readonly id: number;
  /** Share and path. */
  readonly key: string;
  nextNumber: number;
  /** False from the moment that the node begins to return it. */
  isHeld: boolean;
  /** The node has found that it can fsync the directory. */
  isSyncable: boolean;
}

/** How a handle came about that the log has not granted. */
export interface DelegatedOpen {
  readonly under: Delegation;
  /** Records the handle. Until it is sent, it follows what happens to that. */
  readonly command: { readonly useDelegation: v1.IUseDelegation };
  /** For a repeat of the call. */
  readonly result: v1.IOpenResult;
  /** An effect of the handle has gone through the log, so its later ones do too. */
  hasEffects: boolean;
  /** As the client was told; null: attributes or times may have been set since. */
  stat: VfsStat | null;
}

/** How a handle came back whose reclaim the log has not granted (deferred-commits.md C14). */
export interface DelegatedReclaim {
  /** For a repeat of the call. */
  readonly request: v1.IRequestId | null;
  readonly result: v1.IOpenResult;
  isCommitted: boolean;
}

/** What the commit policy knows of a handle. Other directories call the methods; a house rule keeps them from the fields. */
export class CommitState {
  /** Its client takes a response before the outcome is committed (deferred-commits.md C7). */
  respondsEarly = false;
  /** This node may defer its commands (deferred-commits.md C8). It never becomes true again. */
  sole = false;
  /** Requests that may still change it in the state: those in flight, and those that failed. */
  inDoubt = 0;
  /** A delete pending was set through it at some time. */
  mayDelete = false;
  /** Set if it was opened under a delegation. */
  delegated: DelegatedOpen | null = null;
  /** Set if it was reclaimed under a delegation. */
  reclaimed: DelegatedReclaim | null = null;
  /** The id of the effect that created its file; zero: none, or not at this node. */
  createdBy = 0;

  granted({ sole }: v1.IHandleRecord): void {
    this.sole = sole ?? false;
  }

  /** Its open is about to respond. */
  opened({ early }: v1.IOpenHandle, effect: v1.IEffectRecord | null | undefined): void {
    this.respondsEarly = early ?? false;
    this.createdBy = effect?.id ?? 0;
  }

  /** Nothing is deferred for the handle from now on. */
  endSole(): void {
    this.sole = false;
  }

  deletePendingSet(): void {
    this.mayDelete = true;
  }

  /** An intent of the handle is about to go through the log. */
  effectLogged(): void {
    if (this.delegated === null) return;
    this.delegated.stat = null;
    this.delegated.hasEffects = true;
  }

  /** It may send a command. After a failure that may still be applied, so the count stays. */
  requestBegun(): void {
    this.inDoubt += 1;
  }

  requestSucceeded(): void {
    this.inDoubt -= 1;
  }
}

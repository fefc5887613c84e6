/** Beyond this the older half is forgotten. */
const KEPT_MAX = 2048;

/**
 * The changes of the last revisions that this member has applied. It knows from which revision on it has them all, so a caller never
 * takes a forgotten change for none. This is no part of the replicated state, and no command reads it.
 */
export class RecentChanges<Change extends { readonly revision: number }> {
  private readonly changes: Change[] = [];
  /** All later revisions are known. */
  private knownAfter = Number.POSITIVE_INFINITY;

  /** Call it for each revision, before its changes are added. */
  begin(revision: number): void {
    this.knownAfter = Math.min(this.knownAfter, revision - 1);
  }

  add(change: Change): void {
    if (this.changes.push(change) <= KEPT_MAX) return;
    const forgotten = this.changes.splice(0, this.changes.length - KEPT_MAX / 2);
    this.forgetThrough(forgotten.at(-1)?.revision ?? 0);
  }

  /** Anything may have changed up to this revision. */
  forgetThrough(revision: number): void {
    this.knownAfter = Math.max(this.knownAfter, revision);
  }

  /** The changes after a revision, or null if not all of them are known. */
  after(revision: number): Change[] | null {
    if (revision < this.knownAfter) return null;
    return this.changes.slice(this.changes.findLastIndex((change) => change.revision <= revision) + 1);
  }
}

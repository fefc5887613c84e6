/** How often a file that says who may do what is looked at. */
export const LOOK_EVERY_MS = 1_000;

/**
 * Tells when a changed file has come to rest. One that `cp` or an editor writes in place is empty or cut for a moment, and taken
 * at its word it would end everybody's sessions, or open a share to all.
 */
export class Settling {
  private seen = "";

  /** True if the look before saw the same mark. */
  isAtRest(mark: string): boolean {
    const same = mark === this.seen;
    this.seen = mark;
    return same;
  }
}

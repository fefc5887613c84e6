/** How often files with users, permissions or keys are polled. */
export const POLL_INTERVAL_MS = 1_000;

/**
 * Debounces a changed file. One that `cp` or an editor writes in place is empty or truncated for a moment, and applying that
 * would end all sessions, or open a share to all users.
 */
export class Settling {
  private seen = "";

  /** True if the previous poll saw the same version. */
  isAtRest(version: string): boolean {
    const same = version === this.seen;
    this.seen = version;
    return same;
  }
}

import { Signal } from "../../runtime/signal.js";
import type { v1 } from "../../wire/index.js";

/**
 * Clients that wait until a session is disconnected, has moved or has ended. In a failover thousands do, and one that is woken
 * queries the state or proposes an entry. So an event wakes only those of its own session.
 */
export class SessionWaits {
  private readonly bySession = new Map<number, { readonly changed: Signal; users: number }>();

  /** `changed` fires for the session's events while `use` runs. */
  async watch<T>(sessionId: number, use: (changed: Signal) => Promise<T>): Promise<T> {
    const watched = this.bySession.get(sessionId) ?? { changed: new Signal(), users: 0 };
    this.bySession.set(sessionId, watched);
    watched.users += 1;
    try {
      return await use(watched.changed);
    } finally {
      watched.users -= 1;
      if (watched.users === 0) this.bySession.delete(sessionId);
    }
  }

  /** A session is replaced together with those that were derived from it. */
  wake({ id, derivedFrom }: v1.ISessionRecord): void {
    for (const each of [id, derivedFrom]) if (each) this.bySession.get(each)?.changed.fire();
  }
}

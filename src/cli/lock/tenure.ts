import type { Handle, Session } from "../../client/index.js";

/** The cluster may have given up on the connection so long before this side notices. */
const NOTICED_MS = 1_000;

/** What is done as a lock slips away. */
export interface TenureEvents {
  /** The command has to end now. */
  end(why: string): void;
  /** There is no more time: others may have the lock in a moment. */
  kill(): void;
}

/**
 * Watches whether a lock is held still. Without a word from the cluster it is given up in time by this side's own clock: the
 * command is asked to end after half of the lock's life, and killed before that is over.
 */
export function watchTenure(
  session: Pick<Session, "on">,
  handle: Pick<Handle, "lost">,
  lifeMs: number,
  events: TenureEvents,
): () => void {
  let timers: NodeJS.Timeout[] = [];
  const forget = () => {
    for (const timer of timers) clearTimeout(timer);
    timers = [];
  };
  const lost = (why: string) => {
    forget();
    events.end(why);
    timers = [setTimeout(() => events.kill(), NOTICED_MS)];
  };
  const onLost = () => lost("the cluster has revoked the lock");
  handle.lost.addEventListener("abort", onLost, { once: true });
  const offs = [
    session.on("disconnected", () => {
      if (timers.length > 0) return;
      const leftMs = lifeMs - NOTICED_MS;
      timers = [
        setTimeout(() => events.end(`no node has responded for ${Math.round(lifeMs / 2_000)} s`), leftMs / 2),
        setTimeout(() => events.kill(), (leftMs * 9) / 10),
      ];
    }),
    session.on("reconnected", forget),
    session.on("lost", ({ error }) => lost(error.message)),
  ];
  return () => {
    forget();
    handle.lost.removeEventListener("abort", onLost);
    for (const off of offs) off();
  };
}

import type { Runtime } from "../../runtime/api.js";
import { every } from "../../runtime/wait.js";
import type { v1 } from "../../wire/index.js";
import { ownedOf } from "./key-ownership.js";
import { serversOf } from "./servers-of.js";
import { BALANCE_LABEL, type GroupServer } from "./key-server.js";

const LOOK_MS = 1_000;
/** After a look at all keys that has found none to move, the next is so much later, unless the loads change. */
const EXHAUSTED_MS = 5_000;
/** Two servers may differ by this part of the average, or new keys would keep a busy group moving. */
const TOLERANCE = 0.1;

/** How many of its `load` keys a server gives to which peer. */
interface Surplus {
  readonly to: string;
  readonly count: number;
  readonly load: number;
}

/**
 * Gives idle keys to the emptiest server of the group. Only the owner knows which keys are in use, so it is the one to choose.
 * Each move narrows the gap between two servers, so the moves end.
 */
export class KeyBalancer {
  #exhausted = { surplus: "", untilMs: 0 };

  constructor(
    private readonly server: GroupServer,
    private readonly runtime: Runtime,
  ) {}

  start(): void {
    this.server.onClosed(every(this.runtime.scheduler, LOOK_MS, () => this.#balance()));
  }

  async #balance(): Promise<void> {
    // After an error, the next look begins again.
    while (this.server.mayOffer() && (await this.#giveSome().catch(() => false)));
  }

  /** False: nothing has moved. */
  async #giveSome(): Promise<boolean> {
    const surplus = await this.#surplus();
    const [described, nowMs] = [JSON.stringify(surplus), this.runtime.clock.monotonicMs()];
    if (surplus === null || (described === this.#exhausted.surplus && nowMs < this.#exhausted.untilMs))
      return false;
    let moved = 0;
    for (let after: string | null = ""; after !== null && moved < surplus.count && this.server.mayOffer(); ) {
      if ((await this.server.query({ cluster: {} })).cluster?.pause) return false;
      const page: v1.IStateAnswer = await this.server.query({
        keys: { node: this.server.name, after, movable: true },
      });
      const keys = page.keys ?? [];
      after = page.nextKey || null;
      // Each page gives its part, so that names of one kind do not all go to one server.
      const part = after === null ? Infinity : Math.ceil((keys.length * surplus.count) / surplus.load);
      moved += await this.#give(keys, Math.min(part, surplus.count - moved), surplus.to);
    }
    if (moved === 0) this.#exhausted = { surplus: described, untilMs: nowMs + EXHAUSTED_MS };
    return moved > 0;
  }

  async #surplus(): Promise<Surplus | null> {
    const { nodes, keyCounts } = await this.server.query({ nodes: {} });
    const servers = serversOf(nodes ?? [], this.server.name)
      .filter((node) => node.labels?.[BALANCE_LABEL] && !node.cordoned && !node.draining && !node.leaving)
      .map(({ name }) => {
        const { keys, requests } = keyCounts?.find(({ node }) => node === name) ?? {};
        return { name: name ?? "", load: (keys ?? 0) - (requests ?? 0) };
      })
      .sort((a, b) => a.load - b.load);
    const [emptiest, own] = [servers[0], servers.find(({ name }) => name === this.server.name)];
    if (emptiest === undefined || own === undefined) return null;
    const average = servers.reduce((sum, { load }) => sum + load, 0) / servers.length;
    const gap = own.load - emptiest.load;
    if (gap <= Math.max(1, TOLERANCE * average)) return null;
    // All other servers may give to the same peer at the same time.
    return { to: emptiest.name, count: Math.max(1, Math.floor(gap / servers.length)), load: own.load };
  }

  /** Offers `count` of the idle keys, chosen at random. Returns how many have moved. */
  async #give(keys: readonly v1.IResumeKeyRecord[], count: number, to: string): Promise<number> {
    const idle = keys.map(ownedOf).filter(({ key }) => this.server.isIdle(key));
    const chosen = Array.from({ length: Math.min(count, idle.length) }).flatMap(() =>
      idle.splice(this.runtime.random.below(idle.length), 1),
    );
    return (await Promise.all(chosen.map((owned) => this.server.offer(owned, to)))).filter(Boolean).length;
  }
}

import type { Runtime } from "../runtime/api.js";
import { every } from "../runtime/wait.js";
import type { v1 } from "../wire/index.js";
import { serversOf } from "./key-peers.js";
import { BALANCE_LABEL, type GroupServer } from "./key-server.js";

const LOOK_MS = 1_000;
/** Keys that one server recalls at a time. */
const BATCH = 8;
/** Two servers may differ by this part of the average, or new keys would keep a busy group moving. */
const TOLERANCE = 0.1;

/**
 * Gets a server its share of the group's keys. It claims them from the fullest server, which finishes its work and hands them
 * over. Each move narrows the gap between two servers, so the moves end.
 */
export class KeyBalancer {
  /** What is left of the page of keys that was last read of each server. */
  readonly #movable = new Map<string, v1.IResumeKeyRecord[]>();
  /** The servers that had only placed keys, with how many: they are not read again until that changes. */
  readonly #exhausted = new Map<string, number>();

  constructor(
    private readonly server: GroupServer,
    private readonly runtime: Runtime,
  ) {}

  start(): void {
    this.server.onClosed(every(this.runtime.scheduler, LOOK_MS, () => this.#balance()));
  }

  async #balance(): Promise<void> {
    // After an error, the next look begins again.
    while (this.server.mayRecall() && (await this.#takeSome().catch(() => false)));
    this.#movable.clear();
  }

  /** False: nothing has moved. */
  async #takeSome(): Promise<boolean> {
    const { nodes, keyCounts } = await this.server.query({ nodes: {} });
    const servers = serversOf(nodes ?? [], this.server.name)
      .filter(({ labels, cordoned, draining }) => labels?.[BALANCE_LABEL] && !cordoned && !draining)
      .map(({ name }) => ({
        name: name ?? "",
        keys: keyCounts?.find(({ node }) => node === name)?.keys ?? 0,
      }))
      .sort((a, b) => b.keys - a.keys);
    const own = servers.find(({ name }) => name === this.server.name);
    const average = servers.reduce((sum, { keys }) => sum + keys, 0) / servers.length;
    for (const { name, keys } of servers) {
      const gap = keys - (own?.keys ?? Infinity);
      if (gap <= Math.max(1, TOLERANCE * average)) break;
      if (this.#exhausted.get(name) === keys) continue;
      if ((await this.server.query({ cluster: {} })).cluster?.pause) break;
      const batch = await this.#choose(name, Math.min(BATCH, Math.floor(gap / 2)));
      if (batch.length === 0) this.#exhausted.set(name, keys);
      const claims = await Promise.allSettled(batch.map((key) => this.server.recall(key)));
      if (claims.some(({ status }) => status === "fulfilled")) return true;
    }
    return false;
  }

  /** At random, since other servers may choose among the same keys. */
  async #choose(node: string, count: number): Promise<v1.IResumeKeyRecord[]> {
    const keys = this.#movable.get(node) ?? [];
    this.#movable.set(node, keys);
    for (let after: string | null = ""; keys.length === 0 && after !== null; ) {
      const page: v1.IStateAnswer = await this.server.query({ keys: { node, after } });
      keys.push(...(page.keys ?? []).filter(({ placed }) => !placed));
      after = page.nextKey || null;
    }
    return Array.from({ length: Math.min(count, keys.length) }).flatMap(() =>
      keys.splice(this.runtime.random.below(keys.length), 1),
    );
  }
}

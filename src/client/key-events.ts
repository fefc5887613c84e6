import { sleep } from "../runtime/wait.js";
import { ErrorCode, HoldfastError } from "../wire/errors.js";
import type { v1 } from "../wire/index.js";
import type { KeyRecoveries } from "./key-recoveries.js";
import type { ServerParts } from "./key-server.js";
import { KeyWatch } from "./key-watch.js";
import type { KeyWork } from "./key-work.js";

const RETRY_MS = 1_000;

/** A listener that throws is its program's bug: that surfaces as an uncaught error, outside the library's work. */
export function tell(listener: () => void): void {
  queueMicrotask(listener);
}

/** Acts on what the cluster tells a server of its keys and its peers. */
export class KeyEvents {
  /** Events after this revision concern this incarnation. */
  sinceRevision = 0;
  readonly #onServersChanged: (() => void)[] = [];
  #watch: KeyWatch | null = null;

  constructor(
    private readonly parts: ServerParts,
    private readonly work: KeyWork,
    private readonly recoveries: KeyRecoveries,
  ) {}

  /** Idempotent. */
  start(): void {
    const { network, runtime, server, link } = this.parts;
    if (this.parts.state() === "closed") return;
    this.#watch ??= new KeyWatch(network, runtime, {
      server: server.server,
      revision: this.sinceRevision,
      address: () => link.address(),
      onEvent: (event) => this.#onEvent(event),
      onResync: (since) => void this.#resync(since),
    });
  }

  onServersChanged(listener: () => void): void {
    this.#onServersChanged.push(listener);
  }

  close(): void {
    this.#watch?.close();
  }

  /** A server that leaves must not begin to work under a key that `onRecall` may have passed. */
  gained(key: v1.IResumeKeyRecord): void {
    const { onGain } = this.parts.server;
    if (onGain !== undefined && this.parts.state() === "open") tell(() => onGain(key));
  }

  #onEvent({ kind, key, effect, nodeRecord }: v1.IEvent): void {
    if (nodeRecord?.foreign) for (const listener of this.#onServersChanged) listener();
    if (effect?.key && this.parts.commands.isMine(effect)) this.recoveries.now(effect.key);
    if (!key || !this.parts.commands.isMine(key)) return;
    const owned = { key: key.key ?? "", epoch: key.epoch ?? 0 };
    if (kind === "key-moved") this.gained(key);
    else if (kind === "key-recalled") void this.work.recall(owned);
    else
      this.work.lose(
        owned,
        new HoldfastError(ErrorCode.UNKNOWN_KEY, `an operator has removed resume key "${owned.key}"`),
      );
  }

  /** Finds in the state what the lost events would have told. A recall needs no such help, since it is repeated. */
  async #resync(since: number): Promise<void> {
    const { server: node, onGain } = this.parts.server;
    this.work.forgetIdle();
    for (const listener of this.#onServersChanged) listener();
    const read = async (query: v1.IStateQuery): Promise<v1.IStateAnswer> => {
      for (; this.parts.state() === "open"; await sleep(this.parts.runtime.scheduler, RETRY_MS)) {
        const response = await this.parts.commands.query(query, this.parts.deadline()).catch(() => null);
        if (response !== null) return response;
      }
      return {};
    };
    for (const effect of (await read({ effects: {} })).effects ?? [])
      if (effect.handedOver) this.#onEvent({ effect });
    for (let after: string | null = ""; onGain !== undefined && after !== null; ) {
      const page: v1.IStateAnswer = await read({ keys: { node, after, withState: true } });
      for (const key of page.keys ?? [])
        if ((key.ownedRevision ?? 0) > since) this.#onEvent({ kind: "key-moved", key });
      after = page.nextKey || null;
    }
  }
}

import type { Timer } from "../../runtime/api.js";
import { sleep } from "../../runtime/wait.js";
import type { NfsDelegation } from "../../wire/lease-state.js";
import { limits } from "../../wire/limits.js";
import type { Account } from "./account.js";
import type { NfsClient } from "./client.js";
import { exportIdOf } from "./exports.js";
import { filehandleOf } from "./filehandles.js";
import { delegationStateidOf, KEY_BYTES, writeStateid } from "./ids.js";
import type { NfsParts } from "./model.js";
import type { RecentFiles } from "./recent-files.js";
import { CallbackOp } from "./wire/opcodes.js";
import { XdrWriter } from "./wire/xdr.js";

const CHECK_MS = 1_000;
const RETRY_FIRST_MS = 10;
/** At each check. A recall that another client waits for may be queued behind them. */
const AGED_RECALLS_MAX = 512;

interface Held extends Pick<NfsDelegation, "handleId" | "share" | "fileId"> {
  readonly account: Account;
  /** When it is recalled for its age, on the monotonic clock. */
  readonly agedMs: number;
  isRecalling: boolean;
}

/**
 * Recalls and revokes the delegations of one client (RFC 8881, 10.4.4 and 10.4.6).
 *
 * The log says which it has, and which are recalled. This class compares that with what it has begun: after each notice, and
 * every second while there are any. So a recall that a failover has interrupted needs no rule of its own.
 */
export class Recalls {
  /** By the key of their stateids. */
  private held = new Map<number, Held>();
  private next: { readonly timer: Timer; readonly isUrgent: boolean } | null = null;
  /** When this node first told the client of revoked delegations. */
  private toldMs: number | null = null;

  constructor(
    private readonly parts: NfsParts,
    private readonly client: Pick<NfsClient, "address" | "callBack" | "isDropped" | "isWaiting">,
    private readonly accounts: ReadonlySet<Account>,
    private readonly contended: RecentFiles,
  ) {}

  /** The client's delegations have changed. `isUrgent`: another client may be waiting for one. */
  changed(isUrgent = false): void {
    if (this.next !== null && (this.next.isUrgent || !isUrgent)) return;
    this.next?.timer.cancel();
    const timer = this.parts.runtime.scheduler.after(isUrgent ? 0 : CHECK_MS, () => this.check());
    this.next = { timer, isUrgent };
  }

  returned(key: number): void {
    this.held.delete(key);
  }

  isRevoked(key: number): boolean {
    return this.revoked().some((each) => each.key === key);
  }

  /** For SEQUENCE. A client cannot free a delegation that it never heard of, so it is told only for a while. */
  tellsOfRevoked(): boolean {
    const nowMs = this.parts.runtime.clock.monotonicMs();
    this.toldMs = this.revoked().length === 0 ? null : (this.toldMs ?? nowMs);
    if (this.toldMs !== null && nowMs - this.toldMs > this.parts.stateMs) {
      this.toldMs = nowMs;
      this.free().catch(() => {});
    }
    return this.toldMs !== null;
  }

  /** Forgets a revoked delegation, or all. */
  async free(only?: number): Promise<void> {
    for (const { account, id, key } of this.revoked())
      if (key === (only ?? key))
        await account.call({ close: { handle: { persistent: Buffer.from(id, "hex") }, freeRevoked: true } });
  }

  private revoked(): { account: Account; id: string; key: number }[] {
    return [...this.accounts].flatMap((account) => {
      const ids = this.parts.state().session(account.sessionId)?.revokedNfsDelegations ?? [];
      return ids.map((id) => ({ account, id, key: Number.parseInt(id.slice(0, 2 * KEY_BYTES), 16) }));
    });
  }

  private check(): void {
    const known = this.held;
    this.held = new Map();
    this.next = null;
    if (this.client.isDropped) return;
    const nowMs = this.parts.runtime.clock.monotonicMs();
    let aged = 0;
    for (const account of this.accounts)
      for (const { handleId, share, fileId, isRecalled, ageMs } of this.parts
        .state()
        .nfsDelegationsOf(account.sessionId)) {
        const key = delegationStateidOf(handleId).open;
        const agedMs = nowMs - ageMs + limits.nfsDelegationMs;
        const held = known.get(key) ?? { account, handleId, share, fileId, agedMs, isRecalling: false };
        this.held.set(key, held);
        if (isRecalled) this.contended.add(share, fileId);
        if (held.isRecalling) continue;
        if (isRecalled || (held.agedMs <= nowMs && ++aged <= AGED_RECALLS_MAX)) void this.recall(key, held);
      }
    if (this.held.size > 0) this.changed();
  }

  /** A recall may overtake the response that grants the delegation, so it is sent until the client accepts it. */
  private async recall(key: number, held: Held): Promise<void> {
    const { client, parts } = this;
    const { account, handleId, share, fileId } = held;
    held.isRecalling = true;
    const callback = writeStateid(new XdrWriter().u32(CallbackOp.CB_RECALL), delegationStateidOf(handleId))
      .bool(false)
      .opaque(filehandleOf({ export: { id: exportIdOf(share) }, fileId }))
      .since(0);
    let isAccepted = false;
    for (let waitedMs = 0, pauseMs = RETRY_FIRST_MS; waitedMs < parts.stateMs; ) {
      isAccepted ||= await client.callBack(callback);
      await sleep(parts.runtime.scheduler, pauseMs);
      if (this.held.get(key) !== held || client.isDropped) return;
      // It may have to write first, however long the storage stalls.
      if (!client.isWaiting) waitedMs += pauseMs;
      pauseMs = isAccepted ? CHECK_MS : Math.min(2 * pauseMs, CHECK_MS);
    }
    const fields = { address: client.address, share, fileId };
    parts.runtime.log.warn(fields, "an NFS client has not returned a delegation, which is revoked");
    await account.call({ close: { handle: { persistent: handleId }, revoke: true } }).catch(() => {
      held.isRecalling = false;
    });
  }
}

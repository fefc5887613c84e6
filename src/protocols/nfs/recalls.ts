import { sleep } from "../../runtime/wait.js";
import type { Account } from "./account.js";
import type { NfsClient } from "./client.js";
import { exportIdOf } from "./exports.js";
import { filehandleOf } from "./filehandles.js";
import { delegationStateidOf, KEY_BYTES, writeStateid } from "./ids.js";
import type { NfsParts } from "./model.js";
import type { RecentFiles } from "./recent-files.js";
import { CallbackOp } from "./wire/opcodes.js";
import { XdrWriter } from "./wire/xdr.js";

const RETRY_FIRST_MS = 10;
const RETRY_MAX_MS = 1_000;

/**
 * Tells one client of recalled and revoked delegations (RFC 8881, 10.4.4 and 10.4.6). The file node decides both, and repeats each
 * recall every second. So one that a failover has interrupted needs no rule of its own.
 */
export class Recalls {
  /** The keys of their stateids. */
  private readonly recalling = new Set<number>();
  /** When this node first told the client of revoked delegations. */
  private toldMs: number | null = null;

  constructor(
    private readonly parts: NfsParts,
    private readonly client: Pick<NfsClient, "callBack" | "isDropped">,
    private readonly accounts: ReadonlySet<Account>,
    private readonly contended: RecentFiles,
  ) {}

  /** A recall may overtake the response that grants the delegation, so it is sent until the client accepts it. */
  async recall(handleId: Uint8Array): Promise<void> {
    const { client, parts, recalling } = this;
    const delegation = parts.state().nfsDelegation(handleId);
    if (delegation === undefined) return;
    const { share, fileId, isRecalled } = delegation;
    const stateid = delegationStateidOf(handleId);
    if (isRecalled) this.contended.add(share, fileId);
    if (recalling.has(stateid.open)) return;
    recalling.add(stateid.open);
    const callback = writeStateid(new XdrWriter().u32(CallbackOp.CB_RECALL), stateid)
      .bool(false)
      .opaque(filehandleOf({ export: { id: exportIdOf(share) }, fileId }))
      .since(0);
    let isAccepted = false;
    for (let pauseMs = RETRY_FIRST_MS; !client.isDropped && parts.state().nfsDelegation(handleId); ) {
      isAccepted ||= await client.callBack(callback);
      await sleep(parts.runtime.scheduler, pauseMs);
      pauseMs = isAccepted ? RETRY_MAX_MS : Math.min(2 * pauseMs, RETRY_MAX_MS);
    }
    recalling.delete(stateid.open);
  }

  isRevoked(key: number): boolean {
    return this.hasRevoked() && this.revoked().some((each) => each.key === key);
  }

  /** For SEQUENCE. A client cannot free a delegation that it never heard of, so it is told only for a while. */
  tellsOfRevoked(): boolean {
    const nowMs = this.parts.runtime.clock.monotonicMs();
    this.toldMs = this.hasRevoked() ? (this.toldMs ?? nowMs) : null;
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

  private hasRevoked(): boolean {
    for (const { sessionId } of this.accounts)
      if (this.parts.state().session(sessionId)?.revokedNfsDelegations?.length) return true;
    return false;
  }

  private revoked(): { account: Account; id: string; key: number }[] {
    return [...this.accounts].flatMap((account) => {
      const ids = this.parts.state().session(account.sessionId)?.revokedNfsDelegations ?? [];
      return ids.map((id) => ({ account, id, key: Number.parseInt(id.slice(0, 2 * KEY_BYTES), 16) }));
    });
  }
}

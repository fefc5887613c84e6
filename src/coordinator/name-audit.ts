import type { Replica } from "../replica/index.js";
import type { Audit, AuditEntry } from "../runtime/audit.js";
import { BoundedMap } from "../runtime/bounded-map.js";
import { type ClaimRecord, EventKind, lockKey } from "../state/index.js";
import type { v1 } from "../wire/index.js";
import { BUILT_IN_SHARE, lockPath } from "../wire/named-locks.js";

/** A lock beyond these gets another line at its next grant. */
const LOCKS_REMEMBERED = 100_000;

/** What ends a holding, or its renewals, without the holder's release. */
const ENDS: Readonly<Record<string, string>> = {
  [EventKind.lockClosed]: "lock-ended",
  [EventKind.lockExpired]: "lock-ended",
  [EventKind.lockRecalled]: "lock-recalled",
  [EventKind.keyRemoved]: "key-removed",
  [EventKind.keyExpired]: "key-removed",
};

/** Tells the audit log who held a name. The leader does that, since a waiter's grant and a timeout belong to no call. */
export class NameAudit {
  /** By lock: the principals that were noted for its latest exclusive holder, or for the shared holders since. */
  private readonly noted = new BoundedMap<string, { shared: boolean; principals: Set<string> }>(
    LOCKS_REMEMBERED,
  );
  readonly endings: (() => void)[];

  constructor(
    private readonly replica: Pick<
      Replica,
      "state" | "leader" | "onLockChanges" | "onEvents" | "onRoleChange"
    >,
    private readonly audit: Audit,
  ) {
    const atLeader =
      <T>(note: (each: T) => void) =>
      (all: readonly T[]) => {
        if (replica.leader().isLeader) for (const each of all) note(each);
      };
    this.endings = [
      replica.onEvents(atLeader((event: v1.IEvent) => this.ended(event))),
      replica.onLockChanges(atLeader((claim: ClaimRecord) => this.changed(claim))),
      // Another leader may have noted other holders meanwhile.
      replica.onRoleChange(() => this.noted.clear()),
    ];
  }

  private changed(claim: ClaimRecord): void {
    const { id, share, name, principal, shared, token, clientAddress } = claim;
    if (this.replica.state.lockClaim(id) !== claim) return;
    const key = lockKey(share, name);
    const before = this.noted.get(key);
    const isNoted = before?.principals.has(principal) && (shared || before.principals.size === 1);
    const principals = shared && before?.shared ? before.principals : new Set<string>();
    this.noted.renew(key, { shared, principals: principals.add(principal) });
    if (isNoted) return;
    const details = {
      lock: textOf(share, lockPath(name)),
      token: String(token),
      ...(shared && { shared: "true" }),
    };
    this.note({ user: principal, address: clientAddress, action: "lock-granted", details });
  }

  private ended({ kind, text, handle, key, nodeRecord }: v1.IEvent): void {
    const reason = text ?? "";
    if (kind === EventKind.nodeLease && nodeRecord?.foreign && nodeRecord.revokedFor)
      return this.ofServer(nodeRecord.name, "lease-revoked", { reason });
    const action = ENDS[kind ?? ""];
    if (action === undefined) return;
    if (key) return this.ofServer(key.owner, action, { key: key.key ?? "", reason });
    if (!handle?.locks?.length) return;
    const details = { lock: textOf(handle.share ?? "", handle.path ?? ""), reason };
    this.note({ user: handle.principal ?? "", address: "", action, details });
  }

  private ofServer(name: string | null | undefined, action: string, details: Record<string, string>): void {
    const node = name ?? "";
    const user = this.replica.state.node(node)?.certificate || "anonymous";
    this.note({ user, address: "", action, details: { node, ...details } });
  }

  private note(entry: Pick<AuditEntry, "user" | "address" | "action" | "details">): void {
    this.audit.note({ protocol: "grpc", ...entry, result: "ok" });
  }
}

/** The name as a program writes it. */
function textOf(share: string, path: string): string {
  return share === "" || share === BUILT_IN_SHARE ? path.slice(lockPath("").length) : `${share}:/${path}`;
}

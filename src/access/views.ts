/** What a caller is shown of the state: only shares that it may use, and nothing by which it could pass for another client. */
import { createHash } from "node:crypto";
import { groupOf } from "../wire/server-record.js";
import { ErrorCode, errorDetail } from "../wire/errors.js";
import type { v1 } from "../wire/index.js";
import type { Subject } from "./subject.js";
import { shareOf } from "../wire/conditions.js";
import { BUILT_IN_SHARE, lockPath } from "../wire/named-locks.js";
import type { KeptEvent } from "../wire/notable-events.js";

const NONE = new Uint8Array(0);
const HIDDEN = "(about a share that you may not use)";

export const PRIVATE_KEYS = errorDetail(
  ErrorCode.PERMISSION_DENIED,
  "these resume keys are of another group",
  {
    next: "use the certificate that has the name of that group, one that tls.keyGroups lists for it, or an operator's",
  },
);

/** Events that name no file and no user. */
const ABOUT_NO_FILE = /^(cluster|member|failover|(node|session|operation)-.*)$/;

export class View {
  /** `shares`: the names of all that the cluster has. */
  constructor(
    private readonly subject: Subject,
    private readonly shares: () => readonly string[],
  ) {}

  /** Whether the caller may see the resume keys that this server had at a revision, their names included. */
  readonly hasKeysOf = (server: string | null | undefined, revision?: number | null): boolean => {
    if (this.subject.is("operator")) return true;
    const node = this.subject.node(server ?? "");
    // Before that, its name may have been that of another group's server.
    const isSince = (revision ?? Infinity) >= (node?.groupRevision ?? 0);
    return node !== undefined && isSince && this.subject.groups.admits(groupOf(node));
  };

  readonly hasOperation = ({ items }: v1.IOperationRecord): boolean =>
    (items ?? []).every(({ key, from }) => !key || this.hasKeysOf(from));

  readonly has = ({
    share,
    path,
    principal,
  }: {
    readonly share?: string | null;
    readonly path?: string | null;
    readonly principal?: string | null;
  }): boolean => {
    const { subject } = this;
    const lock = share === BUILT_IN_SHARE ? path?.slice(lockPath("").length) : undefined;
    if (lock !== undefined && subject.groups.closes(lock) !== undefined) return false;
    return principal === subject.principal ? subject.sees(share ?? "") : subject.seesPaths(share ?? "");
  };

  /** False for a text that names a share which the caller may not use, as `share NAME` or `NAME:path`. */
  readonly mayRead = (text: string | null | undefined): boolean =>
    this.subject.is("operator") ||
    !this.shares().some((share) => names(text ?? "", share) && !this.subject.seesPaths(share));

  readonly text = (text: string | null | undefined): string => (this.mayRead(text) ? (text ?? "") : HIDDEN);

  /** A caller that may not use a share learns that something is wrong, but not with which share. Of a mere warning it learns nothing. */
  readonly conditions = (all: readonly v1.ICondition[]): v1.ICondition[] =>
    all.flatMap((each) => {
      if (this.mayKnow(each.subject) && this.mayRead(each.text)) return [each];
      if (each.severity === "warning" || each.severity === "note") return [];
      return [{ ...each, subject: "shares", text: HIDDEN, next: "ask an operator" }];
    });

  private mayKnow(subject: string | null | undefined): boolean {
    const share = shareOf(subject ?? "");
    return share === undefined || this.subject.seesPaths(share);
  }

  readonly session = (session: v1.ISessionRecord): v1.ISessionRecord => {
    const { principal = null } = session;
    const delegations = (session.delegations ?? []).filter(({ share = null }) =>
      this.has({ share, principal }),
    );
    const shown = { ...session, resumeToken: NONE, delegations };
    return session.principal === this.subject.principal ? shown : this.withoutGuid(shown);
  };

  /** The blob may be a WebDAV lock's token; the others let a client replay, take over or acknowledge in its place. */
  readonly handle = (handle: v1.IHandleRecord): v1.IHandleRecord => {
    const shown = this.withoutGuid({ ...handle, leaseKey: masked(handle.leaseKey) });
    if (handle.deleterGuid?.length) shown.deleterGuid = masked(handle.deleterGuid);
    if (handle.principal === this.subject.principal) return shown;
    return { ...shown, blob: NONE, createGuid: NONE, appInstance: null, leaseRequest: null };
  };

  readonly lease = (lease: v1.ILeaseRecord): v1.ILeaseRecord =>
    this.withoutGuid({ ...lease, key: masked(lease.key), parentKey: masked(lease.parentKey) });

  /** The shares of a foreign file server are not ours. */
  readonly node = (node: v1.INodeRecord): v1.INodeRecord => {
    if (node.foreign) return node;
    const shares = (node.shares ?? []).filter((share) => this.subject.lists(share));
    return { ...node, shares, reason: this.text(node.reason) };
  };

  readonly failover = (record: v1.IFailoverRecord): v1.IFailoverRecord => ({
    ...record,
    cause: this.text(record.cause),
    ...(record.key && !this.hasKeysOf(record.from, record.revision) && { key: "" }),
  });

  readonly hasEvent = (event: v1.IEvent): boolean => {
    if (this.subject.is("operator")) return true;
    if (event.effect?.key) return this.hasKeysOf(event.effect.owner, event.revision);
    if (event.kind?.startsWith("key-")) return this.hasKeysOf(event.key?.owner, event.revision);
    if (event.operation && !this.hasOperation(event.operation)) return false;
    const about = event.handle ?? event.effect ?? event.fileLocks ?? event.lockPrepare;
    if (about) return this.has(about);
    if (event.kind === "share") return this.mayRead(event.text);
    return !!event.seenBy || ABOUT_NO_FILE.test(event.kind ?? "");
  };

  readonly event = (whole: KeptEvent): KeptEvent => {
    const event = this.withoutGuid({ ...whole, text: this.text(whole.text) });
    if (!this.mayKnow(event.subject)) return { ...event, subject: "shares", text: HIDDEN };
    const { session, handle, effect, nodeRecord, failover, leaseBreak, pendingDone } = event;
    if (failover) return { ...event, failover: this.failover(failover) };
    if (session) return { ...event, session: this.session(session) };
    if (handle) return { ...event, handle: this.handle(handle) };
    if (effect) return { ...event, effect: this.effect(effect) };
    if (nodeRecord) return { ...event, nodeRecord: this.node(nodeRecord) };
    if (leaseBreak) return { ...event, leaseBreak: { ...leaseBreak, key: masked(leaseBreak.key) } };
    if (pendingDone) return { ...event, pendingDone: this.pendingDone(pendingDone) };
    return event;
  };

  answer(response: v1.IStateAnswer): v1.IStateAnswer {
    const { sessions, handles, leases, effects, pending, nodes, cluster, keys, operations } = response;
    if (keys?.some(({ owner }) => !this.hasKeysOf(owner))) return { error: PRIVATE_KEYS };
    // A definition names paths and users. Operators get it from ListShares.
    const shares = (cluster?.shares ?? [])
      .filter(({ name }) => this.subject.lists(name ?? ""))
      .map((share) => (share.definition ? { ...share, definition: "" } : share));
    return {
      ...response,
      sessions: sessions?.map(this.session) ?? [],
      handles: handles?.filter(this.has).map(this.handle) ?? [],
      leases: leases?.filter(this.has).map(this.lease) ?? [],
      effects:
        effects
          ?.filter((effect) => (effect.key ? this.hasKeysOf(effect.owner) : this.has(effect)))
          .map(this.effect) ?? [],
      pending: pending?.filter(this.has).map((call) => ({ ...call, command: NONE })) ?? [],
      operations: operations?.filter(this.hasOperation) ?? [],
      nodes: nodes?.map(this.node) ?? [],
      cluster: cluster ? { ...cluster, shares } : null,
    };
  }

  /** The description of a put may hold the file's content. */
  private readonly effect = (effect: v1.IEffectRecord): v1.IEffectRecord =>
    effect.key
      ? effect
      : this.withoutGuid({
          ...effect,
          description: NONE,
          descriptor: NONE,
          parentKey: masked(effect.parentKey),
        });

  /** A session under another client's guid could acknowledge its oplock breaks: their keys follow from the handle ids. */
  private withoutGuid<Shown extends { clientGuid?: Uint8Array | null }>(record: Shown): Shown {
    return this.subject.is("operator") ? record : { ...record, clientGuid: masked(record.clientGuid) };
  }

  private pendingDone({ pendingId, result }: v1.IPendingDone): v1.IPendingDone {
    return {
      pendingId: pendingId ?? 0,
      result: { error: result?.error ?? null, revision: result?.revision ?? 0 },
    };
  }
}

/** Equal keys stay equal, so that handles and leases can be joined. */
function masked(key: Uint8Array | null | undefined): Uint8Array {
  return key?.length ? createHash("sha256").update(key).digest().subarray(0, key.length) : NONE;
}

function names(text: string, share: string): boolean {
  if (!text.includes(share)) return false;
  const name = share.replace(/[.$^(){}[\]|*+?\\]/g, "\\$&");
  return new RegExp(`(?<![\\w.-])(${name}:|(shares?|serve) ([^\\s,]+, )*"?${name}(?![\\w-]))`).test(text);
}

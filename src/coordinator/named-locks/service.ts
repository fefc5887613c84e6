import type { Subject } from "../../access/subject.js";
import type { Replica, Sender } from "../../replica/index.js";
import type { Runtime } from "../../runtime/api.js";
import { EventKind, formerLockShare, type StateView } from "../../state/index.js";
import { idOf } from "../../state/ids.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import type { v1 } from "../../wire/index.js";
import { limits } from "../../wire/limits.js";
import {
  checkedLockTimeout,
  checkedLockValue,
  endDigestOf,
  holderId,
  holderName,
  type LockCaller,
  type LockChannel,
  type LockName,
  type LockService,
  parseLockName,
  processIdOf,
} from "../../wire/named-locks.js";
import { shareKey } from "../../wire/share-key.js";
import { LockObservers, type Observer } from "./observers.js";
import { LockRenewals } from "./renewals.js";
import { LockTimeouts } from "./timeouts.js";

/** After so long without a quorum, an observer is told to ask another node. */
const OBSERVE_WITHIN_MS = 3_000;

/** A claim that waits on one channel. */
interface Wait {
  readonly id: Uint8Array;
  readonly holder: string;
  readonly channel: Channel;
  /** Of the command that has queued it for this channel; zero until that is applied. */
  revision: number;
}

/** Named locks at one node. They need the log alone: no session, no node lease and no share. */
export class NamedLockService implements LockService {
  /** By the claim's id. A repeated call waits beside its first copy. */
  readonly waits = new Map<string, Set<Wait>>();
  readonly channels = new Set<Channel>();
  readonly renewals: LockRenewals;
  readonly observers: LockObservers;
  /** Set by a node with TLS, which knows who is who. Without it every caller may use every name. */
  subjectOf: ((caller: LockCaller) => Subject) | undefined;
  readonly timeouts: LockTimeouts;
  private readonly endings: (() => void)[];

  constructor(
    readonly replica: Replica,
    readonly runtime: Runtime,
    readonly node: string,
  ) {
    this.timeouts = new LockTimeouts(replica, runtime);
    this.renewals = new LockRenewals(replica, runtime, this.timeouts, node);
    this.observers = new LockObservers(replica);
    this.endings = [
      replica.onLockChanges((changed, revision) => this.observers.changed(changed, revision)),
      replica.onEvents((events) => {
        for (const event of events) this.tell(event);
      }),
      replica.onPeerFrame(
        (from, { lockRenewal }) => lockRenewal && this.renewals.received(from, lockRenewal),
      ),
      replica.onRoleChange(() => {
        this.timeouts.roleChanged();
        this.renewals.roleChanged();
      }),
    ];
    this.timeouts.roleChanged();
  }

  connect(caller: LockCaller, notify: (notice: v1.ILockNotice) => void): LockChannel {
    const channel = new Channel(this, caller, notify);
    this.channels.add(channel);
    return channel;
  }

  /** A watchdog reports that the process with this secret has ended. */
  async processEnded(secret: Uint8Array): Promise<void> {
    const processId = processIdOf(endDigestOf(secret));
    do await this.execute({ endLockProcess: { processId } });
    while (this.replica.state.hasLockClaimsOf(processId));
  }

  async execute(command: v1.ICommand, sender?: Sender): Promise<v1.ICommandResult> {
    const result = await this.replica.propose(command, { sender });
    if (result.error) throw HoldfastError.fromDetail(result.error);
    return result;
  }

  stop(): void {
    for (const end of this.endings) end();
    this.timeouts.stop();
    this.renewals.stop();
  }

  /** Notices only save time: a caller's renewals tell it the same. */
  private tell({ kind, handleId, handle }: v1.IEvent): void {
    if (kind === EventKind.lockWaitEnded || kind === EventKind.lockClosed)
      for (const wait of [...(this.waits.get(idOf(handleId)) ?? [])]) wait.channel.tell(wait);
    if (kind !== EventKind.lockClosed && kind !== EventKind.lockRecalled) return;
    for (const { caller, notify } of this.channels) if (caller.principal === handle?.principal) notify({});
  }
}

class Channel implements LockChannel {
  private readonly waits = new Map<string, Wait>();
  private readonly observers = new Map<number, Observer>();
  private readonly subject: Subject | undefined;
  private readonly sender: { readonly client: string; isGone: boolean };

  constructor(
    private readonly service: NamedLockService,
    readonly caller: LockCaller,
    readonly notify: (notice: v1.ILockNotice) => void,
  ) {
    this.subject = service.subjectOf?.(caller);
    this.sender = { client: caller.address, isGone: false };
  }

  async acquire(request: v1.IAcquireNamedLock): Promise<v1.ILockStatus> {
    const { principal, address, ingress } = this.caller;
    const id = holderId(principal, request);
    const { share, name } = this.permitted("Acquire", request.name ?? "");
    const holder = request.holder ?? "";
    const claim: v1.ILockClaimRecord = {
      id,
      share,
      name,
      shared: request.shared ?? false,
      timeoutMs: checkedLockTimeout(request.timeoutMs || limits.sessionTimeoutMsDefault, "timeout_ms"),
      principal,
      clientName: request.sessionId ? "" : holderName(holder),
      clientAddress: ingress?.address ?? address,
      clientGuid: request.clientGuid?.length === limits.guidBytes ? request.clientGuid : null,
      sessionId: typeof request.sessionId === "number" ? request.sessionId : 0,
      node: this.service.node,
      value: request.value ? checkedLockValue(request.value) : null,
      processId: request.endDigest?.length ? processIdOf(request.endDigest) : null,
    };
    const waits = request.waits ?? false;
    const outsider = this.subject?.groups.isOutsider(name) ?? false;
    const acquireLock = { claim, waits, endsOrphans: request.closeMyOrphans ?? false, outsider };
    const result = await this.service.execute({ acquireLock }, this.sender).catch((error: unknown) => {
      // This node may have learned of the name's group only with that entry.
      throw (outsider && this.subject?.lockRefusal("Acquire", name)) || error;
    });
    const status = result.namedLock ?? {};
    if (!status.waits) return status;
    // Later entries may have been applied since.
    const now = this.service.replica.state.lockClaim(id);
    if (now?.token) return { token: now.token, timeoutMs: now.timeoutMs };
    if (now === undefined || now.away) return {};
    this.watch({ id, holder, channel: this, revision: result.revision ?? 0 });
    return status;
  }

  async release(request: v1.IReleaseNamedLock): Promise<void> {
    const id = holderId(this.caller.principal, request);
    this.unwatch(idOf(id));
    // The next holder waits for a release, also when its caller does not.
    const sender = { ...this.sender, isGone: false };
    await this.service.execute({ releaseLock: { id, settled: request.settled ?? false } }, sender);
  }

  async renew(holders: readonly v1.ILockHolder[]): Promise<v1.ILockStatus[]> {
    if (holders.length === 0 || holders.length > limits.renewalsPerCallMax)
      throw new HoldfastError(
        ErrorCode.LIMIT_EXCEEDED,
        `a renewal names 1 to ${limits.renewalsPerCallMax} holders, not ${holders.length}`,
      );
    const ids = holders.map((holder) => holderId(this.caller.principal, holder));
    if (this.subject !== undefined) for (const id of ids) this.leaveIfClosed(id);
    return this.service.renewals.renew(ids);
  }

  /** A waiter from before its name's group was known loses its place, and is rejected when it asks again. A holder stays. */
  private leaveIfClosed(id: Uint8Array): void {
    const claim = this.service.replica.state.lockClaim(id);
    if (claim?.token === 0 && !claim.away && this.isClosed(claim))
      this.leave({ id, revision: claim.changedRevision });
  }

  async observe(request: v1.IObserveNamedLock): Promise<v1.ILockView> {
    const { replica, runtime, observers } = this.service;
    const id = request.observer ?? 0;
    if (request.stop) return (this.unobserve(id), {});
    const permitted = () => {
      try {
        return this.observerOf(id, this.permitted("Observe", request.name ?? ""));
      } catch (refusal) {
        this.unobserve(id);
        throw refusal;
      }
    };
    const observer = permitted();
    await replica.readBarrier(runtime.clock.monotonicMs() + OBSERVE_WITHIN_MS);
    // This node may have been behind, and not known of the name's group.
    if (this.isClosed(observer)) permitted();
    // Only now, or a node that is behind would tell of holders that are long gone.
    if (this.observers.get(id) === observer && !this.sender.isGone) observers.add(observer);
    return observers.viewOf(observer, replica.appliedIndex);
  }

  private observerOf(id: number, lock: LockName): Observer {
    const known = this.observers.get(id);
    if (known?.share === lock.share && known.name === lock.name) return known;
    this.unobserve(id);
    if (this.observers.size >= limits.observersPerSessionMax)
      throw new HoldfastError(
        ErrorCode.LIMIT_EXCEEDED,
        `a session has at most ${limits.observersPerSessionMax} observers`,
      );
    const tell = (view: v1.ILockView) => {
      if (!this.isClosed(lock)) this.notify({ observer: id, view });
    };
    const observer: Observer = { ...lock, tell };
    this.observers.set(id, observer);
    return observer;
  }

  private unobserve(id: number): void {
    const observer = this.observers.get(id);
    if (observer !== undefined) this.service.observers.remove(observer);
    this.observers.delete(id);
  }

  close(): void {
    this.sender.isGone = true;
    this.service.channels.delete(this);
    for (const id of this.observers.keys()) this.unobserve(id);
    for (const [key, wait] of this.waits) {
      this.unwatch(key);
      this.leave(wait);
    }
  }

  tell(wait: Wait): void {
    const claim = this.service.replica.state.lockClaim(wait.id);
    if (claim?.token === 0 && !claim.away) return;
    this.unwatch(idOf(wait.id));
    this.notify({ holder: wait.holder, token: claim?.token ?? 0 });
  }

  private watch(wait: Wait): void {
    if (this.sender.isGone) return this.leave(wait);
    const key = idOf(wait.id);
    this.unwatch(key);
    this.waits.set(key, wait);
    const { waits } = this.service;
    waits.set(key, (waits.get(key) ?? new Set()).add(wait));
  }

  private unwatch(key: string): void {
    const wait = this.waits.get(key);
    if (wait === undefined) return;
    this.waits.delete(key);
    const all = this.service.waits.get(key);
    all?.delete(wait);
    if (all?.size === 0) this.service.waits.delete(key);
  }

  /** If the command is lost, the claim ends at its timeout. */
  private leave({ id, revision }: Pick<Wait, "id" | "revision">): void {
    const { replica } = this.service;
    if (replica.state.lockClaim(id)?.changedRevision === revision)
      void replica.propose({ leaveLockQueue: { id, changedRevision: revision } });
  }

  private isClosed({ name }: LockName): boolean {
    return this.subject?.groups.closes(name) !== undefined;
  }

  private permitted(action: string, text: string): LockName {
    const lock = lockNamed(this.service.replica.state, text);
    const refusal = this.subject?.lockRefusal(action, lock.name);
    if (refusal) throw refusal;
    return lock;
  }
}

/** Shares are named in any letter case. Throws OBJECT_NAME_INVALID. */
export function lockNamed(state: StateView, text: string): LockName {
  const parsed = parseLockName(text);
  if (parsed === null)
    throw new HoldfastError(ErrorCode.OBJECT_NAME_INVALID, `${text.slice(0, 80)} names a file, not a lock`, {
      next: "use a name that does not begin with SHARE:/, or lock the file in a session",
    });
  if (parsed.share === "") return parsed;
  const isNamed = ({ name }: v1.IShareRecord) => shareKey(name ?? "") === shareKey(parsed.share);
  const share = state.cluster().shares.find(isNamed)?.name ?? parsed.share;
  return { share: share === formerLockShare(state.cluster()) ? "" : share, name: parsed.name };
}

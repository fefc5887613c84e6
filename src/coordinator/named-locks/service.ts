import type { Replica } from "../../replica/index.js";
import type { Runtime } from "../../runtime/api.js";
import { EventKind, type StateView, supports } from "../../state/index.js";
import { idOf } from "../../state/ids.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import type { v1 } from "../../wire/index.js";
import { limits } from "../../wire/limits.js";
import {
  checkedLockTimeout,
  checkedLockValue,
  endDigestOf,
  holderIds,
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
  /** Why a caller may not take the lock with a plain name. Set by the node, which knows who is who. */
  refusal: (caller: LockCaller, name: string) => HoldfastError | null = () => null;
  private readonly timeouts: LockTimeouts;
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

  usesLockFile(principal: string, holder: v1.ILockHolder): boolean {
    const { state } = this.replica;
    if (!supports(state.cluster(), "locksByName")) return true;
    return state.session(holderIds(principal, holder).sessionId) !== undefined;
  }

  readBarrier(): Promise<unknown> {
    return this.replica.readBarrier();
  }

  /** A watchdog reports that the process with this secret has ended. */
  async processEnded(secret: Uint8Array): Promise<void> {
    const processId = processIdOf(endDigestOf(secret));
    do await this.execute({ endLockProcess: { processId } });
    while (this.replica.state.hasLockClaimsOf(processId));
  }

  /** A member of an earlier version could not apply the commands. This node may only lag behind the log. */
  checkVersion(): void {
    if (!supports(this.replica.state.cluster(), "locksByName"))
      throw new HoldfastError(ErrorCode.NOT_READY, `${this.node} is not at cluster version 14 yet`);
  }

  async execute(command: v1.ICommand): Promise<v1.ICommandResult> {
    this.checkVersion();
    const result = await this.replica.propose(command);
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
  private closed = false;

  constructor(
    private readonly service: NamedLockService,
    readonly caller: LockCaller,
    readonly notify: (notice: v1.ILockNotice) => void,
  ) {}

  async acquire(request: v1.IAcquireNamedLock): Promise<v1.ILockStatus> {
    const { principal, address, ingress } = this.caller;
    const { id } = holderIds(principal, request);
    const { share, name } = this.permitted(request.name ?? "");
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
    const result = await this.service.execute({
      acquireLock: { claim, waits, endsOrphans: request.closeMyOrphans ?? false },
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
    const { id } = holderIds(this.caller.principal, request);
    this.unwatch(idOf(id));
    await this.service.execute({ releaseLock: { id, settled: request.settled ?? false } });
  }

  async renew(holders: readonly v1.ILockHolder[]): Promise<v1.ILockStatus[]> {
    if (holders.length === 0 || holders.length > limits.renewalsPerCallMax)
      throw new HoldfastError(
        ErrorCode.LIMIT_EXCEEDED,
        `a renewal names 1 to ${limits.renewalsPerCallMax} holders, not ${holders.length}`,
      );
    const ids = holders.map((holder) => holderIds(this.caller.principal, holder).id);
    this.service.checkVersion();
    return this.service.renewals.renew(ids);
  }

  async observe(request: v1.IObserveNamedLock): Promise<v1.ILockView> {
    const { replica, runtime, observers } = this.service;
    const id = request.observer ?? 0;
    if (request.stop) return (this.unobserve(id), {});
    let observer: Observer;
    try {
      observer = this.observerOf(id, this.permitted(request.name ?? ""));
    } catch (refusal) {
      this.unobserve(id);
      throw refusal;
    }
    await replica.readBarrier(runtime.clock.monotonicMs() + OBSERVE_WITHIN_MS);
    this.service.checkVersion();
    // Only now, or a node that is behind would tell of holders that are long gone.
    if (this.observers.get(id) === observer && !this.closed) observers.add(observer);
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
    const observer: Observer = { ...lock, tell: (view) => this.notify({ observer: id, view }) };
    this.observers.set(id, observer);
    return observer;
  }

  private unobserve(id: number): void {
    const observer = this.observers.get(id);
    if (observer !== undefined) this.service.observers.remove(observer);
    this.observers.delete(id);
  }

  close(): void {
    this.closed = true;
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
    if (this.closed) return this.leave(wait);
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
  private leave({ id, revision }: Wait): void {
    const { replica } = this.service;
    if (replica.state.lockClaim(id)?.changedRevision === revision)
      void replica.propose({ leaveLockQueue: { id, changedRevision: revision } });
  }

  private permitted(text: string): LockName {
    const lock = lockNamed(this.service.replica.state, text);
    const refusal = lock.share === "" ? this.service.refusal(this.caller, lock.name) : null;
    if (refusal !== null) throw refusal;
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
  return { share: state.cluster().shares.find(isNamed)?.name ?? parsed.share, name: parsed.name };
}

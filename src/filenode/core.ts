import { type Exposure, UNRESTRICTED } from "../access/exposure.js";
import { type Accounts, ClusterAccounts } from "../auth/accounts.js";
import { type Identity, localIdentity } from "../auth/identity.js";
import type { ClusterView, CoordinatorClient, LockCheck, Take, TouchCheck } from "../coordinator/api.js";
import type { Runtime } from "../runtime/api.js";
import { sleep } from "../runtime/wait.js";
import { ErrorCode, HoldfastError } from "../wire/errors.js";
import type { v1 } from "../wire/index.js";
import { SharedRuns } from "../runtime/shared-runs.js";
import type { AclMode, NodeLease, PeerInfo, ShareRight } from "./api.js";
import type { ReportedSize } from "../vfs/reported-size.js";
import type { ShareFeatures, Vfs } from "../vfs/api.js";
import { CaseIndex } from "./files/case-index.js";
import { ChangeAttributes } from "./files/change-attribute.js";
import { DirectoryIndex } from "./files/directory-index.js";
import { EffectRuns } from "./effects/table.js";
import type { KnownWorkspaces } from "./effects/workspace.js";
import { DeferredCommands } from "./commit/queue.js";
import { Delegations } from "./commit/delegations.js";
import { emptyFiles } from "../vfs/empty-files.js";
import { BUILT_IN_SHARE, type LockService } from "../wire/named-locks.js";
import { KernelGate } from "../vfs/kernel-gate.js";
import { Listings } from "./files/listings.js";
import { OpenFiles } from "./files/open-file.js";
import { filenodeLimits } from "./options.js";
import { PageCache } from "./files/page-cache.js";
import { SessionWaits } from "./sessions/session-waits.js";
import { NfsRecalls } from "./sessions/nfs-recalls.js";
import type { NfsDelegation } from "../wire/lease-state.js";
import { Pauses } from "./sessions/pauses.js";
import { RejectedOpens } from "./files/rejected-opens.js";
import { PendingCalls } from "./sessions/pending-calls.js";
import type { OpenHandle, OwnedSession } from "./sessions/sessions.js";
import { ShareChanges } from "./files/share-changes.js";
import { Staging } from "./files/staging.js";

/** The dependencies of a file node. */
export interface FileNodeOptions {
  /** The node's name. */
  readonly node: string;
  readonly runtime: Runtime;
  readonly coordinator: CoordinatorClient;
  /** Absent: the node serves no named locks. */
  readonly locks?: LockService;
  readonly lockAgainst: LockCheck;
  readonly isUntouched: TouchCheck;
  /** By this node's copy of the state. Absent: no NFS client is served. */
  readonly nfsDelegationsOf?: (sessionId: number) => Iterable<NfsDelegation>;
  readonly cluster: ClusterView;
  readonly lease: NodeLease;
  /** The shares that this node reaches, by name. */
  readonly shares: ReadonlyMap<string, Vfs>;
  /**
   * "copy-on-takeover": a file that only the dead owner had open for writing goes on as a copy, so that
   * late writes of the old owner land in a file without a name. Default "none".
   */
  readonly fence?: "none" | "copy-on-takeover";
  /** False: every response waits for its commits (`commit/policy.ts`). Default: true. */
  readonly deferCommits?: boolean;
  /** How long a deferred command waits for another to share its entry. Default 0: it is sent at once. */
  readonly deferMs?: number;
  /** After how many opens in a directory a session requests its delegation (deferred-commits.md C9). Default: never. */
  readonly delegateAfter?: number;
  /** Share permissions; absent: all users may write. Read at each use. */
  readonly rights?: ((identity: Identity, share: string) => ShareRight) | undefined;
  /** By share; absent: none has `networks`, `encrypt` or `hidden`. Read at each use. */
  readonly exposures?: ReadonlyMap<string, Exposure> | undefined;
  /** The SIDs and groups of a principal whose peer brings none. Default: a derived SID, and no groups. */
  readonly identify?: (principal: string) => Identity;
  /** Read at each use. Default: "off". */
  readonly aclMode?: (share: string) => AclMode;
  /** The setting of a share with modes. Read at each use. */
  readonly newFileMode?: (share: string) => number | undefined;
  /** Sweeps wait for this, so that they do not wake all idle shares at once. */
  readonly untilActive?: (share: string) => Promise<void>;
  /** Of the shares that have `sizeBytes`. */
  readonly reportedSizes?: Pick<ReadonlyMap<string, ReportedSize>, "get">;
  /** What the `Vfs` of a share was opened with. Default: nothing. */
  readonly features?: (share: string) => ShareFeatures | undefined;
  /** Default: well-known SIDs alone. */
  readonly accounts?: Accounts;
}

/** How often to poll whether the calls in the kernel have returned. */
const DRAIN_POLL_MS = 5;

/** The tables of a file node, and the checks that all its calls share. */
export class NodeCore {
  readonly options: FileNodeOptions;
  /** Also `options.coordinator`, so that no command overtakes a deferred one. */
  readonly deferred: DeferredCommands;
  readonly limits = filenodeLimits;
  readonly sessions = new Map<number, OwnedSession>();
  readonly files = new OpenFiles<OpenHandle>((io) => this.options.lockAgainst(io));
  readonly effects = new EffectRuns();
  readonly pending = new PendingCalls();
  /** Set by the protocol that serves unary RPCs, see `FileNode`. */
  onUnattended: (peer: PeerInfo, attach: v1.IAttachRequest) => void = () => {};
  /** Set by what revokes permissions, see `FileNode.identityChanged`. */
  onIdentityChanged: (sessionId: number) => void = () => {};
  /** Set by what revokes permissions. True if a handle of session `from` goes on in `to` whatever its rights are here. */
  sparesHandle: (from: number, to: number) => boolean = () => false;
  readonly accounts: Accounts;
  readonly sessionWaits = new SessionWaits();
  readonly pauses: Pauses;
  readonly rejectedOpens: RejectedOpens;
  readonly listings: Listings;
  readonly caseIndex: CaseIndex;
  readonly changes: ShareChanges;
  readonly changeAttributes: ChangeAttributes;
  readonly delegations = new Delegations(this);
  readonly nfsRecalls = new NfsRecalls(this);
  readonly staging = new Staging(this);
  readonly pageCache = new PageCache(this);
  private readonly directoryIndexes = new Map<string, DirectoryIndex>();
  private readonly writeGates = new Map<string, KernelGate>();
  private readonly takeoverGates = new Map<string, KernelGate>();
  /** Bytes of all writes that wait or run. */
  queuedWriteBytes = 0;
  /** Handles whose descriptor is open, in order of use. */
  readonly descriptors = new Set<OpenHandle>();
  /** Resolves when the sweep that was asked for last has ended. */
  swept: Promise<unknown> = Promise.resolve();
  readonly sweeps = new SharedRuns();
  /** It accepts no new sessions. */
  stopping = false;
  /** It accepts no calls either: its sessions are about to be transferred. */
  leaving = false;
  /**
   * A lower bound of this node's applied revision: sent with each observation of a file (semantics.md C4).
   */
  revision = 0;
  private givenUp = false;

  constructor(options: FileNodeOptions) {
    const { runtime, node, lease } = options;
    const coordinator = new DeferredCommands(options.coordinator, runtime.scheduler, options.deferMs ?? 0);
    this.deferred = coordinator;
    this.changes = new ShareChanges(coordinator);
    this.options = {
      ...options,
      coordinator,
      // They change while the node runs; a spread would keep their first values.
      get rights() {
        return options.rights;
      },
      get exposures() {
        return options.exposures;
      },
    };
    this.accounts = options.accounts ?? new ClusterAccounts({ clusterId: "" });
    this.rejectedOpens = new RejectedOpens(runtime.clock);
    this.pauses = new Pauses({ runtime, coordinator, node, incarnation: () => lease.incarnation });
    this.changeAttributes = new ChangeAttributes(runtime.clock, node);
    this.listings = new Listings(runtime);
    this.caseIndex = new CaseIndex(runtime, coordinator);
  }

  get node(): string {
    return this.options.node;
  }

  /** True if the log means this incarnation. */
  owns({ owner, ownerIncarnation }: Owned): boolean {
    return owner === this.node && ownerIncarnation === this.options.lease.incarnation;
  }

  /** The share's file system, if this node serves it. */
  findVfs(share: string): Vfs | undefined {
    return share === BUILT_IN_SHARE ? emptyFiles : this.options.shares.get(share);
  }

  /** The same; throws UNKNOWN_SHARE. */
  vfs(share: string): Vfs {
    const vfs = this.findVfs(share);
    if (vfs !== undefined) return vfs;
    const known = [...this.options.shares.keys()].join(", ");
    throw new HoldfastError(ErrorCode.UNKNOWN_SHARE, `no share ${JSON.stringify(share)} on ${this.node}`, {
      next: `use one of: ${known}`,
    });
  }

  workspacesIn(share: string): KnownWorkspaces {
    const known = this.effects.workspacesIn(share);
    known.home = this.options.shares.get(share)?.nodeDirectory?.() ?? "";
    return known;
  }

  directoryIndexOf(share: string): DirectoryIndex {
    const index = this.directoryIndexes.get(share) ?? new DirectoryIndex();
    this.directoryIndexes.set(share, index);
    return index;
  }

  /** Each share has its own, so that one that hangs holds up no other. */
  writeGateOf(share: string): KernelGate {
    let gate = this.writeGates.get(share);
    if (gate === undefined) {
      const overdue = { scheduler: this.options.runtime.scheduler, afterMs: this.limits.writeOverdueMs };
      gate = new KernelGate(this.limits.writesInKernelMax, overdue);
      this.writeGates.set(share, gate);
    }
    return gate;
  }

  /** Runs the first lookup of a file whose handle comes from another node, in its turn. */
  afterTakeover<T>(share: string, lookup: () => Promise<T>): Promise<T> {
    const gate = this.takeoverGates.get(share) ?? new KernelGate(this.limits.takeoverLookupsMax);
    this.takeoverGates.set(share, gate);
    return gate.run(() => {}, lookup);
  }

  /** Writes and fsyncs that are in the kernel, of all shares. */
  get writesInKernel(): number {
    return [...this.writeGates.values()].reduce((sum, gate) => sum + gate.busy, 0);
  }

  /** The identity of a peer or a session now. */
  identityOf({ principal, identity }: Pick<PeerInfo, "principal" | "identity">): Identity {
    return identity ?? this.options.identify?.(principal) ?? localIdentity("", principal);
  }

  featuresOf(share: string): ShareFeatures {
    return this.options.features?.(share) ?? {};
  }

  aclMode(share: string): AclMode {
    return this.options.aclMode?.(share) ?? "off";
  }

  rightOf(who: Identity | string, share: string): ShareRight {
    const { rights } = this.options;
    return rights?.(typeof who === "string" ? this.identityOf({ principal: who }) : who, share) ?? "write";
  }

  exposureOf(share: string): Exposure {
    return this.options.exposures?.get(share) ?? UNRESTRICTED;
  }

  /** False while every client may write to every share, from everywhere. */
  get isRestricted(): boolean {
    return this.options.rights !== undefined || this.options.exposures !== undefined;
  }

  get locks(): LockService {
    if (this.options.locks !== undefined) return this.options.locks;
    throw new HoldfastError(ErrorCode.NOT_SUPPORTED, `${this.node} serves no named locks`);
  }

  /** The fencing token of a lock that this result grants. */
  tokenOf({ revision }: v1.ICommandResult): number {
    return (revision ?? 0) + this.options.cluster().tokenOffset;
  }

  /** False only if the share is known to have continuous availability switched off. */
  isContinuouslyAvailable(share: string): boolean {
    const { shares } = this.options.cluster();
    return !shares.some(({ name, continuouslyAvailable }) => name === share && !continuouslyAvailable);
  }

  noteRevision(revision: number | null | undefined): void {
    if (revision && revision > this.revision) this.revision = revision;
  }

  /**
   * Stops all new work, including calls that wake from a wait. Resolves when no call is in the kernel any
   * more: only then may another node take over this one's sessions.
   */
  async giveUp(): Promise<void> {
    this.givenUp = true;
    const { running } = this.effects;
    while (running.size > 0 || this.writesInKernel > 0) {
      await Promise.allSettled(running.values().map(({ end }) => end));
      await sleep(this.options.runtime.scheduler, DRAIN_POLL_MS);
    }
  }

  /** Throws unless this node may serve now and still owns the session: before a call, and again before its response (guarantees.md). */
  assertOwner(session: OwnedSession | null): void {
    if (this.givenUp || this.options.lease.leftMs() <= 0)
      throw new HoldfastError(ErrorCode.LEASE_LOST, `${this.node} does not hold its node lease now`, {
        next: "go to another node",
        node: this.node,
        retryAfterMs: 100,
      });
    if (session === null) return;
    if (session.gone || session.nodeIncarnation !== this.options.lease.incarnation)
      throw new HoldfastError(ErrorCode.NOT_OWNER, `session ${session.id} has left ${this.node}`, {
        node: this.node,
      });
  }

  /**
   * Executes a command; throws if the state returns an error. `take` applies any other result to the node's
   * tables, so that no later event overtakes it.
   */
  execute(command: v1.ICommand, deadlineMs?: number, take?: Take): Promise<v1.ICommandResult> {
    return this.options.coordinator.execute(command, deadlineMs, this.taking(take)).then(unlessError);
  }

  /** The same for a command whose mode is "defer" (`commit/policy.ts`). */
  defer(session: OwnedSession, command: v1.ICommand, take?: Take): Promise<v1.ICommandResult> {
    return this.deferred.defer(session.id, command, this.taking(take)).then(unlessError);
  }

  /** Defers the use or the close of a sole handle. Under a delegation it may wait longer. It never rejects. */
  deferFor(handle: OpenHandle, command: v1.ICommand): Promise<unknown> {
    const how = this.delegations.covers(handle.session, handle) ? "linger" : "defer";
    return this.deferred[how](handle.session.id, command, this.taking());
  }

  private taking(take?: Take): Take {
    return (response) => {
      this.noteRevision(response.revision);
      if (!response.error) take?.(response);
    };
  }
}

function unlessError(result: v1.ICommandResult): v1.ICommandResult {
  if (result.error) throw (result.revision ? StateError : HoldfastError).fromDetail(result.error);
  return result;
}

/** The state has applied a command, and rejected it. Any other error of a command comes from its way to the log. */
export class StateError extends HoldfastError {}

/** A record with its owner. */
interface Owned {
  readonly owner?: string | null;
  readonly ownerIncarnation?: number | null;
}

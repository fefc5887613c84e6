import type { Replica } from "../replica/index.js";
import type { Runtime } from "../runtime/api.js";
import { type StateView } from "../state/index.js";
import { v1 } from "../wire/index.js";
import type { CoordinatorConfig } from "./config.js";
import { ownsNothing } from "./departures.js";
import type { LeasePromises } from "./lease-promises.js";
import { isFailoverPaused } from "./pause.js";
import { type Condition, condition, ofNode } from "../wire/conditions.js";

/** Asks the world outside to confirm that a node can do no more harm; resolves with what it did. */
export type Fence = (node: string, incarnation: number) => Promise<string>;

/** Undoes a fence that would also keep the host's next mount out. Repeating it is harmless. */
export type Unfence = (node: string, incarnation: number) => Promise<void>;

/** Stops an incarnation of this member's file node for good. True once none of its changes is in the kernel. */
export type StopOwn = (incarnation: number) => boolean;

/** What fencing stands on. */
export interface FencingHost {
  readonly runtime: Runtime;
  readonly replica: Replica;
  readonly config: CoordinatorConfig;
  readonly promises: LeasePromises;
  readonly fence?: Fence | undefined;
  /** Called at each other member, once for each incarnation, when the log says that its fence begins. */
  readonly fenceBegan?: ((node: string) => void) | undefined;
  readonly unfence?: Unfence | undefined;
  /** Absent: this member answers no request to stop. */
  readonly stopOwn?: StopOwn | undefined;
  /** True while this member's own mount is known to be missing or evicted. */
  readonly lacksMount?: (() => boolean) | undefined;
}

/** An incarnation that a majority of coordinators has revoked. */
export interface Revoked {
  readonly node: string;
  readonly incarnation: number;
  readonly leaseEpoch: number;
  /** A revision of the node's record in that epoch. By it the state rejects a NodeDown that a reinstatement has overtaken. */
  readonly nodeRevision: number;
  /** The members that have said so: they are alive. */
  readonly revokers: ReadonlySet<number>;
  /** When this member first heard of a revocation. */
  readonly sinceMs: number;
}

/** Whether a revocation concerns the node as it is now. */
export function isStanding(
  state: StateView,
  revoked: Pick<Revoked, "node" | "incarnation" | "leaseEpoch">,
): boolean {
  const record = state.node(revoked.node);
  if (record?.status !== v1.NodeStatus.NODE_UP) return false;
  return record.incarnation === revoked.incarnation && record.leaseEpoch === revoked.leaseEpoch;
}

/** The leader's requests to one incarnation to stop, and the responses. Silence counts in requests: a leader may itself be paused. */
interface Inquiry {
  readonly incarnation: number;
  askedMs: number;
  unanswered: number;
  /** Responses that changes are still in the kernel, without a longer silence between them. */
  draining: number;
  stopped: boolean;
  /** Of an incarnation that is down. */
  unfencing: "not yet" | "begun";
}

const ASK_MS = 50;
const ASK_DOWN_MS = 500;
const UNFENCE_RETRY_MS = 5_000;
/** Unanswered requests after which a member that Raft does not hear either is silent. Any other gets a whole lease. */
const SILENT_ASKS = 3;
/** A node that has just woken up needs a moment to see its calls return. */
const DRAINING_ASKS = 20;
/**
 * A node that responds is fenced only when the storage has worked at another node for a lease and this long. An idle node
 * notices a stall within 4.5 s; the rest is for mounts that recover one after the other.
 */
export const HUNG_MOUNT_MS = 7_000;
/** A confirmation of leadership that took longer may have waited in a socket while the process was paused. */
const CONFIRM_MS = 500;

const { STOP_ASKED, STOP_DRAINING, STOP_DONE } = v1.Stop;

/**
 * Decides whether a node has to be fenced before its sessions move (docs/operating/fencing.md). The leader asks it to stop. One that
 * confirms is spared; one that is silent, or whose mount alone hangs with changes in the kernel, is fenced.
 */
export class Fencing {
  private readonly inquiries = new Map<string, Inquiry>();
  private readonly failures = new Map<string, { readonly incarnation: number; readonly why: string }>();
  /** By node: the latest incarnation for which `fenceBegan` was called. */
  private readonly announced = new Map<string, number>();
  /** Members whose latest revocation said that they have no mount. */
  private readonly unmounted = new Set<number>();

  constructor(private readonly host: FencingHost) {}

  noteMount(from: number, { lacksMount }: v1.ILeaseRevoked): void {
    if (lacksMount) this.unmounted.add(from);
    else this.unmounted.delete(from);
  }

  lacksMount(member: number): boolean {
    return member === this.host.config.raftId
      ? (this.host.lacksMount?.() ?? false)
      : this.unmounted.has(member);
  }

  /** A request to stop, or the response to one. */
  received(from: number, message: v1.ILeaseRevoked): void {
    const node = message.node ?? "";
    const incarnation = Number(message.incarnation ?? 0);
    if (message.stop === STOP_ASKED) {
      if (node !== this.host.config.name || this.host.stopOwn === undefined) return;
      return this.send(from, node, incarnation, this.host.stopOwn(incarnation) ? STOP_DONE : STOP_DRAINING);
    }
    const inquiry = this.inquiries.get(node);
    if (inquiry?.incarnation !== incarnation || this.memberId(node) !== from) return;
    inquiry.draining = inquiry.unanswered > DRAINING_ASKS / 2 ? 1 : inquiry.draining + 1;
    inquiry.unanswered = 0;
    inquiry.stopped ||= message.stop === STOP_DONE;
  }

  /** What went unanswered under an earlier leadership says nothing now. */
  becameReady(): void {
    this.inquiries.clear();
  }

  /** To be called again and again at a ready leader. True when `secure` has something to do. */
  isDue(revoked: Revoked): boolean {
    this.ask(this.inquiry(revoked.node, revoked.incarnation), revoked.node, ASK_MS);
    return this.verdict(revoked) !== "wait";
  }

  /** Resolves with why the incarnation can write no more, or null: not yet. Rejects when the fence fails. */
  async secure(revoked: Revoked): Promise<string | null> {
    const { node, incarnation } = revoked;
    const { replica, config, fence } = this.host;
    if (fence === undefined) return "";
    if (this.verdict(revoked) === "fence") {
      if (node === config.name) return replica.handOver().then(() => null);
      if (!(await this.begin(revoked)) || !(await this.stillLeads(node))) return null;
    }
    // Again, since the node may have responded meanwhile. Nothing is awaited between here and the fence.
    const verdict = this.verdict(revoked);
    if (verdict !== "fence") return verdict === "spare" ? `${node} has stopped by itself: not fenced` : null;
    try {
      return await fence(node, incarnation);
    } catch (error) {
      this.failures.set(node, { incarnation, why: (error as Error).message });
      throw error;
    }
  }

  tick(): void {
    this.announce();
    this.readmit();
  }

  private announce(): void {
    const { replica, config, fenceBegan } = this.host;
    for (const { name, incarnation, fencing } of replica.state.nodes()) {
      if (!fencing || name === config.name || this.announced.get(name) === incarnation) continue;
      this.announced.set(name, incarnation);
      fenceBegan?.(name);
    }
  }

  /** At a ready leader: a host that is down is let in again once its node confirms that it has stopped. */
  private readmit(): void {
    const { replica, unfence, runtime } = this.host;
    if (unfence === undefined || !replica.leader().ready) return;
    for (const { name, status, incarnation } of replica.state.nodes()) {
      if (status !== v1.NodeStatus.NODE_DOWN) continue;
      const inquiry = this.inquiry(name, incarnation);
      if (inquiry.unfencing === "begun") continue;
      if (!inquiry.stopped) this.ask(inquiry, name, ASK_DOWN_MS);
      else {
        inquiry.unfencing = "begun";
        this.letIn(unfence, name, incarnation).catch((error: unknown) => {
          runtime.log.warn({ about: name, error: String(error) }, "the fence of a node could not be lifted");
          runtime.scheduler.after(UNFENCE_RETRY_MS, () => (inquiry.unfencing = "not yet"));
        });
      }
    }
  }

  /** Fences that fail, so that sessions wait. */
  conditions(): Condition[] {
    if (!this.host.replica.leader().isLeader) return [];
    return [...this.failures]
      .filter(([node, { incarnation }]) => this.is(node, incarnation, v1.NodeStatus.NODE_UP))
      .map(([node, { why }]) =>
        condition("FENCE_FAILING", `${node} cannot be fenced, so its sessions wait: ${why}`, ofNode(node)),
      );
  }

  private async letIn(unfence: Unfence, node: string, incarnation: number): Promise<void> {
    if (!(await this.stillLeads(node))) throw new Error("leadership was not confirmed");
    if (this.is(node, incarnation, v1.NodeStatus.NODE_DOWN)) await unfence(node, incarnation);
  }

  private verdict(revoked: Revoked): "spare" | "fence" | "wait" {
    const { node, incarnation } = revoked;
    if (!isStanding(this.host.replica.state, revoked)) return "wait";
    const inquiry = this.inquiry(node, incarnation);
    if (inquiry.stopped || this.hasLeft(node)) return "spare";
    // The dead host's locks on the storage may be what stalls the others, so a live node with a mount is enough.
    if (this.isSilent(node, inquiry)) return this.hasLiveHeir(revoked) ? "fence" : "wait";
    return inquiry.draining >= DRAINING_ASKS && this.worksElsewhere(revoked) ? "fence" : "wait";
  }

  private isSilent(node: string, { unanswered, draining }: Inquiry): boolean {
    // Only a member can be asked.
    if (this.host.replica.state.node(node)?.foreign) return true;
    if (unanswered <= SILENT_ASKS) return false;
    const id = this.memberId(node);
    const { progress } = this.host.replica.status().raft;
    // A node whose lease the log has revoked was sending heartbeats, and may soon be reached through another leader.
    const wasAlive = Boolean(this.host.replica.state.node(node)?.revokedFor);
    const heard = draining > 0 || wasAlive || progress.some((peer) => peer.id === id && peer.answers);
    return !heard || unanswered > this.host.config.leaseMs / ASK_MS;
  }

  /** A member that was drained and removed cannot be asked, and has nothing that a late write could harm. */
  private hasLeft(node: string): boolean {
    const { replica, promises } = this.host;
    if (replica.state.node(node)?.foreign || promises.isMember(node)) return false;
    return ownsNothing(replica.state, node);
  }

  private hasLiveHeir({ node, revokers }: Revoked): boolean {
    const { replica, config, promises } = this.host;
    return [...replica.state.nodes()].some(({ name }) => {
      if (name === node || this.lacksMount(this.memberId(name))) return false;
      const silentMs = promises.silentMs(name) ?? Infinity;
      return name === config.name || revokers.has(this.memberId(name)) || silentMs <= config.leaseMs;
    });
  }

  private worksElsewhere({ node, sinceMs }: Revoked): boolean {
    const { replica, config, promises } = this.host;
    if (promises.mayStorageBeRecovering(node)) return false;
    const needed = replica.state.node(node)?.shares ?? [];
    return [...replica.state.nodes()].some(
      ({ name, shares }) =>
        name !== node &&
        needed.every((share) => shares.includes(share)) &&
        promises.healthyForMs(name, sinceMs) >= config.leaseMs + HUNG_MOUNT_MS,
    );
  }

  /** Commits that the fence begins: no later incarnation registers until this one is down, so none is hit. */
  private async begin({ node, incarnation, nodeRevision }: Revoked): Promise<boolean> {
    const { replica } = this.host;
    const record = replica.state.node(node);
    // A foreign file server cannot confirm that it has stopped: a fence that fails would keep it out for good.
    if (record?.fencing || record?.foreign) return true;
    return !(await replica.propose({ nodeDown: { node, incarnation, nodeRevision, beginFence: true } }))
      .error;
  }

  /** True when a majority has just confirmed this member's leadership, and the node's failover is not paused. */
  private async stillLeads(node: string): Promise<boolean> {
    const { replica, runtime } = this.host;
    const { term } = replica.leader();
    const untilMs = runtime.clock.monotonicMs() + CONFIRM_MS;
    const read = await replica.readBarrier(untilMs).catch(() => null);
    const now = replica.leader();
    const leads = read !== null && now.ready && now.term === term && runtime.clock.monotonicMs() <= untilMs;
    // This member may be the one that was cut off.
    if (!leads) for (const inquiry of this.inquiries.values()) inquiry.unanswered = 0;
    return leads && !isFailoverPaused(replica.state, node);
  }

  private inquiry(node: string, incarnation: number): Inquiry {
    let inquiry = this.inquiries.get(node);
    if (inquiry?.incarnation !== incarnation) {
      const fresh = { askedMs: -Infinity, unanswered: 0, draining: 0, stopped: false };
      inquiry = { incarnation, ...fresh, unfencing: "not yet" };
      this.inquiries.set(node, inquiry);
    }
    return inquiry;
  }

  private ask(inquiry: Inquiry, node: string, everyMs: number): void {
    const nowMs = this.host.runtime.clock.monotonicMs();
    if (nowMs - inquiry.askedMs < everyMs) return;
    inquiry.askedMs = nowMs;
    inquiry.unanswered++;
    this.send(this.memberId(node), node, inquiry.incarnation, STOP_ASKED);
  }

  private send(to: number, node: string, incarnation: number, stop: v1.Stop): void {
    const leaseRevoked = { node, incarnation, stop };
    if (to === this.host.config.raftId) this.received(to, leaseRevoked);
    else if (to !== 0) this.host.replica.sendToPeer(to, { leaseRevoked });
  }

  /** Zero: the node is no member. */
  private memberId(node: string): number {
    return [...this.host.replica.state.members()].find(({ name }) => name === node)?.raftId ?? 0;
  }

  private is(node: string, incarnation: number, status: v1.NodeStatus): boolean {
    const record = this.host.replica.state.node(node);
    return record?.incarnation === incarnation && record.status === status;
  }
}

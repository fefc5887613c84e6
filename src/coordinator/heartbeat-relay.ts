import type { Replica } from "../replica/index.js";
import type { Runtime, Timer } from "../runtime/api.js";
import { ErrorCode, errorDetail } from "../wire/errors.js";
import type { v1 } from "../wire/index.js";
import type { CoordinatorConfig } from "./config.js";

/** After this time without a majority, the server is told to ask another node. */
const VERDICT_TIMEOUT_MS = 1_000;
/** A member that has yet to apply a server's registration is asked again after this time. */
const ASK_AGAIN_MS = 20;

type Respond = (response: v1.IHeartbeatResponse) => void;

/** A heartbeat that waits for its verdict. */
interface Forwarded {
  readonly request: v1.IHeartbeatRequest;
  readonly respond: Respond;
  readonly timer: Timer;
  /** By Raft id. */
  readonly responses: Map<number, v1.IHeartbeatResponse>;
}

/**
 * Sends a foreign file server's heartbeat to every member, and responds for their majority. So the server needs only one node,
 * and may be behind a load balancer. Each member promises from when the heartbeat reaches it, which is after the server has
 * sent it: the server counts its lease as if it had asked them all itself.
 */
export class HeartbeatRelay {
  private readonly waiting = new Map<number, Forwarded>();
  private lastId = 0;

  constructor(
    private readonly replica: Pick<Replica, "state" | "sendToPeer">,
    private readonly runtime: Pick<Runtime, "scheduler" | "random">,
    private readonly config: Pick<CoordinatorConfig, "raftId" | "name">,
    private readonly promise: (request: v1.IHeartbeatRequest) => v1.IHeartbeatResponse,
  ) {}

  forward(request: v1.IHeartbeatRequest, respond: Respond): void {
    // The first id is random, so that a response to this member's former process matches nothing.
    this.lastId ||= this.runtime.random.below(2 ** 31) * 2 ** 20;
    const id = ++this.lastId;
    const timer = this.runtime.scheduler.after(VERDICT_TIMEOUT_MS, () => this.timedOut(id));
    this.waiting.set(id, { request, respond, timer, responses: new Map() });
    this.toOthers({ id, request });
    this.count(id, this.config.raftId, this.promise(request));
  }

  /** Learners too: this member may not have heard yet that one has its vote. */
  toOthers(heartbeat: v1.IForwardedHeartbeat): void {
    for (const { raftId } of this.replica.state.members())
      if (raftId !== this.config.raftId) this.replica.sendToPeer(raftId, { heartbeat });
  }

  received(from: number, { id, request, response }: v1.IForwardedHeartbeat): void {
    if (request)
      this.replica.sendToPeer(from, { heartbeat: { id: id ?? 0, response: this.promise(request) } });
    else if (response) this.count(id ?? 0, from, response);
  }

  private count(id: number, from: number, response: v1.IHeartbeatResponse): void {
    const responses = this.waiting.get(id)?.responses.set(from, response);
    if (responses === undefined) return;
    // A grant counts only among the voters that it names, so members that have missed different changes never add up.
    const voters = response.voters ?? [];
    const agrees = (voter: number) => {
      const other = responses.get(voter);
      return other?.granted === true && other.voters?.join() === voters.join();
    };
    if (voters.filter(agrees).length > voters.length / 2) return this.end(id, { granted: true, voters });
    // The log has ended this incarnation's lease, or the request is wrong: every member will say the same.
    const isFinal =
      response.error && response.error.code !== ErrorCode.UNKNOWN_NODE && !response.reinstatable;
    if (isFinal) this.end(id, { error: response.error ?? null });
    else if (response.error?.code === ErrorCode.UNKNOWN_NODE)
      this.runtime.scheduler.after(ASK_AGAIN_MS, () => this.askAgain(id, from));
  }

  /** A first heartbeat often overtakes its registration. Another member's grant shows that there is one. */
  private askAgain(id: number, member: number): void {
    const forwarded = this.waiting.get(id);
    if (forwarded === undefined || ![...forwarded.responses.values()].some(({ granted }) => granted)) return;
    const { request } = forwarded;
    if (member === this.config.raftId) this.count(id, member, this.promise(request));
    else this.replica.sendToPeer(member, { heartbeat: { id, request } });
  }

  private timedOut(id: number): void {
    const responses = [...(this.waiting.get(id)?.responses.values() ?? [])];
    const unknown =
      responses.every(({ error }) => error?.code === ErrorCode.UNKNOWN_NODE) && responses.length > 1;
    const text = `${this.config.name} has found no majority of coordinators that grants the lease`;
    const error = errorDetail(ErrorCode.NO_QUORUM, text, { next: "send heartbeats to another node" });
    this.end(id, { error: (unknown && responses[0]?.error) || error });
  }

  private end(id: number, verdict: v1.IHeartbeatResponse): void {
    const forwarded = this.waiting.get(id);
    if (forwarded === undefined) return;
    this.waiting.delete(id);
    forwarded.timer.cancel();
    const sequence = forwarded.request.sequence ?? 0;
    forwarded.respond({ sequence, coordinator: this.config.name, majority: true, ...verdict });
  }
}

import { acquire, type HolderCall, release, renew } from "../../../src/protocols/grpc/lock-holders.js";
import { within } from "../../../src/runtime/wait.js";
import { SimClock, SimProcess, Violation } from "../../../src/testing/sim/index.js";
import type { Prng } from "../../../src/testing/sim/prng.js";
import { ErrorCode, HoldfastError } from "../../../src/wire/errors.js";
import type { v1 } from "../../../src/wire/index.js";
import { SECOND_US } from "./outages.js";
import type { LeanWorld } from "./world.js";
import { isUnavailable } from "../unavailable.js";

const PEER = { principal: "caller", address: "lean" };
const ATTEMPTS = 4;
/** A copy of a call may arrive so much later. */
const LATE_US = 8 * SECOND_US;
const { LOCK_NOT_GRANTED, UNKNOWN_HANDLE, PRECONDITION_FAILED, DISK_FULL } = ErrorCode;
const EXPECTED = new Set([LOCK_NOT_GRANTED, UNKNOWN_HANDLE, PRECONDITION_FAILED, DISK_FULL]);

type Method<Request, Reply> = (call: HolderCall, request: Request) => Promise<Reply>;

/** Calls the Locks service at random nodes, with short deadlines. The network delivers some calls again, and late. */
export class LocksCaller {
  private readonly released = new Set<string>();
  private readonly process: SimProcess;

  constructor(
    private readonly world: LeanWorld,
    private readonly prng: Prng,
  ) {
    const { sim } = world;
    this.process = new SimProcess(sim, new SimClock(sim, 1, 5_000), sim.seeds.stream("caller of Locks"));
  }

  /** Zero: it was not granted. */
  async acquire(request: v1.IAcquireRequest): Promise<number> {
    const checked: Method<v1.IAcquireRequest, v1.IAcquireReply> = async (call) => {
      const wasReleased = this.released.has(request.holder ?? "");
      if (wasReleased) this.world.sim.tally.situation("Acquire after its holder's Release");
      const reply = await acquire(call, request);
      if (wasReleased) throw new Violation("an ended holder stays ended", `${request.holder} got the lock`);
      return reply;
    };
    return (await this.call(checked, request))?.token ?? 0;
  }

  /** Until when the lock is certain; zero if the call has failed. */
  async renew(request: v1.IRenewRequest): Promise<number> {
    const sentUs = this.world.sim.nowUs;
    const reply = await this.call(renew, request);
    return reply === null ? 0 : sentUs + (reply.validMs ?? 0) * 1_000;
  }

  async release(request: v1.IReleaseRequest): Promise<void> {
    if ((await this.call(release, request)) !== null) this.released.add(request.holder ?? "");
  }

  private async call<Request, Reply>(
    method: Method<Request, Reply>,
    request: Request,
  ): Promise<Reply | null> {
    const { world, prng } = this;
    if (prng.chance(0.3))
      world.follow(world.pause(prng.below(LATE_US)).then(() => this.attempt(method, request)));
    for (let attempt = 0; attempt < ATTEMPTS; attempt++) {
      const reply = await this.attempt(method, request);
      if (reply !== "again") return reply;
      await world.pause(SECOND_US / 20);
    }
    return null;
  }

  private async attempt<Request, Reply>(
    method: Method<Request, Reply>,
    request: Request,
  ): Promise<Reply | null | "again"> {
    const { process, fileNode, lease } = this.prng.pick(this.world.nodes);
    if (!process?.alive || !fileNode || fileNode.core.options.lease !== lease) return "again";
    const gone = new AbortController();
    const call = { node: fileNode, peer: PEER, signal: gone.signal, runtime: process.runtime() };
    const responded = new Promise<Reply>((resolve) =>
      process.bind(() => resolve(method(call, request)))(),
    ).catch((thrown: unknown) => {
      const { code } = HoldfastError.from(thrown);
      if (isUnavailable(code)) return "again" as const;
      if (!EXPECTED.has(code)) this.world.follow(Promise.reject(thrown));
      return null;
    });
    const reply = await within(
      this.process.runtime().scheduler,
      this.prng.pick([2, 500, 3_000, 3_000]),
      responded,
    );
    if (reply !== "late") return reply;
    process.bind(() => gone.abort())();
    return "again";
  }
}

import { ErrorCode, HoldfastError, type KeyContext } from "../../../src/client/index.js";
import { Violation } from "../../../src/testing/sim/index.js";
import type { Prng } from "../../../src/testing/sim/prng.js";
import type { v1 } from "../../../src/wire/index.js";
import { expected, Mistake, transferKeys } from "./group-program.js";
import { SECOND_US } from "./outages.js";
import { Owner, TASKS } from "./owner.js";
import { OwnersOracle, passes } from "./owners-oracle.js";
import type { LeanWorld } from "./world.js";

export const OWNER_SITUATIONS = [
  "function of own never finished",
  "idle key left a server before its work had ended",
  "kept context of a key outlived its owner",
  "nested call joined a recalled key",
  "store rejected because the state had changed",
];

const COUNTERS = Array.from({ length: 6 }, (_, i) => `counter/${i}`);
const BRIEF = ["brief/0", "brief/1"];
const TTL = { ttlMs: 1_500 };
/** A recall lapses 5 s after a transfer has failed, which takes 15 s, and the default lease comes on top. */
const BOUND_US = 45 * SECOND_US;
/** For what waits for no timeout. */
const SOON_US = 3 * SECOND_US;

/** As with the holders, the low seeds stay as they are. */
export const hasOwners = (seed: number) => seed >= 1_000 && seed % 3 === 1;

const valueOf = ({ state }: KeyContext) => Number(Buffer.from(state).toString());
const never = () => new Promise<never>(() => {});

/**
 * Three servers on `own` with `balance`, whose programs are careless. Their functions race on counters, nest calls, throw, ignore
 * their signals and never finish. The servers are killed, paused, cut off and made to leave, and an operator moves their keys.
 */
export class Owners {
  private readonly oracle: OwnersOracle;
  private readonly servers = new Map<string, Owner>();
  private readonly hasOperator: boolean;
  private lives = 0;
  private payments = 0;
  private isOver = false;

  constructor(
    private readonly world: LeanWorld,
    private readonly prng: Prng,
  ) {
    this.oracle = new OwnersOracle(world);
    this.hasOperator = prng.chance(0.6);
  }

  start(): void {
    for (const name of ["o1", "o2", "o3"]) this.startServer(name);
    for (let i = 0; i < 2; i++) this.world.follow(this.sendRequests());
  }

  private startServer(name: string): void {
    const prng = this.world.sim.seeds.stream(`${name}.${++this.lives}`);
    this.servers.set(name, new Owner(name, this.world, prng, this.oracle, () => this.startServer(name)));
  }

  /** The server that has the key, as far as the leader knows, or else any. */
  private serverOf(key: string): Owner {
    const owner = this.world.leader()?.state.key(key)?.owner;
    return this.servers.get(owner ?? "") ?? this.prng.pick([...this.servers.values()]);
  }

  private async sendRequests(): Promise<void> {
    const { world, prng } = this;
    for (; !this.isOver; await world.pause(prng.exponential(0.4 * SECOND_US))) {
      const key = prng.pick(prng.chance(0.25) ? BRIEF : COUNTERS);
      const server = this.serverOf(prng.chance(0.8) ? key : "");
      const lifetime = BRIEF.includes(key) ? TTL : {};
      const request = () => server.own(key, (context) => this.handle(server, context, 0), lifetime);
      for (let copies = prng.pick([1, 1, 3]); copies > 0; copies--)
        world.follow(server.call(request).catch(expected));
    }
  }

  private async handle(server: Owner, context: KeyContext, depth: number): Promise<void> {
    const { world, prng } = this;
    const before = valueOf(context);
    await server.sleep(prng.exponential(prng.pick([1_000, 50_000, SECOND_US])));
    if (prng.chance(0.01)) {
      world.sim.tally.situation("function of own never finished");
      await never();
    }
    if (prng.chance(0.05)) throw new Mistake();
    if (depth < 2 && prng.chance(0.2)) {
      const key = prng.chance(0.7) ? context.key : prng.pick(COUNTERS);
      await server.own(key, (inner) => this.handle(server, inner, depth + 1));
    }
    if (prng.chance(0.1)) await this.pay(server);
    if (COUNTERS.includes(context.key)) await this.add(context, before);
    // It also goes on after its function has ended.
    if (prng.chance(0.1) && COUNTERS.includes(context.key))
      world.follow(
        server.sleep(prng.below(SECOND_US)).then(() => this.add(context, valueOf(context)).catch(expected)),
      );
  }

  private async add(context: KeyContext, before: number): Promise<void> {
    await context.store(Buffer.from(String(before + 1))).catch((error: unknown) => {
      if (error instanceof HoldfastError && error.code === ErrorCode.PRECONDITION_FAILED)
        this.world.sim.tally.situation("store rejected because the state had changed");
      throw error;
    });
    this.oracle.acknowledged(context.key, before + 1);
  }

  private pay({ keys }: Owner): Promise<unknown> {
    const steps = { fingerprint: null, ttlMs: 5_000, intent: () => null, effect: () => null };
    return keys.once(`owners-payment/${++this.payments}`, steps);
  }

  /** Perhaps harms a server, or moves its keys. */
  disturb(): void {
    const { prng } = this;
    const key = prng.pick([...COUNTERS, ...TASKS]);
    const server = this.serverOf(key);
    server.disturb(prng);
    if (this.hasOperator && prng.chance(0.4))
      this.transfer({ ...prng.pick([{ node: server.name }, { key }]), force: prng.chance(0.3) });
  }

  private transfer(what: v1.ITransferRequest): void {
    this.oracle.isUnasked = false;
    transferKeys(this.world, this.prng, what);
  }

  /** The faults are over. Every name is served again, and the servers know what they have. */
  async check(): Promise<void> {
    const { world } = this;
    this.isOver = true;
    for (const key of [...COUNTERS, ...BRIEF]) {
      // Slow functions may still be adding.
      const least = this.oracle.least(key);
      const value = await this.served(key, BOUND_US);
      if (value < least) throw new Violation("no lost update", `${key} has gone back to ${value}`);
    }
    await world.within(BOUND_US, "every name is served", () => this.unsettled());
    await (this.prng.chance(0.25) ? this.outlastsRecall() : this.finishesDuringRecall());
    await world.within(BOUND_US, "every name is served", () => this.unsettled());
  }

  /** Returns the key's value, once a function has run under it that was not asked to end. */
  private async served(key: string, boundUs: number, notAt?: Owner): Promise<number> {
    let value: number | undefined;
    let nextUs = 0;
    const read = (context: KeyContext) => context.signal.aborted || (value = valueOf(context));
    await this.world.within(boundUs, "every name is served", () => {
      const server = this.serverOf(key);
      if (value !== undefined || server === notAt || this.world.sim.nowUs < nextUs)
        return value === undefined ? [`${key} is not served`] : [];
      nextUs = this.world.sim.nowUs + SECOND_US / 2;
      this.world.follow(server.call(() => server.own(key, read)).catch(expected));
      return [`${key} is not served`];
    });
    return value ?? 0;
  }

  private unsettled(): string[] {
    const state = this.world.leader()?.state;
    const servers = [...this.servers.values()];
    const works = (key: string) =>
      servers.some(({ working, process }) => process.alive && working.get(key)?.signal.aborted === false);
    const problems = TASKS.filter((key) => !works(key)).map((key) => `${key} does not run`);
    if ([...(state?.operations() ?? [])].some((each) => each.state === "running" && each.items[0]?.keys))
      problems.push("a transfer still runs");
    for (const { name, cache, keys, process, isLeaving } of servers) {
      if (!process.alive || isLeaving || keys.leaseLeftMs() <= 0) problems.push(`${name} does not serve`);
      const has = [...(state?.keysOf(name) ?? [])].map(({ key }) => key ?? "");
      if (has.sort().join() !== [...cache].sort().join())
        problems.push(`${name} has ${has.join()}, and was told of ${[...cache].sort().join()}`);
    }
    return problems;
  }

  /** A function ignores a peer's claim for good. Its key serves again once that peer has given up. */
  private async outlastsRecall(): Promise<void> {
    const [server, peer] = this.prng.shuffle([...this.servers.values()]) as [Owner, Owner];
    const { epoch } = await server.call(
      () => new Promise<KeyContext>((begun) => void server.own("stuck", (key) => (begun(key), never()))),
    );
    this.oracle.isUnasked = false;
    const claim = () => peer.keys.claim("stuck", new Uint8Array(0), { expectEpoch: epoch, deadlineMs: 500 });
    await peer.call(claim).catch(expected);
    await this.served("stuck", 3 * SOON_US);
  }

  /** A function is recalled, and then needs `own` and `once` to end. Meanwhile a server that leaves gives its idle keys away. */
  private async finishesDuringRecall(): Promise<void> {
    const { world, prng } = this;
    const server = prng.pick([...this.servers.values()]);
    const leaves = prng.chance(0.6);
    let [stage, mayEnd] = ["begin", false];
    const work = async (context: KeyContext) => {
      await server.own("idle", () => undefined);
      for (stage = "be recalled"; !context.signal.aborted; ) await server.sleep(10_000);
      stage = "finish its steps";
      await server.own("last", (inner) => server.own("last", () => inner.store(Buffer.from("1"))));
      await this.pay(server);
      world.sim.tally.situation("nested call joined a recalled key");
      for (stage = "end"; !mayEnd; ) await server.sleep(10_000);
      if (!passes(context))
        throw new Violation("running work finishes", "its key has gone before it has ended");
    };
    const failed = (error: unknown) =>
      this.oracle.fail("running work finishes", `it could not ${stage}: ${String(error)}`);
    world.follow(server.call(() => server.own("last", work)).catch(failed));
    const reaches = (next: string) =>
      world.within(SOON_US, "running work finishes", () =>
        stage === next ? [] : [`the function does not ${stage}`],
      );
    await reaches("be recalled");
    if (leaves) world.follow(server.leave(BOUND_US / 1_000));
    else this.transfer({ key: "last" });
    await reaches("end");
    if (leaves) {
      await this.served("idle", SOON_US, server);
      world.sim.tally.situation("idle key left a server before its work had ended");
    }
    mayEnd = true;
    if ((await this.served("last", SOON_US, server)) !== 1)
      throw new Violation("no lost update", "the last store is gone");
    // A function that never finishes would keep it for as long as it may.
    if (leaves) server.kill();
  }
}

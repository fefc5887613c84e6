import {
  checkLinearizable,
  explain,
  type Operation,
  type SequentialModel,
} from "../../../src/testing/linearizability/index.js";
import { Violation } from "../../../src/testing/sim/index.js";
import type { Prng } from "../../../src/testing/sim/prng.js";
import { HoldfastError } from "../../../src/wire/errors.js";
import type { v1 } from "../../../src/wire/index.js";
import { KeyServer, type Ledger, PAYMENT_TTL_MS, type Receipts } from "./key-server.js";
import { note } from "./node.js";
import { SECOND_US } from "./outages.js";
import type { LeanWorld } from "./world.js";

export const KEY_SITUATIONS = [
  "effect of a key outlasted its deadline",
  "key expired and was claimed again",
  "key handed over",
  "key recalled by a claim",
  "repeated request got its stored response",
  "unfinished effect of a key resolved",
];

/** The key whose state the servers store and read themselves, and the one under which they run requests. */
const [STORED, REQUESTS] = ["stored", "requests"];
/** Then a client turns to another server. Its first call goes on. */
const CLIENT_TIMEOUT_US = 2.5 * SECOND_US;
const STEPS_MAX = 2_000_000;

/** A write of 0 is a release: the key then has no state, as before its first store. */
type Access = { readonly write: number } | { readonly read: true };

const keyModel: SequentialModel<number, Access, number> = {
  initial: 0,
  step: (state, input, output) =>
    "write" in input ? input.write : output === null || output === state ? state : null,
  key: String,
};

/**
 * Three file servers on resume keys, with their clients and an operator who moves their keys. One client stores and reads a key's
 * state, and its history must be linearizable. Another sends numbered requests, each of which must take effect exactly once.
 * A third repeats a few payments, each of which must take effect once for as long as its key lives.
 */
export class KeyService {
  private readonly ledger: Ledger = new Map();
  private readonly receipts: Receipts = new Map();
  private readonly servers: KeyServer[];
  private readonly history: Operation<Access, number>[] = [];
  /** By epoch of the stored key: who got it, and when. */
  private readonly grants = new Map<number, string>();
  private responded = 0;
  private stored = 0;
  private isOver = false;

  constructor(
    private readonly world: LeanWorld,
    private readonly prng: Prng,
  ) {
    this.servers = ["s1", "s2", "s3"].map(
      (name) => new KeyServer(name, world, prng, this.ledger, this.receipts, name === "s3"),
    );
  }

  start(): void {
    for (const server of this.servers) server.start();
    this.world.follow(this.sendRequests());
    this.world.follow(this.storeStates());
    this.world.follow(this.sendPayments());
  }

  /** Perhaps harms a server, or moves its keys. */
  disturb(): void {
    const { world, prng } = this;
    const owner = world.leader()?.state.key(prng.pick([STORED, REQUESTS]))?.owner;
    const server = this.servers.find(({ name }) => name === owner) ?? prng.pick(this.servers);
    const forUs = prng.below(4 * SECOND_US);
    const harm = {
      killed: () => {
        server.kill();
        return () => server.start();
      },
      paused: () => server.pause(),
      "cut off": () => {
        server.cutOff(forUs);
        return () => undefined;
      },
    };
    const [kind, begin] = prng.pick(Object.entries(harm));
    if (prng.chance(0.25)) world.outages.begin(`file server ${kind}`, [], forUs, begin());
    if (prng.chance(0.2)) this.transfer(server.name);
    if (prng.chance(0.3))
      world.follow(this.recall(prng.pick(this.servers), prng.pick([STORED, REQUESTS])).catch(expected));
  }

  /** A server asks the living owner for a key, whatever that is doing under it. */
  private async recall(server: KeyServer, key: string): Promise<void> {
    const { owner, epoch } = this.world.leader()?.state.key(key) ?? {};
    if (!epoch || owner === server.name) return;
    await server.call((keys) => keys.claim(key, new Uint8Array(0), { expectEpoch: epoch }));
    this.world.sim.tally.situation("key recalled by a claim");
  }

  private transfer(node: string): void {
    const { world, prng } = this;
    const what = prng.pick<v1.ITransferRequest>([{ node }, { key: STORED }, { key: REQUESTS }]);
    const request = {
      ...what,
      force: prng.chance(0.5),
      reason: "balance",
      operationId: `keys-${world.sim.nowUs}`,
    };
    note(world.sim, `operator: transfers ${JSON.stringify(request)}`);
    const begun = prng.pick(world.nodes).transfers?.begin(request);
    world.follow(Promise.resolve(begun).catch(expected));
  }

  /** What has to happen from now on to show that the service works. */
  progress(): () => string[] {
    const { responded, stored } = this;
    return () => [
      ...(this.responded > responded ? [] : [`request ${responded + 1} under a key has no response`]),
      ...(this.stored > stored ? [] : ["no store under a key succeeds"]),
    ];
  }

  /** A call at one server, as its client sees it: undefined after an error or the timeout, and then the next server to try. */
  private async attempt<T>(server: KeyServer, call: Promise<T>): Promise<{ result?: T; next: KeyServer }> {
    const next = this.prng.pick(this.servers);
    const redirected = (error: unknown) => {
      expected(error);
      const address = error instanceof HoldfastError ? error.extras.owner?.grpcAddress : undefined;
      return { next: this.servers.find(({ name }) => name === address) ?? next };
    };
    const timeout = this.world.pause(CLIENT_TIMEOUT_US).then(() => ({ next }));
    const outcome = call.then((result) => ({ result, next: server }), redirected);
    this.world.follow(outcome);
    return Promise.race([outcome, timeout]);
  }

  private async sendRequests(): Promise<void> {
    const { world, prng } = this;
    for (let server = prng.pick(this.servers); !this.isOver; await world.pause(prng.exponential(200_000))) {
      // A client that has missed a response sends its request again.
      const isRepeat = this.responded > 0 && prng.chance(0.2);
      const request = this.responded + (isRepeat ? 0 : 1);
      const { result, next } = await this.attempt(server, server.append(REQUESTS, request));
      server = next;
      if (result === undefined) continue;
      if (result !== request)
        throw new Violation("exactly once", `request ${request} has the response ${result}`);
      if (isRepeat) world.sim.tally.situation("repeated request got its stored response");
      this.responded = request;
    }
  }

  private async sendPayments(): Promise<void> {
    const { world, prng } = this;
    for (; !this.isOver; await world.pause(prng.exponential(400_000))) {
      const [server, key] = [prng.pick(this.servers), `payment/${prng.below(3)}`];
      const { result } = await this.attempt(server, server.pay(key));
      if (result && !this.receipts.has(key))
        throw new Violation("exactly once", `${key} has a response, and no effect`);
    }
  }

  /** Cluster time follows the clocks of the leaders, which may run a little fast. */
  private checkPayments(): void {
    for (const [key, written] of this.receipts) {
      const timesUs = [...written.values()];
      if (timesUs.some((atUs, i) => atUs - (timesUs[i - 1] ?? -Infinity) < 950 * PAYMENT_TTL_MS))
        throw new Violation(
          "exactly once",
          `${key} has taken effect twice in its time to live: at ${timesUs.join()}`,
        );
      if (timesUs.length > 1) this.world.sim.tally.situation("key expired and was claimed again");
    }
  }

  private async storeStates(): Promise<void> {
    const { world, prng } = this;
    let serial = 0;
    for (let server = prng.pick(this.servers); !this.isOver; await world.pause(prng.exponential(150_000))) {
      const input: Access = prng.chance(0.4) ? { read: true } : { write: prng.chance(0.1) ? 0 : ++serial };
      const { result, next } = await this.attempt(server, this.access(server, input));
      server = next;
      if (result !== undefined && "write" in input) this.stored++;
    }
  }

  private access(server: KeyServer, input: Access): Promise<number> {
    return server.call(async (keys, epochs) => {
      if ("read" in input)
        return this.record(input, async () =>
          Number(Buffer.from((await keys.get(STORED))?.state ?? []).toString()),
        );
      const epoch = epochs.get(STORED) ?? this.granted(await keys.claim(STORED, new Uint8Array(0)));
      epochs.delete(STORED);
      return this.record(input, async () => {
        if (input.write === 0) await keys.release(STORED, epoch);
        else
          epochs.set(STORED, (await keys.store(STORED, epoch, Buffer.from(String(input.write)))).epoch ?? 0);
        return input.write;
      });
    });
  }

  private granted({ epoch, owner, ownerIncarnation, ownedRevision }: v1.IResumeKeyRecord): number {
    const grant = `${owner}/${ownerIncarnation} at revision ${ownedRevision}`;
    const first = this.grants.get(epoch ?? 0) ?? grant;
    if (first !== grant)
      throw new Violation("epochs never repeat", `${first} and ${grant} have epoch ${epoch}`);
    this.grants.set(epoch ?? 0, grant);
    return epoch ?? 0;
  }

  /** A call stays in the history with an unknown outcome unless it returns, or fails with a definite error. */
  private async record(input: Access, call: () => Promise<number>): Promise<number> {
    const { sim } = this.world;
    const open = { client: this.history.length, input, callUs: sim.nowUs, returnUs: Infinity, output: null };
    this.history.push(open);
    try {
      const output = await call();
      this.history[this.history.indexOf(open)] = { ...open, returnUs: sim.nowUs, output };
      return output;
    } catch (error) {
      const isDefinite = error instanceof HoldfastError && error.codeName !== "OUTCOME_UNKNOWN";
      if (isDefinite) this.history.splice(this.history.indexOf(open), 1);
      throw error;
    }
  }

  check(): void {
    this.isOver = true;
    const { sim } = this.world;
    const effects = this.ledger.get(REQUESTS) ?? [];
    if (effects.length < this.responded || effects.some((request, i) => request !== i + 1))
      throw new Violation(
        "exactly once",
        `${this.responded} requests have responses, and the effects are ${effects.join()}`,
      );
    this.checkPayments();
    const { verdict, longest } = checkLinearizable(this.history, keyModel, STEPS_MAX);
    const told = ({ input, output, callUs, returnUs }: Operation<Access, number>) =>
      `${JSON.stringify(input)} from ${callUs} to ${returnUs}: ${output}`;
    if (verdict !== "linearizable")
      throw new Violation(
        "linearizable keys",
        `the history is ${verdict}${explain(this.history, longest, told)}`,
      );
    const operations = [...(this.world.leader()?.state.operations() ?? [])];
    if (operations.some(({ forced, items }) => !forced && items[0]?.keysMoved))
      sim.tally.situation("key handed over");
  }
}

/** A server may reject a call or be down. Anything else that it throws is a finding. */
function expected(error: unknown): void {
  if (!(error instanceof HoldfastError)) throw error;
}

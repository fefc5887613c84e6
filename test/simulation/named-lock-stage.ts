import assert from "node:assert/strict";
import {
  type ClientNetwork,
  type ClientOptions,
  connectOver,
  HoldfastError,
  type Session,
} from "../../src/client/index.js";
import type { HolderCall } from "../../src/protocols/grpc/lock-holders.js";
import { SimClock, SimProcess, Simulation } from "../../src/testing/sim/index.js";
import { seedOr } from "../soak.js";
import type { LeanNode } from "./lean/node.js";
import { LeanWorld } from "./lean/world.js";
import { isUnavailable } from "./unavailable.js";

export const PEER = { principal: "tester", address: "test" };

interface CallOptions {
  readonly signal?: AbortSignal;
  readonly principal?: string;
}

export interface Program {
  readonly session: Session;
  readonly process: SimProcess;
  /** In the network. */
  readonly place: number;
  cutOff(isCut?: boolean): void;
}

/** A simulated cluster with the default timing, and no fault but those that a test makes. */
export class Stage {
  readonly world = new LeanWorld(new Simulation(seedOr(1)));
  private nextPlace = 100;

  static play(script: (stage: Stage) => Promise<void>): () => Promise<void> {
    return () => {
      const stage = new Stage();
      return stage.world.run(stage.start().then(() => script(stage)));
    };
  }

  private async start(): Promise<void> {
    const { nodes } = this.world;
    for (const node of nodes) node.start();
    await this.until("all nodes serve", () => nodes.every((node) => node.serves));
  }

  get nowMs(): number {
    return this.world.sim.nowUs / 1000;
  }

  get state() {
    return this.world.leader()?.state ?? assert.fail("no leader");
  }

  pass(ms: number): Promise<void> {
    return this.world.pause(ms * 1000);
  }

  until(what: string, condition: () => boolean): Promise<void> {
    return this.world.within(30_000_000, "test", () => (condition() ? [] : [`not yet: ${what}`]));
  }

  /** The latest log entry that the leader has applied. */
  get revision(): number {
    return this.world.leader()?.appliedIndex ?? assert.fail("no leader");
  }

  waiters(count: number): Promise<void> {
    const waiting = () =>
      [...this.state.lockClaims()].filter(({ token, away }) => token === 0 && !away).length +
      [...this.state.pending()].length;
    return this.until(`${count} wait`, () => !!this.world.leader() && waiting() === count);
  }

  process(): SimProcess {
    const { sim } = this.world;
    return new SimProcess(sim, new SimClock(sim, 1, 5_000), sim.seeds.stream(`program ${this.nextPlace++}`));
  }

  async program(
    at: number,
    options: Partial<ClientOptions> = {},
    wrap = (network: ClientNetwork) => network,
  ): Promise<Program> {
    const { streams, addresses, network, nodes } = this.world;
    const process = this.process();
    const place = this.nextPlace;
    const session = await connectOver(wrap(streams.clientNetwork(place, process)), process.runtime(), {
      nodes: addresses.slice(at, at + 1),
      ...options,
    });
    const cutOff = (isCut = true) => {
      for (const { id } of nodes) {
        network.block(place, id, isCut);
        network.block(id, place, isCut);
      }
    };
    return { session, process, place, cutOff };
  }

  ownerOf({ session }: Program): LeanNode {
    return this.world.node(session.owner) ?? assert.fail("no owner");
  }

  isolate(node: LeanNode, isCut = true): void {
    for (const { id } of this.world.nodes.filter((other) => other !== node)) {
      this.world.network.block(node.id, id, isCut);
      this.world.network.block(id, node.id, isCut);
    }
  }

  /** A call of the Locks service at a node, repeated as gRPC would. */
  async call<Request, Reply>(
    at: string,
    method: (call: HolderCall, request: Request) => Promise<Reply>,
    request: Request,
    { signal = new AbortController().signal, principal = "tester" }: CallOptions = {},
  ): Promise<Reply> {
    for (let tries = 1; ; tries++) {
      const node = this.world.node(at)?.fileNode ?? assert.fail(at);
      try {
        return await method(
          { node, peer: { ...PEER, principal }, signal, runtime: this.process().runtime() },
          request,
        );
      } catch (error) {
        if (!isUnavailable(HoldfastError.from(error).code) || signal.aborted || tries === 10) throw error;
      }
      await this.pass(500);
    }
  }
}

export function codeOf(call: Promise<unknown>): Promise<string> {
  return call.then(
    () => "success",
    (error: unknown) => HoldfastError.from(error).codeName,
  );
}

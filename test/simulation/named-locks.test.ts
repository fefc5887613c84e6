import assert from "node:assert/strict";
import { type ClientOptions, connectOver, HoldfastError, type Session } from "../../src/client/index.js";
import type { FileNode } from "../../src/filenode/api.js";
import { acquire, type HolderCall, release, renew } from "../../src/protocols/grpc/lock-holders.js";
import { UnaryCalls } from "../../src/protocols/stateless-sessions.js";
import { SimClock, SimProcess, Simulation } from "../../src/testing/sim/index.js";
import { isUnavailable } from "../../src/wire/grpc-errors.js";
import { v1 } from "../../src/wire/index.js";
import { seedOr } from "../soak.js";
import type { LeanNode } from "./lean/node.js";
import { runLean } from "./lean/run.js";
import { LeanWorld } from "./lean/world.js";

const BYTE = { offset: 0, length: 1 };
const PEER = { principal: "tester", address: "test" };

interface Program {
  readonly session: Session;
  readonly process: SimProcess;
  cutOff(isCut?: boolean): void;
}

/** A simulated cluster with the default timing, and no fault but those that a test makes. */
class Stage {
  readonly world = new LeanWorld(new Simulation(seedOr(1)));
  readonly fileNodes = new Map<string, FileNode>();
  private nextPlace = 100;

  static play(script: (stage: Stage) => Promise<void>): () => Promise<void> {
    return () => {
      const stage = new Stage();
      return stage.world.run(stage.start().then(() => script(stage)));
    };
  }

  private async start(): Promise<void> {
    const { streams, nodes } = this.world;
    const listen = streams.listen.bind(streams);
    streams.listen = (address, listener) => {
      if (listener) this.fileNodes.set(listener.node, listener.fileNode);
      listen(address, listener);
    };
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

  waiters(count: number): Promise<void> {
    return this.until(
      `${count} wait`,
      () => !!this.world.leader() && [...this.state.pending()].length === count,
    );
  }

  process(): SimProcess {
    const { sim } = this.world;
    return new SimProcess(sim, new SimClock(sim, 1, 5_000), sim.seeds.stream(`program ${this.nextPlace++}`));
  }

  async program(at: number, options: Partial<ClientOptions> = {}): Promise<Program> {
    const { streams, addresses, network, nodes } = this.world;
    const process = this.process();
    const place = this.nextPlace;
    const session = await connectOver(streams.clientNetwork(place, process), process.runtime(), {
      nodes: addresses.slice(at, at + 1),
      ...options,
    });
    const cutOff = (isCut = true) => {
      for (const { id } of nodes) {
        network.block(place, id, isCut);
        network.block(id, place, isCut);
      }
    };
    return { session, process, cutOff };
  }

  ownerOf({ session }: Program): LeanNode {
    return this.world.node(session.owner) ?? assert.fail("no owner");
  }

  isolate(node: LeanNode): void {
    for (const { id } of this.world.nodes.filter((other) => other !== node)) {
      this.world.network.block(node.id, id, true);
      this.world.network.block(id, node.id, true);
    }
  }

  /** A call of the Locks service at a node, repeated as gRPC would. */
  async call<Request, Reply>(
    at: string,
    method: (call: HolderCall, request: Request) => Promise<Reply>,
    request: Request,
    { signal = new AbortController().signal, principal = "tester" } = {},
  ): Promise<Reply> {
    for (let tries = 1; ; tries++) {
      const node = this.fileNodes.get(at) ?? assert.fail(at);
      try {
        return await method({ node, peer: { ...PEER, principal }, signal }, request);
      } catch (error) {
        if (!isUnavailable(HoldfastError.from(error).code) || signal.aborted || tries === 10) throw error;
      }
      await this.pass(500);
    }
  }
}

function codeOf(call: Promise<unknown>): Promise<string> {
  return call.then(
    () => "success",
    (error: unknown) => HoldfastError.from(error).codeName,
  );
}

describe("a named lock", () => {
  it(
    "has one holder or shared ones, also within a session, and is the lock of release 0.4.0",
    Stage.play(async (stage) => {
      const [a, b] = [await stage.program(0), await stage.program(1)];
      const first = await a.session.lock("nightly");
      assert.deepEqual(
        [await a.session.tryLock("nightly"), await b.session.tryLock("nightly")],
        [null, null],
      );
      const old = await b.session.open("demo:/.locks/nightly", { disposition: "open-if" });
      assert.equal(await old.tryLock(BYTE), false);
      assert.equal(await codeOf(b.session.remove("demo:/.locks/nightly")), "SHARING_VIOLATION");
      await first[Symbol.asyncDispose]();
      await first.release();
      assert.deepEqual([first.lost.aborted, first.leftMs()], [false, 0]);
      const shared = [
        await a.session.lock("nightly", { shared: true }),
        await b.session.tryLock("nightly", { shared: true }),
      ];
      assert.ok(shared.every((lock) => lock !== null && lock.token > first.token));
      assert.equal(await a.session.tryLock("nightly"), null);
      await a.session.close();
      assert.deepEqual([shared[0]?.lost.aborted, first.lost.aborted], [true, false]);
      for (const name of ["", "a/b", "..", "x".repeat(256)])
        assert.equal(await codeOf(b.session.lock(name)), "OBJECT_NAME_INVALID", name);
      assert.equal(await codeOf(b.session.lock("x".repeat(255), { timeoutMs: 1_000 })), "success");
      assert.equal(await codeOf(b.session.lock("a", { timeoutMs: 999 })), "INVALID_ARGUMENT");
    }),
  );

  it(
    "costs one commit to take and one to release, while other nodes have its file open",
    Stage.play(async (stage) => {
      const programs = [await stage.program(0), await stage.program(1), await stage.program(2)];
      for (const { session } of programs) await (await session.lock("busy")).release();
      const tokens: number[] = [];
      for (const { session } of [...programs, ...programs]) {
        const lock = await session.lock("busy");
        tokens.push(lock.token);
        await lock.release();
      }
      // A token is the grant's place in the log.
      assert.deepEqual(
        tokens.slice(1).map((token, i) => token - (tokens[i] ?? 0)),
        [2, 2, 2, 2, 2],
      );
      const held = await programs[0]?.session.lock("busy");
      const next = programs[1]?.session.lock("busy");
      await stage.waiters(1);
      await held?.release();
      assert.equal((await next)?.token, (held?.token ?? 0) + 2, "the release's own commit passes it on");
    }),
  );

  for (const fault of ["cut off", "blocked"])
    it(
      `tells a holder that is ${fault} first, and passes on at its timeout`,
      Stage.play(async (stage) => {
        const [a, b] = [await stage.program(0), await stage.program(1)];
        const { lost } = await a.session.lock("leader", { timeoutMs: 3_000 });
        let hasHeard = false;
        lost.addEventListener("abort", () => (hasHeard = true));
        await stage.pass(10_000);
        assert.equal(lost.aborted, false);
        if (fault === "blocked") a.process.pause(true);
        else a.cutOff();
        const sinceMs = stage.nowMs;
        await b.session.lock("leader");
        const tookMs = stage.nowMs - sinceMs;
        assert.ok(tookMs > 2_500 && tookMs < 3_300, `${tookMs} ms`);
        assert.equal(hasHeard, fault === "cut off");
        assert.throws(() => lost.throwIfAborted(), /no node has confirmed the lock/);
        a.process.pause(false);
        a.cutOff(false);
        assert.equal(await a.session.tryLock("leader"), null);
      }),
    );

  it(
    "tells the holder of a range too, whose handle goes on if the cluster has kept it",
    Stage.play(async (stage) => {
      const a = await stage.program(0);
      const handle = await a.session.open("demo:/ranges", { disposition: "open-if", timeoutMs: 3_000 });
      await handle.lock(BYTE);
      const { lost } = handle;
      for (const node of stage.world.nodes) node.crash(false);
      await stage.pass(3_000);
      assert.equal(lost.aborted, true);
      for (const node of stage.world.nodes) node.start();
      await handle.write(0, Uint8Array.of(1));
      await handle.unlock(BYTE);
      await handle.lock(BYTE);
      assert.equal(handle.lost.aborted, false);
    }),
  );

  it(
    "outlasts failovers with its waiters' order, and passes by a waiter that has died",
    Stage.play(async (stage) => {
      const a = await stage.program(0);
      const held = await a.session.lock("queue");
      const order: number[] = [];
      const waiters: Program[] = [];
      for (const i of [0, 1, 2, 3]) {
        const waiter = await stage.program(i % 2);
        waiters.push(waiter);
        waiter.session.lock("queue").then(
          (lock) => (order.push(i), lock.release()),
          () => undefined,
        );
        await stage.waiters(i + 1);
      }
      waiters[1]?.session.abandon();
      await stage.waiters(3);
      stage.ownerOf(a).crash(true);
      await stage.pass(70_000);
      assert.equal(held.lost.aborted, false);
      await held.release();
      await stage.pass(1_000);
      assert.deepEqual(order, [0, 2, 3]);
    }),
  );

  it(
    "is waited for, or tried, while its crashed holder times out",
    Stage.play(async (stage) => {
      const [a, b] = [await stage.program(0), await stage.program(1, { deadlineMs: 2_000 })];
      await (await a.session.lock("idle")).release();
      await a.session.lock("held", { timeoutMs: 20_000 });
      a.session.abandon();
      await stage.pass(500);
      assert.notEqual(await b.session.tryLock("idle"), null);
      assert.equal(await b.session.tryLock("held"), null);
      assert.equal(await codeOf(b.session.lock("held", { deadlineMs: 5_000 })), "DEADLINE_EXCEEDED");
      await b.session.lock("held", { deadlineMs: 20_000 });
    }),
  );

  it(
    "is not granted after a wait has timed out at a node that is cut off",
    Stage.play(async (stage) => {
      const [a, b] = [await stage.program(0), await stage.program(1)];
      const open = ({ session }: Program) => session.open("demo:/late", { disposition: "open-if" });
      const [held, wanted] = [await open(a), await open(b)];
      await held.lock(BYTE);
      const waited = codeOf(wanted.lock(BYTE, { deadlineMs: 1_000 }));
      await stage.pass(900);
      stage.isolate(stage.ownerOf(b));
      assert.equal(await waited, "OUTCOME_UNKNOWN");
      await stage.pass(6_000);
      await held.unlock(BYTE);
      assert.equal(await held.tryLock(BYTE), true);
    }),
  );

  it(
    "holds up no other lock of a session that waits for many",
    Stage.play(async (stage) => {
      const [a, b] = [await stage.program(0), await stage.program(1)];
      const names = Array.from({ length: 34 }, (_, i) => `many ${i}`);
      const held = await Promise.all(names.map((name) => a.session.lock(name)));
      const waits = names.map((name) => b.session.lock(name));
      await stage.waiters(32);
      await b.session.lock("free", { deadlineMs: 1_000 });
      const queued = [...stage.state.pending()].map(({ path }) => path);
      const beyond = names.findIndex((name) => !queued.includes(`.locks/${name}`));
      await held[beyond]?.release();
      await waits[beyond];
      await Promise.all(held.map((lock) => lock.release()));
      await Promise.all(waits);
    }),
  );
});

describe("holders of a named lock in the lean world", () => {
  it("never overlap, although they act on `lost` alone", async () => {
    let handovers = 0;
    for (const seed of [1_008, 1_011]) {
      const { failure, tally } = await runLean(seed);
      assert.equal(failure, null, `make sim WORLD=lean SEED=${seed}`);
      handovers += tally.situations.get("named lock passed on from a holder that knew first") ?? 0;
    }
    assert.ok(handovers > 0);
  });
});

describe("a fencing token", () => {
  it(
    "keeps a former leader out after the close, a restart of all nodes and a rename, until the file is deleted",
    Stage.play(async (stage) => {
      const [a, b] = [await stage.program(0), await stage.program(1)];
      const open = async (
        { session }: Program,
        file: string,
        fence: number,
        access: "read" | "all" = "all",
      ) =>
        codeOf(
          session.open(file, { disposition: "open-if", fence, access }).then((handle) => handle.close()),
        );
      await b.session.mkdir("demo:/logs");
      assert.equal(await open(b, "demo:/logs/jobs", 8), "success");
      assert.equal(await open(a, "demo:/logs/jobs", 7), "FILE_FORCED_CLOSED");
      assert.equal(await open(a, "demo:/logs/jobs", 99, "read"), "success");
      await b.session.writeFile("demo:/logs/jobs", "another file under the name");
      for (const node of stage.world.nodes) node.crash(true);
      for (const node of stage.world.nodes) node.start();
      await b.session.rename("demo:/logs", "demo:/old");
      assert.equal(await open(a, "demo:/old/jobs", 7), "FILE_FORCED_CLOSED");
      assert.equal(await open(b, "demo:/old/jobs", 8), "success");
      await b.session.remove("demo:/old/jobs");
      assert.equal(await open(a, "demo:/old/jobs", 7), "success");
    }),
  );
});

describe("the Locks service", () => {
  const anna = { name: "leader", holder: "anna's random id", timeoutMs: 3_000 };
  const bert = { ...anna, holder: "bert's random id" };

  it(
    "takes the library's lock, at any node, and each call may be repeated",
    Stage.play(async (stage) => {
      const { session } = await stage.program(0);
      const twice = await Promise.all(["n1", "n2"].map((node) => stage.call(node, acquire, anna)));
      assert.deepEqual([twice[1], await stage.call("n3", acquire, anna)], [twice[0], twice[0]]);
      assert.equal(await session.tryLock("leader"), null);
      for (const waitMs of [0, 500])
        assert.equal(await codeOf(stage.call("n2", acquire, { ...bert, waitMs })), "LOCK_NOT_GRANTED");
      assert.equal(await codeOf(stage.call("n1", renew, bert)), "UNKNOWN_HANDLE");
      await stage.call("n1", release, anna, { principal: "another" });
      assert.deepEqual(await stage.call("n1", renew, anna), { validMs: 2_850 });
      for (const node of ["n2", "n3"]) await stage.call(node, release, anna);
      assert.equal(await codeOf(stage.call("n1", renew, anna)), "UNKNOWN_HANDLE");
      assert.ok(((await session.tryLock("leader"))?.token ?? 0) > (twice[0]?.token ?? Infinity));
      for (const wrong of [
        { holder: "" },
        { holder: "x".repeat(257) },
        { timeoutMs: 999 },
        { timeoutMs: 300_001 },
      ])
        assert.equal(await codeOf(stage.call("n1", acquire, { ...bert, ...wrong })), "INVALID_ARGUMENT");
    }),
  );

  it(
    "keeps a renewed lock through a failover, and gives it away soon after the time that it has promised",
    Stage.play(async (stage) => {
      await stage.call("n1", acquire, anna);
      const gone = new AbortController();
      const givenUp = codeOf(stage.call("n2", acquire, { ...bert, holder: "gone" }, { signal: gone.signal }));
      await stage.waiters(1);
      gone.abort();
      assert.equal(await givenUp, "NOT_READY");
      let grantedAtMs = 0;
      const next = stage.call("n3", acquire, bert).then(() => (grantedAtMs = stage.nowMs));
      let validUntilMs = 0;
      for (let i = 0; i < 8; i++) {
        if (i === 2) stage.world.node("n1")?.crash(true);
        validUntilMs = stage.nowMs + ((await stage.call(i < 2 ? "n1" : "n2", renew, anna)).validMs ?? 0);
        await stage.pass(900);
      }
      await next;
      assert.ok(
        grantedAtMs > validUntilMs && grantedAtMs < validUntilMs + 500,
        `${grantedAtMs - validUntilMs} ms`,
      );
      assert.equal(await codeOf(stage.call("n2", renew, anna)), "UNKNOWN_HANDLE");
    }),
  );
});

describe("a session of unary RPCs", () => {
  it(
    "keeps its handles by any keepalive, also one that reaches the new owner first",
    Stage.play(async (stage) => {
      const unaryAt = (name: string) => {
        const node = stage.fileNodes.get(name) ?? assert.fail(name);
        const calls = new UnaryCalls(node, stage.process().runtime());
        node.onUnattended(() => {});
        return calls;
      };
      const [first, second] = [unaryAt("n1"), unaryAt("n2")];
      const client = { clientGuid: new Uint8Array(16).fill(1), protocolVersion: 1 };
      const { sessionId = 0, resumeToken = null } = await first.openSession(PEER, {
        ...client,
        timeoutMs: 5_000,
      });
      const context = { ...client, sessionId, resumeToken };
      const kind = v1.HandleKind.PERSISTENT;
      const open = {
        share: "demo",
        path: "kept",
        desiredAccess: 3,
        disposition: v1.Disposition.OPEN_IF,
        kind,
      };
      await first.call(PEER, context, { open: { ...open, createGuid: client.clientGuid, timeoutMs: 5_000 } });
      stage.world.node("n1")?.crash(true);
      for (let i = 0; i < 12; i++) {
        await stage.pass(1_000);
        await codeOf(second.call(PEER, context, { stat: { share: "demo", path: "kept" } }));
      }
      const handles = [...stage.state.handlesOfSession(sessionId ?? 0)];
      assert.deepEqual(
        handles.map(({ state, connected }) => [state, connected]),
        [[v1.HandleState.HANDLE_OPEN, true]],
      );
    }),
  );
});

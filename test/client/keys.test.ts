import assert from "node:assert/strict";
import { resolveOptions } from "../../src/client/connection/options.js";
import { ResumeKeys } from "../../src/client/keys/keys.js";
import { ErrorCode, HoldfastError } from "../../src/wire/errors.js";
import type { v1 } from "../../src/wire/index.js";
import { FakeNetwork, NOBODY, type ServerStream } from "./fake-network.js";
import { SEED, World } from "./world.js";

const bytes = (s: string) => new TextEncoder().encode(s);

const members = (addresses: readonly string[]): v1.IMemberRecord[] =>
  addresses.map((grpcAddress, i) => ({ raftId: i + 1, grpcAddress }));

/** The part of a coordinator that promises leases. */
class Promises {
  knowsServer = true;

  accept(stream: ServerStream<v1.IHeartbeatResponse>) {
    return {
      onMessage: (request: v1.IHeartbeatRequest) =>
        stream.send({ sequence: request.sequence ?? 0, granted: this.knowsServer, coordinators: 3 }),
      onClosed() {},
    };
  }
}

/** The part of the coordinator that keeps keys, shared by all its nodes; applies first, answers then. */
class KeyCoordinator {
  readonly keys = new Map<string, v1.IResumeKeyRecord>();
  readonly applied: string[] = [];
  members = members(["n1:1", "n2:1", "n3:1"]);
  refusals = 0;
  isDown = false;
  /** The records of the servers that the cluster has not forgotten. */
  nodes: v1.INodeRecord[] = [{ name: "files-1", incarnation: 3 }];
  /** The disk is full once so many commands are applied. */
  spaceFor = Infinity;
  level = 14;
  /** By sequence number: a copy of a store gets the result of the first. */
  readonly #stored = new Map<number, v1.ICommandResult>();

  accept(stream: ServerStream<v1.ICoordinatorResponse>) {
    return {
      onMessage: (request: v1.ICoordinatorRequest) => stream.send(this.answer(request)),
      onClosed() {},
    };
  }

  protected answer(request: v1.ICoordinatorRequest): v1.ICoordinatorResponse {
    const id = request.id ?? 0;
    if (request.query?.cluster)
      return { id, answer: { members: this.members, cluster: { level: this.level } } };
    if (this.refusals > 0) {
      this.refusals -= 1;
      return { id, error: { code: ErrorCode.NO_QUORUM, message: "no leader" } };
    }
    if (request.query?.nodes) return { id, answer: { nodes: this.nodes } };
    if (request.query) {
      const record = this.keys.get(request.query.key ?? "");
      return { id, answer: { keys: record ? [record] : [] } };
    }
    if (this.applied.length >= this.spaceFor)
      return { id, result: rejected(ErrorCode.DISK_FULL, "the leader's disk is nearly full") };
    return { id, result: this.#apply(request.command ?? {}) };
  }

  #apply(command: v1.ICommand): v1.ICommandResult {
    if (this.isDown) return rejected(ErrorCode.LEASE_LOST, "incarnation 3 of node files-1 was declared down");
    const { claimKey: claim, storeKey: store, releaseKey: release } = command;
    if (claim) {
      const key = claim.key ?? "";
      if (this.keys.has(key)) return rejected(ErrorCode.PRECONDITION_FAILED, "held");
      const { node: owner = "", nodeIncarnation: ownerIncarnation = 0, state = null } = claim;
      this.applied.push(`claim ${key}`);
      return this.#put({ key, owner, ownerIncarnation, state, epoch: 1, version: 1 });
    }
    if (store) {
      const first = this.#stored.get(store.sequence ?? 0);
      if (first) return { ...first, repeated: true };
      const now = this.keys.get(store.key ?? "");
      if (now === undefined) return rejected(ErrorCode.UNKNOWN_KEY, "no such key");
      if (store.epoch !== now.epoch) return rejected(ErrorCode.STALE_EPOCH, "fenced");
      if (store.expectVersion && store.expectVersion !== now.version)
        return rejected(ErrorCode.PRECONDITION_FAILED, `version ${now.version}`);
      this.applied.push(`store ${now.key}`);
      const result = this.#put({ ...now, state: store.state ?? null, version: (now.version ?? 0) + 1 });
      this.#stored.set(store.sequence ?? 0, result);
      return result;
    }
    if (release) {
      if (!this.keys.delete(release.key ?? "")) return rejected(ErrorCode.UNKNOWN_KEY, "no such key");
      this.applied.push(`release ${release.key}`);
    }
    return {};
  }

  #put(record: v1.IResumeKeyRecord): v1.ICommandResult {
    this.keys.set(record.key ?? "", record);
    return { key: record };
  }
}

function rejected(code: ErrorCode, message: string): v1.ICommandResult {
  return { error: { code, message } };
}

/** One that takes and gives several calls in a frame. */
class FramedCoordinator extends KeyCoordinator {
  readonly framesOf: number[] = [];

  override accept(stream: ServerStream<v1.ICoordinatorResponse>) {
    return {
      onMessage: (request: v1.ICoordinatorRequest) => {
        const calls = request.calls?.length ? request.calls : [request];
        this.framesOf.push(calls.length);
        const responses = calls.map((call) => this.answer(call));
        const frameCallsMax = request.frameCallsMax ? 3 : 0;
        stream.send(responses.length === 1 ? { ...responses[0], frameCallsMax } : { answers: responses });
      },
      onClosed() {},
    };
  }
}

describe(`client: resume keys (SEED=${SEED})`, () => {
  function start(coordinator = new KeyCoordinator()) {
    const world = new World();
    const network = new FakeNetwork(world);
    const nodes = ["n1:1", "n2:1", "n3:1"];
    for (const address of nodes) network.add(address, NOBODY, coordinator).heartbeats = new Promises();
    const keys = new ResumeKeys(network, world.runtime, resolveOptions({ nodes }), {
      server: "files-1",
      incarnation: 3,
    });
    const link = (address: string) => network.nodes.get(address) ?? assert.fail();
    return { world, network, coordinator, keys, link };
  }

  /** n1 carries out what it gets and its responses are lost; then it dies. */
  async function loseResponse<T>(started: ReturnType<typeof start>, call: () => Promise<T>): Promise<T> {
    const { world, network, coordinator, link } = started;
    const before = coordinator.applied.length;
    link("n1:1").reachability = "mute";
    const response = call();
    response.catch(() => undefined);
    await world.until(() => coordinator.applied.length > before);
    link("n1:1").reachability = "refuse";
    network.cut("n1:1");
    return world.settle(response);
  }

  it("claims, stores, reads and releases", async () => {
    const { world, keys } = start();
    const claimed = await world.settle(keys.claim("k", bytes("a")));
    const stored = await world.settle(keys.store("k", claimed.epoch ?? 0, bytes("b")));
    assert.equal(stored.version, 2);
    assert.deepEqual(Buffer.from((await world.settle(keys.get("k")))?.state ?? []), Buffer.from("b"));
    await world.settle(keys.release("k", 1));
    assert.equal(await world.settle(keys.get("k")), null);
    keys.close();
  });

  it("puts calls of one turn into frames as large as the node takes, and finds each its answer", async () => {
    const framed = new FramedCoordinator();
    const { world, keys } = start(framed);
    await world.settle(keys.claim("k0", bytes("a")));
    framed.framesOf.length = 0;
    const names = ["k1", "k2", "k3", "k4", "k5"];
    const records = await world.settle(Promise.all(names.map((key) => keys.claim(key, bytes(key)))));
    assert.deepEqual(framed.framesOf, [3, 2]);
    assert.deepEqual(
      records.map(({ key }) => key),
      names,
    );
    keys.close();
  });

  it("sends single calls to a node that does not say that it takes more", async () => {
    const { world, keys, coordinator } = start();
    const names = ["k1", "k2", "k3"];
    await world.settle(Promise.all(names.map((key) => keys.claim(key, bytes(key)))));
    assert.deepEqual(
      coordinator.applied,
      names.map((key) => `claim ${key}`),
    );
    keys.close();
  });

  it("gets its own claim back when the answer was lost with the node", async () => {
    const started = start();
    await started.world.settle(started.keys.register());
    const claimed = await loseResponse(started, () => started.keys.claim("k", bytes("a")));
    assert.equal(claimed.owner, "files-1");
    assert.deepEqual(started.coordinator.applied, ["claim k"]);
  });

  it("knows its own conditional store when the answer was lost, and stores once", async () => {
    const started = start();
    await started.world.settle(started.keys.claim("k", bytes("a")));
    const stored = await loseResponse(started, () =>
      started.keys.store("k", 1, bytes("b"), { expectVersion: 1 }),
    );
    assert.equal(stored.version, 2);
    assert.deepEqual(started.coordinator.applied, ["claim k", "store k"]);
  });

  it("says unknown when the answer was lost and the disk is full by the next try, and only then", async () => {
    const started = start();
    const store = () => started.keys.store("k", 1, bytes("b"));
    await started.world.settle(started.keys.claim("k", bytes("a")));
    started.coordinator.spaceFor = 2;
    await assert.rejects(loseResponse(started, store), { code: ErrorCode.OUTCOME_UNKNOWN });
    await assert.rejects(started.world.settle(store()), { code: ErrorCode.DISK_FULL });
  });

  it("does not take somebody else's change for its own", async () => {
    const { world, keys } = start();
    await world.settle(keys.claim("k", bytes("a")));
    await assert.rejects(
      world.settle(keys.store("k", 1, bytes("b"), { expectVersion: 7 })),
      (error: HoldfastError) => error.code === ErrorCode.PRECONDITION_FAILED,
    );
    await assert.rejects(
      world.settle(keys.store("k", 9, bytes("b"))),
      (error: HoldfastError) => error.code === ErrorCode.STALE_EPOCH,
    );
  });

  it("counts a release as done when the key is gone and the answer was lost", async () => {
    const started = start();
    await started.world.settle(started.keys.claim("k", bytes("a")));
    await loseResponse(started, () => started.keys.release("k", 1));
    assert.deepEqual(started.coordinator.applied, ["claim k", "release k"]);
  });

  it("keeps its node lease while a majority answers, counted from the send time, and no longer", async () => {
    const { world, network, keys, link } = start();
    await world.settle(keys.register());
    await world.until(() => keys.leaseLeftMs() > 0, 1_000);
    await world.pass(5_000);
    assert.ok(keys.leaseLeftMs() > 600 && keys.leaseLeftMs() <= 900, `${keys.leaseLeftMs()} ms left`);
    const down = (address: string) => {
      link(address).reachability = "refuse";
      network.cut(address);
    };
    down("n1:1");
    await world.pass(5_000);
    assert.ok(keys.leaseLeftMs() > 0, "two of three are enough");
    link("n2:1").reachability = "mute";
    await world.pass(1_100);
    assert.ok(keys.leaseLeftMs() <= 0, "one of three is not");
    link("n1:1").reachability = "up";
    await world.until(() => keys.leaseLeftMs() > 0, 2_000);
  });

  it("counts on the coordinators that vote, also when others have taken their places", async () => {
    const { world, network, coordinator, keys, link } = start();
    const learners = members(["n4:1", "n5:1"]).map((member) => ({ ...member, learner: true }));
    coordinator.members = [...coordinator.members, ...learners];
    for (const address of ["n4:1", "n5:1"])
      network.add(address, NOBODY, coordinator).heartbeats = new Promises();
    await world.settle(keys.register());
    await world.until(() => keys.leaseLeftMs() > 0, 1_000);
    const stop = (address: string) => {
      link(address).reachability = "refuse";
      network.cut(address);
    };
    stop("n1:1");
    stop("n2:1");
    await world.pass(1_100);
    assert.ok(keys.leaseLeftMs() <= 0, "one of three voters is no majority, whatever learners say");
    coordinator.members = members(["n3:1", "n4:1", "n5:1"]);
    await world.until(() => keys.leaseLeftMs() > 0, 5_000);
    stop("n3:1");
    await world.pass(5_000);
    assert.ok(keys.leaseLeftMs() > 0, "two of the three that vote by now");
    keys.close();
  });

  it("turns to another node when its own responds to pings and commits nothing", async () => {
    const healthy = new KeyCoordinator();
    const { world, network, keys, link } = start(healthy);
    const removed = new KeyCoordinator();
    network.add("n1:1", NOBODY, removed).heartbeats = link("n2:1").heartbeats;
    await world.settle(keys.register());
    removed.refusals = Infinity;
    await world.settle(keys.claim("k", bytes("a"), { deadlineMs: 5_000 }));
    assert.deepEqual(healthy.applied, ["claim k"]);
    keys.close();
  });

  it("does not register with a cluster below version 14, and says what to do", async () => {
    const { world, coordinator, keys } = start();
    coordinator.level = 13;
    await assert.rejects(world.settle(keys.claim("k", bytes("a"))), {
      code: ErrorCode.UNSUPPORTED_VERSION,
      message: "resume keys need cluster version 14, and this cluster is older",
    });
    assert.deepEqual(coordinator.applied, []);
  });

  it("says at once that its incarnation was declared down", async () => {
    const { world, coordinator, keys } = start();
    coordinator.isDown = true;
    const began = world.runtime.clock.monotonicMs();
    await assert.rejects(
      world.settle(keys.claim("k", bytes("a"))),
      (error: HoldfastError) => error.code === ErrorCode.LEASE_LOST && /declared down/.test(error.message),
    );
    assert.ok(world.runtime.clock.monotonicMs() - began < 1_000);
  });

  it("tells a server that wakes up after the cluster has forgotten it", async () => {
    const world = new World();
    const network = new FakeNetwork(world);
    const coordinator = new KeyCoordinator();
    const promises = new Promises();
    const nodes = ["n1:1", "n2:1", "n3:1"];
    for (const address of nodes) network.add(address, NOBODY, coordinator).heartbeats = promises;
    const lost: ErrorCode[] = [];
    const server = {
      server: "files-1",
      incarnation: 3,
      onLeaseLost: ({ code }: HoldfastError) => lost.push(code),
    };
    const keys = new ResumeKeys(network, world.runtime, resolveOptions({ nodes }), server);
    await world.settle(keys.register());
    await world.pass(5_000);
    assert.equal(lost.length, 0);
    promises.knowsServer = false;
    coordinator.nodes = [];
    await world.until(() => lost.length > 0, 5_000);
    assert.deepEqual(lost, [ErrorCode.LEASE_LOST]);
    keys.close();
  });

  it("waits for a leader, and says unknown when the deadline comes first", async () => {
    const { world, coordinator, keys, link } = start();
    coordinator.refusals = 4;
    await world.settle(keys.claim("k", bytes("a")));
    for (const address of ["n1:1", "n2:1", "n3:1"]) link(address).reachability = "mute";
    await assert.rejects(
      world.settle(keys.store("k", 1, bytes("b"), { deadlineMs: 400 })),
      (error: HoldfastError) => error.code === ErrorCode.OUTCOME_UNKNOWN,
    );
  });
});

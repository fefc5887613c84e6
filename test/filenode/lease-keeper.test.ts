import assert from "node:assert/strict";
import type { CoordinatorClient } from "../../src/coordinator/api.js";
import { type HeartbeatNetwork, LeaseKeeper } from "../../src/filenode/lease/lease-keeper.js";
import { MemoryShare } from "../../src/testing/memory/memory-share.js";
import { type MemoryFaults, MemoryVfs } from "../../src/testing/memory/memory-vfs.js";
import { ErrorCode } from "../../src/wire/errors.js";
import type { v1 } from "../../src/wire/index.js";
import { quiet, TestTime } from "./world.js";
import { linesOf } from "../conditions.js";

/** Three coordinators that answer as they are told to, at once. */
class Coordinators implements HeartbeatNetwork, CoordinatorClient {
  readonly registered: number[] = [];
  readonly heartbeats: v1.IHeartbeatRequest[] = [];
  readonly dead = new Set<string>();
  readonly revoked = new Map<string, number>();
  /** Those on whose hosts the share does not answer either. */
  readonly stalled = new Set<string>();
  names = ["c1", "c2", "c3"];
  private listener: (coordinator: string, response: v1.IHeartbeatResponse) => void = () => {};

  setCoordinators(): void {}
  close(): void {}
  onResponse(listener: (coordinator: string, response: v1.IHeartbeatResponse) => void): void {
    this.listener = listener;
  }
  watch(): () => void {
    return () => {};
  }

  send(coordinator: string, request: v1.IHeartbeatRequest): void {
    if (coordinator === "c1") this.heartbeats.push(request);
    if (this.dead.has(coordinator)) return;
    const incarnation = request.incarnation ?? 0;
    const sequence = request.sequence ?? 0;
    const response: v1.IHeartbeatResponse = { sequence, coordinator, coordinators: this.names.length };
    if (!this.registered.includes(incarnation)) response.error = { code: ErrorCode.UNKNOWN_NODE };
    else if ((this.revoked.get(coordinator) ?? 0) >= incarnation)
      response.error = { code: ErrorCode.LEASE_LOST };
    else response.granted = true;
    if (request.stalledShares?.length && this.stalled.has(coordinator)) response.stalledToo = true;
    this.listener(coordinator, response);
  }

  async execute(command: v1.ICommand): Promise<v1.ICommandResult> {
    this.registered.push(command.registerNode?.node?.incarnation ?? 0);
    return {};
  }

  async query(): Promise<v1.IStateAnswer> {
    return { members: this.names.map((name) => ({ name, grpcAddress: `${name}:1` })) };
  }
}

async function setup(faults?: MemoryFaults, inUse?: () => boolean) {
  const time = new TestTime();
  const coordinators = new Coordinators();
  let incarnation = 4;
  let registrations = 0;
  const keeper = new LeaseKeeper({
    runtime: time.runtime(1),
    coordinator: coordinators,
    network: coordinators,
    shares: new Map([["demo", new MemoryVfs(new MemoryShare(), "n1", faults)]]),
    node: { name: "n1" },
    nextIncarnation: async () => ++incarnation,
    ...(inUse === undefined ? {} : { inUse }),
    onRegistered: () => {
      registrations += 1;
    },
  });
  await keeper.start();
  const pass = async (ms: number) => {
    for (let i = 0; i < ms; i += 50) {
      time.advance(50);
      await quiet();
    }
  };
  await pass(400);
  return { time, coordinators, monitor: keeper, pass, registrations: () => registrations };
}

describe("the keeper of the node lease", () => {
  // Cluster seeds 20, 34 and 67: the largest group ever heard of counted, and its majority was not there any more.
  it("holds the lease when all coordinators but one have been removed", async () => {
    const { coordinators, monitor, pass } = await setup();
    coordinators.names = ["c1"];
    for (const name of ["c2", "c3"]) coordinators.dead.add(name);
    await pass(4000);
    assert.ok(monitor.leftMs() > 0, `${monitor.leftMs()} ms are left`);
  });

  it("registers a new incarnation and holds the lease while a majority answers", async () => {
    const { coordinators, monitor, pass, registrations } = await setup();
    assert.deepEqual(coordinators.registered, [5]);
    assert.equal(registrations(), 1);
    assert.equal(monitor.incarnation, 5);
    coordinators.dead.add("c3");
    await pass(3000);
    assert.ok(monitor.leftMs() > 500, `${monitor.leftMs()} ms left`);
    monitor.stop();
  });

  it("asks three times in a lease where nobody has a session, and bears that two of them are lost", async () => {
    let inUse = false;
    const { coordinators, monitor, pass } = await setup(undefined, () => inUse);
    const asked = async (ms: number) => {
      const before = coordinators.heartbeats.length;
      await pass(ms);
      return coordinators.heartbeats.length - before;
    };
    assert.equal(await asked(3_000), 10);
    coordinators.dead.add("c2").add("c3");
    await asked(600);
    assert.ok(monitor.leftMs() > 0, `${monitor.leftMs()} ms are left`);
    coordinators.dead.clear();
    inUse = true;
    await asked(300);
    assert.equal(await asked(3_000), 15);
    monitor.stop();
  });

  it("asks at the usual pace while it has no lease, also without sessions", async () => {
    const { coordinators, monitor, pass } = await setup(undefined, () => false);
    coordinators.dead.add("c2").add("c3");
    await pass(1_500);
    const before = coordinators.heartbeats.length;
    await pass(3_000);
    assert.equal(coordinators.heartbeats.length - before, 15);
    monitor.stop();
  });

  it("loses it one lease less the margin after the majority went silent, and keeps its incarnation", async () => {
    const { coordinators, monitor, pass } = await setup();
    coordinators.dead.add("c2").add("c3");
    await pass(650);
    assert.ok(monitor.leftMs() > 0);
    await pass(250);
    assert.ok(monitor.leftMs() <= 0);
    coordinators.dead.clear();
    await pass(250);
    assert.ok(monitor.leftMs() > 0);
    assert.deepEqual(coordinators.registered, [5]);
    monitor.stop();
  });

  it("gives up an incarnation that a majority has revoked, tells who serves, and registers the next", async () => {
    const { coordinators, monitor, pass, registrations } = await setup();
    let lost = 0;
    monitor.onLost(() => {
      lost += 1;
    });
    coordinators.revoked.set("c1", 5);
    await pass(1000);
    assert.equal(lost, 0);
    coordinators.revoked.set("c3", 5);
    await pass(1000);
    assert.deepEqual([lost, monitor.incarnation, registrations()], [1, 6, 2]);
    assert.deepEqual(coordinators.registered, [5, 6]);
    assert.ok(monitor.leftMs() > 0);
    monitor.stop();
  });

  // One coordinator has revoked it in a stall, for good; then another dies. No majority is left that would promise, and none
  // that would declare it down: it owned its sessions and served none of them until the dead one came back.
  it("registers anew when its lease has lapsed and one coordinator has revoked it", async () => {
    const { coordinators, monitor, pass } = await setup();
    coordinators.revoked.set("c3", 5);
    await pass(2000);
    assert.deepEqual([monitor.incarnation, monitor.leftMs() > 0], [5, true], "two of three promise");
    coordinators.dead.add("c1");
    await pass(700);
    assert.equal(monitor.incarnation, 5, "what is promised is used up first");
    await pass(800);
    assert.deepEqual(coordinators.registered, [5, 6]);
    assert.ok(monitor.leftMs() > 0, `${monitor.leftMs()} ms are left`);
    monitor.stop();
  });

  it("stops beating while the share does not answer, and begins again when it does", async () => {
    let hung = false;
    const waiting: (() => void)[] = [];
    const { coordinators, monitor, pass } = await setup((operation, _path, phase) => {
      if (!hung || operation !== "sync" || phase !== "before") return;
      return new Promise<void>((resolve) => waiting.push(resolve));
    });
    hung = true;
    await pass(2500);
    assert.equal(monitor.withheld, "a share does not answer");
    assert.ok(monitor.leftMs() <= 0);
    const before = coordinators.heartbeats.length;
    await pass(1000);
    assert.equal(coordinators.heartbeats.length, before);
    hung = false;
    for (const go of waiting) go();
    await pass(1000);
    assert.equal(monitor.withheld, "");
    assert.ok(monitor.leftMs() > 0);
    monitor.stop();
  });

  it("keeps its lease while the share hangs at all nodes, and gives it up once it answers at another", async () => {
    let hung = false;
    const { coordinators, monitor, pass } = await setup(() =>
      hung ? new Promise<void>(() => {}) : undefined,
    );
    for (const name of coordinators.names) coordinators.stalled.add(name);
    hung = true;
    for (let second = 0; second < 30; second++) {
      await pass(1000);
      assert.ok(monitor.leftMs() > 0);
    }
    assert.match(
      linesOf(monitor.conditions()).join(),
      /^share demo: its storage hangs; no other node does better/,
    );
    coordinators.stalled.delete("c3");
    await pass(1200);
    assert.equal(monitor.withheld, "a share does not answer");
    assert.ok(monitor.leftMs() <= 0);
    monitor.stop();
  });

  it("tells another node that the share answers here only after a second of timely writes", async () => {
    let stall: { promise: Promise<void> } | null = null;
    const { monitor, pass } = await setup(
      () => stall?.promise,
      () => false,
    );
    const askedUntilProven = async (mostMs: number) => {
      for (let ms = 0; ms < mostMs; ms += 100) {
        if (!monitor.stalledToo(["demo"])) return ms;
        await pass(100);
      }
      return Infinity;
    };
    let resolve = () => {};
    stall = { promise: new Promise<void>((end) => (resolve = end)) };
    assert.equal(await askedUntilProven(1_400), Infinity);
    stall = null;
    resolve();
    const ms = await askedUntilProven(5_000);
    assert.ok(ms >= 1_000 && ms <= 1_700, `${ms} ms`);
    assert.ok(monitor.stalledToo(["other"]), "of a share that it does not have");
    monitor.stop();
  });

  it("registers again when a share was mounted again", async () => {
    const { coordinators, monitor, pass } = await setup();
    monitor.remounted();
    await pass(400);
    assert.deepEqual(coordinators.registered, [5, 6]);
    monitor.stop();
  });

  it("gets no lease for a new incarnation on a mount that fails, although no other node does better", async () => {
    let isEvicted = false;
    const { coordinators, monitor, pass } = await setup(() => {
      if (isEvicted) throw new Error("ESHUTDOWN");
    });
    for (const name of coordinators.names) coordinators.stalled.add(name);
    isEvicted = true;
    monitor.revoked();
    assert.equal(monitor.withheld, "a share does not answer", "before the first test write has failed");
    await pass(3_000);
    assert.ok(monitor.leftMs() <= 0);
    isEvicted = false;
    await pass(1_000);
    assert.ok(monitor.leftMs() > 0);
    monitor.stop();
  });

  it("has no lease from the moment at which it gives up an incarnation", async () => {
    const { monitor, pass } = await setup();
    const left: number[] = [];
    monitor.onLost(() => left.push(monitor.leftMs()));
    assert.ok(monitor.leftMs() > 0);
    monitor.remounted();
    assert.deepEqual(left, [0]);
    await pass(400);
    assert.ok(monitor.leftMs() > 0);
    monitor.stop();
  });

  it("tries the share rarely without sessions, and as ever from the first one on", async () => {
    let [inUse, hung, syncs] = [false, false, 0];
    const { monitor, pass } = await setup(
      (operation, _path, phase) => {
        if (operation !== "sync" || phase !== "before") return;
        syncs += 1;
        return hung ? new Promise<void>(() => undefined) : undefined;
      },
      () => inUse,
    );
    syncs = 0;
    await pass(6_000);
    assert.deepEqual([syncs, monitor.withheld], [2, ""]);
    [inUse, hung] = [true, true];
    await pass(1_550);
    assert.equal(monitor.withheld, "a share does not answer");
    monitor.stop();
  });

  it("goes on beating while the event loop is late, and does not blame the storage for that", async () => {
    const { time, monitor, pass } = await setup();
    for (let i = 0; i < 5; i++) {
      time.advance(1_600);
      assert.deepEqual([monitor.withheld, linesOf(monitor.conditions())], ["", []]);
      await quiet();
    }
    await pass(600);
    assert.equal(monitor.withheld, "");
    assert.ok(monitor.leftMs() > 0);
    monitor.stop();
  });
});

import assert from "node:assert/strict";
import type { CoordinatorClient } from "../../src/coordinator/api.js";
import { limits } from "../../src/wire/limits.js";
import { LeaseKeeper } from "../../src/filenode/lease/lease-keeper.js";
import { type Scheduler } from "../../src/runtime/index.js";
import { memoryLog, memoryMeter } from "../../src/testing/memory-runtime.js";
import { Prng } from "../../src/testing/sim/prng.js";
import { ErrorCode } from "../../src/wire/errors.js";
import { v1 } from "../../src/wire/index.js";

/** Virtual time that the test moves on in steps. */
class Hours {
  nowMs = 0;
  private readonly due: { atMs: number; run: () => void; off: boolean }[] = [];
  readonly clock = { monotonicMs: () => this.nowMs, wallMs: () => this.nowMs };
  readonly scheduler: Scheduler = {
    after: (delayMs, run) => {
      const timer = { atMs: this.nowMs + delayMs, run, off: false };
      this.due.push(timer);
      return { cancel: () => (timer.off = true) };
    },
    soon: (run) => void this.due.push({ atMs: this.nowMs, run, off: false }),
  };

  async pass(ms: number): Promise<void> {
    for (const end = this.nowMs + ms; this.nowMs < end; this.nowMs += 10) {
      for (const timer of this.due.splice(0))
        if (timer.off) continue;
        else if (timer.atMs <= this.nowMs) timer.run();
        else this.due.push(timer);
      await new Promise((resolve) => setImmediate(resolve));
    }
  }
}

describe("the lease keeper", () => {
  it("finds the coordinators within a lease time when it registers before they are in the state", async () => {
    const hours = new Hours();
    let members: v1.IMemberRecord[] = [];
    const coordinator = {
      execute: async () => ({}),
      query: async () => ({ members }),
    } as unknown as CoordinatorClient;
    const sent: number[] = [];
    const keeper = new LeaseKeeper({
      runtime: {
        clock: hours.clock,
        scheduler: hours.scheduler,
        random: Prng.fromSeed(1),
        log: memoryLog(),
        meter: memoryMeter(),
      },
      coordinator,
      network: {
        setCoordinators: () => {},
        send: () => sent.push(hours.nowMs),
        onResponse: () => {},
      },
      shares: new Map(),
      node: { name: "n1" },
      nextIncarnation: async () => 1,
      onRegistered: () => {},
    });
    await keeper.start();
    await hours.pass(100);
    assert.deepEqual(sent, []);
    members = [{ raftId: 1, name: "n1", grpcAddress: "127.0.0.1:1" }];
    await hours.pass(limits.leaseMsDefault);
    keeper.stop();
    const first = sent.length > 0 ? Math.min(...sent) : Number.POSITIVE_INFINITY;
    assert.ok(first < limits.leaseMsDefault, `first heartbeat at ${first} ms`);
  });

  it("neither counts an incarnation nor registers once it is stopped between two attempts", async () => {
    const hours = new Hours();
    const done: string[] = [];
    const coordinator = {
      execute: async () => {
        done.push("register");
        return { error: { code: ErrorCode.LEASE_LOST, message: "it was declared down" } };
      },
      query: async () => ({ nodes: [{ name: "n1", incarnation: 1, status: v1.NodeStatus.NODE_DOWN }] }),
    } as unknown as CoordinatorClient;
    const { clock, scheduler } = hours;
    const keeper = new LeaseKeeper({
      runtime: { clock, scheduler, random: Prng.fromSeed(1), log: memoryLog(), meter: memoryMeter() },
      coordinator,
      network: { setCoordinators: () => {}, send: () => {}, onResponse: () => {} },
      shares: new Map(),
      node: { name: "n1" },
      nextIncarnation: async () => done.push("count"),
      onRegistered: () => {},
    });
    const rejected = assert.rejects(keeper.start(), { code: ErrorCode.LEASE_LOST });
    await hours.pass(10);
    keeper.stop();
    await hours.pass(limits.leaseMsDefault);
    await rejected;
    assert.deepEqual(done, ["count", "register"]);
  });
});

import assert from "node:assert/strict";
import { KernelGate } from "../../src/vfs/kernel-gate.js";
import { shareGate, ShareRoot } from "../../src/vfs/share-gate.js";
import { ThreadBudget, threadsForShares } from "../../src/vfs/thread-budget.js";
import { MemoryShare } from "../../src/testing/memory/memory-share.js";
import { MemoryVfs } from "../../src/testing/memory/memory-vfs.js";
import { Signal } from "../../src/runtime/signal.js";
import { Prng } from "../../src/testing/sim/prng.js";
import { ErrorCode } from "../../src/wire/errors.js";
import { quiet, TestLease, TestTime } from "../filenode/world.js";
import { seedsOr } from "../soak.js";

/** A share on which calls on paths that begin with "hung" wait until `release`. */
function hanging(budget: ThreadBudget, group: string, lease = new TestLease(1)) {
  const released = new Signal();
  const seen = { inKernel: 0, calls: 0, hangs: true };
  const plain = new MemoryVfs(new MemoryShare(), "n1", async (_operation, path, phase) => {
    if (phase !== "before" || !path.startsWith("hung")) return;
    seen.calls += 1;
    seen.inKernel += 1;
    if (seen.hangs) await released.next();
    seen.inKernel -= 1;
  });
  const release = () => {
    seen.hangs = false;
    released.fire();
  };
  const changes = { inFlight: 0 };
  const root = new ShareRoot(group).replace(plain);
  return {
    vfs: shareGate(root, { budget, group: () => group }, { name: "n1", lease, changes }),
    changes,
    plain,
    seen,
    release,
  };
}

describe("calls into a share that hangs", () => {
  it("leave threads of the pool for the node's own disk", () => {
    const sizes = [undefined, "", "many", "1", "2", "16", "128"];
    assert.deepEqual(sizes.map(threadsForShares), [3, 3, 3, 1, 1, 12, 120]);
  });

  it("hold two threads for one name, however often clients retry, and other files are served", async () => {
    const { vfs, seen, release } = hanging(new ThreadBudget(12), "a");
    const retries = Array.from({ length: 1000 }, () => vfs.stat("hung"));
    await quiet();
    assert.equal(seen.inKernel, 2);
    await vfs.makeDirectory("other");
    assert.equal((await vfs.stat("other"))?.directory, true);
    release();
    await Promise.all(retries);
    assert.equal(seen.calls, 3, "those that waited share one call");
  });

  it("never answer a stat with one that began before it was asked", async () => {
    const { vfs, plain, seen, release } = hanging(new ThreadBudget(12), "a");
    const early = vfs.stat("hung");
    await quiet();
    seen.hangs = false;
    await plain.makeDirectory("hung");
    assert.equal((await vfs.stat("hung"))?.directory, true);
    release();
    await early;
  });

  it("leave threads for other mounts", async () => {
    const budget = new ThreadBudget(120);
    const [a, b, c] = [hanging(budget, "a"), hanging(budget, "b"), hanging(budget, "c")];
    const calls: Promise<unknown>[] = [];
    for (const { vfs, plain, seen } of [a, b]) {
      seen.hangs = false;
      for (let i = 0; i < 200; i++) await plain.create(`hung${i}`);
      const files = [];
      for (let i = 0; i < 200; i++) files.push(await vfs.open(`hung${i}`, { write: false }));
      seen.hangs = true;
      calls.push(...files.map((file) => file.stat()));
    }
    await quiet();
    assert.deepEqual([a.seen.inKernel, b.seen.inKernel], [90, 23]);
    await c.vfs.makeDirectory("served");
    a.release();
    b.release();
    await Promise.all(calls);
  });

  it("leave threads for other directories, however many files hang in a few", async () => {
    const { vfs } = hanging(new ThreadBudget(120), "a");
    for (let d = 0; d < 20; d++) for (let i = 0; i < 100; i++) void vfs.stat(`hung${d}/${i}`);
    await vfs.makeDirectory("other");
    await vfs.create("other/file");
  });

  it("leave threads for open files, however many directories hang", async () => {
    const { vfs } = hanging(new ThreadBudget(120), "a");
    const file = await vfs.create("file");
    for (let d = 0; d < 500; d++) void vfs.stat(`hung${d}/file`);
    await file.write(0, Buffer.from("text"));
  });

  it("refuse a change that has waited past the node lease", async () => {
    const lease = new TestLease(1);
    const { vfs, plain, release } = hanging(new ThreadBudget(1), "a", lease);
    const stuck = vfs.stat("hung");
    const late = vfs.makeDirectory("late");
    lease.held = false;
    release();
    await assert.rejects(late, { code: ErrorCode.LEASE_LOST });
    await stuck;
    assert.equal(await plain.stat("late"), null);
  });

  it("reject a change that has waited into the node's next incarnation", async () => {
    const lease = new TestLease(1);
    const { vfs, release } = hanging(new ThreadBudget(1), "a", lease);
    void vfs.stat("hung");
    const late = vfs.makeDirectory("late");
    Object.assign(lease, { incarnation: 2 });
    release();
    await assert.rejects(late, { code: ErrorCode.LEASE_LOST });
  });

  it("count for fencing while they may change a file, also as they wait for a thread", async () => {
    const { vfs, changes, release } = hanging(new ThreadBudget(1), "a");
    const file = await vfs.create("file");
    const harmless = [vfs.stat("hung"), file.read(0, 1), vfs.syncDirectory("")];
    assert.equal(changes.inFlight, 0);
    const counted = [vfs.unlink("missing"), file.write(0, Buffer.of(1)), file.sync(), file.close()];
    assert.equal(changes.inFlight, counted.length);
    release();
    await Promise.allSettled([...harmless, ...counted]);
    assert.equal(changes.inFlight, 0);
  });

  it("all get their turn, within the limits, in whatever order they end", async () => {
    for (const seed of seedsOr(1, 30)) {
      const random = Prng.fromSeed(seed);
      const threads = 1 + random.below(12);
      const budget = new ThreadBudget(threads);
      const running: string[] = [];
      const call = async () => {
        const [group, lane] = [`${random.below(3)}`, `${random.below(6)}`];
        const key = `${group} ${lane}`;
        for (let turns = random.below(200); turns > 0; turns--) await Promise.resolve();
        const thread = budget.acquire({ group, lane, laneMax: 2 });
        await thread.turn;
        running.push(key);
        assert.ok(running.length <= threads && running.filter((each) => each === key).length <= 2);
        for (let turns = random.below(30); turns > 0; turns--) await Promise.resolve();
        running.splice(running.indexOf(key), 1);
        thread.release();
      };
      await Promise.all(Array.from({ length: 200 }, call));
    }
  });

  it("do not keep writes to other files out for more than a second", async () => {
    const time = new TestTime();
    const gate = new KernelGate(2, { scheduler: time.runtime(1).scheduler, afterMs: 1000 });
    const admit = () => {};
    for (let i = 0; i < 2; i++) void gate.run(admit, () => new Promise(() => {}));
    let written = false;
    void gate.run(admit, async () => (written = true));
    time.advance(999);
    await quiet();
    assert.equal(written, false);
    time.advance(1);
    await quiet();
    assert.deepEqual([written, gate.busy], [true, 2]);
  });
});

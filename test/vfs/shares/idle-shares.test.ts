import assert from "node:assert/strict";
import { setImmediate as nextTurn } from "node:timers/promises";
import { MemoryShare } from "../../../src/testing/memory/memory-share.js";
import { MemoryVfs } from "../../../src/testing/memory/memory-vfs.js";
import type { Vfs } from "../../../src/vfs/api.js";
import { Canary } from "../../../src/vfs/canary.js";
import { interceptVfs } from "../../../src/vfs/intercept.js";
import { CoherenceProbe } from "../../../src/vfs/shares/coherence-probe.js";
import { ShareMonitor } from "../../../src/vfs/shares/monitor.js";
import { MountGroups } from "../../../src/vfs/shares/mount-group.js";
import { ShareOwnership } from "../../../src/vfs/shares/share-ownership.js";
import { ThreadBudget } from "../../../src/vfs/thread-budget.js";
import { ErrorCode } from "../../../src/wire/errors.js";
import { TestLease, TestTime } from "../../filenode/world.js";

const NODES = ["n1", "n2", "n3"];
const STEP_MS = 250;

/** Three nodes with shares `s0`, `s1` and so on, in memory and under a clock that the test moves. The maps are by "NODE SHARE". */
class Hosts {
  readonly time = new TestTime();
  readonly shares: { readonly name: string; readonly tree: MemoryShare; uid: string }[];
  readonly running = new Map<string, { monitor: ShareMonitor; canary: Canary; vfs: Vfs }>();
  readonly otherTrees = new Map<string, MemoryShare>();
  readonly doubts = new Map<string, string>();
  /** The mount "caching" keeps the attributes of files for a second. */
  mountOf = (_key: string) => "1";
  calls = 0;
  private ids = 0;

  constructor(count: number) {
    this.shares = Array.from({ length: count }, (_, i) => ({
      name: `s${i}`,
      tree: new MemoryShare(),
      uid: "",
    }));
  }

  at(key: string) {
    return this.running.get(key) ?? assert.fail(key);
  }

  async start(...nodes: string[]): Promise<this> {
    await Promise.all(nodes.flatMap((node) => this.startShares(node)));
    return this;
  }

  /** Resolves with the number of calls that the storage got meanwhile. */
  async pass(ms: number, atEachStep?: () => Promise<void>): Promise<number> {
    const before = this.calls;
    for (let passed = 0; passed < ms; passed += STEP_MS) {
      this.time.advance(STEP_MS);
      await nextTurn();
      await atEachStep?.();
    }
    return this.calls - before;
  }

  open(node: string, share: string) {
    const key = `${node} ${share}`;
    const tree = this.otherTrees.get(key) ?? this.shares.find(({ name }) => name === share)?.tree;
    const place = { directory: `1:${share}${this.otherTrees.has(key)}`, mountId: this.mountOf(key) };
    const vfs = interceptVfs(new MemoryVfs(tree ?? assert.fail(key), node), (_, run) => {
      this.calls += 1;
      return run();
    });
    const kept = new Map<string, ReturnType<Vfs["stat"]>>();
    const statNow = vfs.stat.bind(vfs);
    const stat: Vfs["stat"] = (path) => {
      if (place.mountId !== "caching") return statNow(path);
      const entry = `${path} ${Math.floor(this.time.nowMs / 1_000)}`;
      const found = kept.get(entry) ?? statNow(path);
      kept.set(entry, found);
      return found;
    };
    return Object.assign(vfs, { stat, place: async () => place, close: async () => {} });
  }

  private startShares(node: string): Promise<void>[] {
    const runtime = this.time.runtime(++this.ids);
    const ofNode = { node, runtime, budget: new ThreadBudget(120), groups: new MountGroups() };
    return this.shares.map(async (share) => {
      const key = `${node} ${share.name}`;
      this.running.get(key)?.monitor.stop();
      this.running.get(key)?.canary.stop();
      const register = {
        cluster: () => ({ uid: "c", name: "cluster", share: share.uid }),
        register: async (id: string) => ((share.uid ||= id) === id ? "" : "rejected"),
      };
      const monitor = new ShareMonitor({
        ...ofNode,
        share: share.name,
        path: `/mnt/${share.name}`,
        open: async () => this.open(node, share.name),
        mount: async () => ({ point: "/mnt", type: "fuse.ceph-fuse", source: "ceph-fuse", options: [] }),
        nodes: () => NODES,
        serving: () => NODES,
        ownership: new ShareOwnership({ node, register, adopt: undefined, newId: () => `${++this.ids}` }),
        fileIds: { fileIds: () => null, choose: async () => {} },
        acceptIncoherent: false,
        protectionDoubt: async () => this.doubts.get(key) ?? "",
      });
      const canary = new Canary(
        runtime,
        node,
        share.name,
        monitor.forProbes,
        undefined,
        () => monitor.isIdle,
      );
      this.running.set(key, { monitor, canary, vfs: monitor.forClients(new TestLease(1)) });
      await monitor.start();
      canary.start();
    });
  }
}

async function settled(count: number, mountOf?: Hosts["mountOf"]): Promise<Hosts> {
  const hosts = new Hosts(count);
  if (mountOf) hosts.mountOf = mountOf;
  await hosts.start(...NODES);
  await hosts.pass(25_000);
  return hosts;
}

const unserved = ({ running }: Hosts) =>
  [...running].flatMap(([key, { monitor }]) => (monitor.unserved === "" ? [] : [key]));

describe("idle shares on one mount", () => {
  it("cost less than a call each in 15 s, and a few when a node restarts", async () => {
    const costOf = async (count: number) => {
      const hosts = await settled(count);
      const idle = await hosts.pass(15_000);
      hosts.calls = 0;
      await hosts.start("n3");
      await hosts.pass(15_000);
      assert.deepEqual(unserved(hosts), []);
      return { idle, restart: hosts.calls };
    };
    const [two, thirty] = [await costOf(2), await costOf(30)];
    const figures = JSON.stringify({ two, thirty });
    assert.ok(thirty.idle < two.idle + 28, figures);
    assert.ok(thirty.restart <= two.restart + 28 * 20, figures);
  });

  it("are all left to the other nodes by one whose mount caches", async () => {
    const hosts = await settled(3, (key) => (key.startsWith("n2") ? "caching" : "1"));
    assert.deepEqual(unserved(hosts), ["n2 s0", "n2 s1", "n2 s2"]);
    assert.match(hosts.at("n2 s2").monitor.unserved, /left to n1, n3, since changes by .* visible late/);
  });

  it("respond to a node that has one of them on a mount of its own", async () => {
    const hosts = await settled(3);
    hosts.mountOf = (key) => (key === "n2 s2" ? "caching" : "1");
    await hosts.start("n2");
    await hosts.pass(20_000);
    assert.deepEqual(unserved(hosts), ["n2 s2"]);
  });

  it("respond to a node of a release that probes every share, until it is gone", async () => {
    const hosts = await new Hosts(3).start("n1", "n2");
    await hosts.pass(25_000);
    hosts.mountOf = (key) => (key.startsWith("n3") ? "caching" : "1");
    const [earlier, vfs] = [new CoherenceProbe("n3", () => "earlier"), hosts.open("n3", "s2")];
    await hosts.pass(25_000, async () => {
      await earlier.exchange(vfs, NODES);
      const file = await vfs.open(".holdfast/look-n3", { write: true });
      const text = Buffer.from(await file.read(0, 2048)).toString();
      await file.write(0, Buffer.from(text.replace(',"asks":true', "").padEnd(2048)));
    });
    assert.deepEqual(earlier.lateFor(), ["n1", "n2"]);
    await hosts.pass(70_000);
    const count = async () => (await vfs.stat(".holdfast/looks-n1"))?.size;
    const before = await count();
    await hosts.pass(10_000);
    assert.equal(await count(), before);
  });

  it("are checked in turns, which finds another directory and lets sweeps run", async () => {
    const hosts = await settled(4);
    let swept = 0;
    for (const share of ["s1", "s2", "s3"])
      void hosts
        .at(`n1 ${share}`)
        .monitor.untilActive()
        .then(() => swept++);
    hosts.otherTrees.set("n2 s3", new MemoryShare());
    await hosts.pass(3_000);
    assert.equal(swept, 1);
    await hosts.pass(6_000);
    assert.deepEqual([swept, unserved(hosts)], [3, ["n2 s3"]]);
  });

  it("are checked before their next call", async () => {
    const hosts = await settled(3);
    hosts.doubts.set("n1 s1", "its files have lost their extended attributes");
    hosts.otherTrees.set("n1 s2", new MemoryShare());
    for (const key of ["n1 s1", "n1 s1", "n1 s2"])
      await assert.rejects(hosts.at(key).vfs.stat(""), { code: ErrorCode.LEASE_LOST });
    hosts.doubts.clear();
    await hosts.pass(3_000);
    assert.ok(await hosts.at("n1 s1").vfs.stat(""));
  });

  it("move to a new mount together, and are not served in between", async () => {
    const hosts = await settled(10);
    const waiting: number[] = [];
    for (const { monitor } of hosts.running.values())
      monitor.onRemount = () => void waiting.push(unserved(hosts).length);
    hosts.mountOf = (key) => (key.startsWith("n1") ? "2" : "1");
    await hosts.pass(3_000);
    assert.deepEqual([waiting.length, waiting[0], unserved(hosts)], [10, 9, []]);
  });

  it("prove that they respond to a node whose mount stalls", async () => {
    const hosts = await settled(2);
    const { canary } = hosts.at("n1 s1");
    assert.equal(canary.proves(), false);
    await hosts.pass(1_750);
    assert.equal(canary.proves(), true);
  });
});

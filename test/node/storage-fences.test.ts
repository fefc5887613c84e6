import assert from "node:assert/strict";
import type { Mount } from "../../src/vfs/shares/mounts.js";
import { cephFence } from "../../src/node/fence/ceph.js";
import { Evictions } from "../../src/node/fence/evictions.js";
import { clientsIn, glusterFence, rejectedIn } from "../../src/node/fence/gluster.js";
import { Launcher } from "../../src/node/fence/launcher.js";
import type { Run } from "../../src/node/fence/program.js";
import type { StorageFence } from "../../src/node/fence/storage-fence.js";
import { fenceSchema } from "../../src/node/schema/fence.js";
import type { StateView } from "../../src/state/index.js";
import { Prng } from "../../src/testing/sim/prng.js";

const mount = (type: string, source = type): Mount => ({ point: "/mnt", type, source, options: [] });

/** A program that `respond` stands for: it gets the words that are no options, and fails by throwing. */
function program(respond: (words: string) => string): { run: Run; calls: string[] } {
  const calls: string[] = [];
  const run: Run = async ([, ...args]) => {
    const words = args.filter((word) => !word.startsWith("--")).join(" ");
    calls.push(words);
    try {
      return { failure: "", stdout: respond(words), stderr: "" };
    } catch (error) {
      return { failure: "ended with exit code 1", stdout: "", stderr: `log\n${(error as Error).message}\n` };
    }
  };
  return { run, calls };
}

describe("the fence for CephFS", () => {
  function setup(ranks: number[], refuses = /^$/) {
    const { run, calls } = program((words) => {
      if (refuses.test(words)) throw new Error("Error EPERM: no caps");
      if (words === "fsid") return '{"fsid":"f1"}';
      if (words === "fs dump")
        return JSON.stringify({ filesystems: [{ mdsmap: { fs_name: "a", in: ranks } }] });
      return words.endsWith("ls id=41") ? '[{"id":41}]' : "[]";
    });
    const read = async (_path: string, name: string) => (name === "ceph.client_id" ? "client41" : "f1");
    return {
      fence: cephFence({ user: "u" }, run, 1_000, read),
      evicted: () => calls.filter((call) => call.includes("evict")),
    };
  }

  it("evicts a client id at every active MDS, also at one that has come since the check", async () => {
    const ranks = [0];
    const { fence, evicted } = setup(ranks);
    await fence.check(await fence.identify("/mnt/a", mount("fuse.ceph-fuse")));
    assert.deepEqual(evicted(), []);
    ranks.push(1);
    assert.equal(await fence.evict(["f1/77"]), "client.77");
    assert.deepEqual(evicted(), ["tell mds.a:0 client evict id=77", "tell mds.a:1 client evict id=77"]);
  });

  it("says in one line why it cannot work, and evicts nothing in another cluster", async () => {
    const { fence, evicted } = setup([0]);
    await assert.rejects(fence.identify("/mnt/a", mount("ext4")), /\/mnt\/a is on ext4, not on CephFS/);
    await assert.rejects(fence.check("f1/42"), /no MDS knows client.42/);
    await assert.rejects(fence.evict(["f2/41"]), /of Ceph cluster f2, but ceph reaches f1/);
    assert.deepEqual(evicted(), []);
    await assert.rejects(
      setup([0], /tell/).fence.evict(["f1/7"]),
      /: ceph tell .*: Error EPERM: no caps; .*client\.u/,
    );
    await assert.rejects(setup([]).fence.evict(["f1/7"]), /no active MDS/);
  });
});

describe("the fence for GlusterFS", () => {
  const table = (addresses: readonly string[]) =>
    `Brick : 10.0.0.9:/b1\nClients connected : ${addresses.length}\n${addresses.map((at) => `${at}:49147   1876   1664   100000\n`).join("")}`;

  /** Its bricks drop a rejected client after so many looks at them. */
  function setup(rejected: string, looks = 1) {
    const volume = { rejected, looks, isBusy: true };
    const { run } = program((words) => {
      const [, verb, , , value] = words.split(" ");
      if (volume.isBusy) {
        volume.isBusy = false;
        throw new Error("Another transaction is in progress for v.");
      }
      if (verb === "get")
        return `Option   Value\n------   -----\nauth.reject   ${volume.rejected || "(null) (DEFAULT)"}   \n`;
      if (verb !== "status") return String((volume.rejected = value ?? ""));
      const dropped = volume.looks-- > 0 ? [] : volume.rejected.split(",");
      return table(["10.0.0.1", "10.0.0.2", "10.0.0.3"].filter((address) => !dropped.includes(address)));
    });
    return {
      volume,
      at: (address: string) => glusterFence({ volume: "v", command: ["gluster"] }, address, run, 2_000),
    };
  }

  it("keeps the operator's entries and those of other hosts", async () => {
    const { volume, at } = setup("192.0.2.*");
    const fence = at("10.0.0.1");
    await fence.evict(["10.0.0.2"]);
    assert.ok(volume.looks < 0, "it has waited for the bricks");
    await Promise.all([fence.readmit?.(["10.0.0.2"]), fence.evict(["10.0.0.3"])]);
    assert.equal(volume.rejected, "192.0.2.*,10.0.0.3");
  });

  it("registers no address that the bricks do not see, and no mount of another volume", async () => {
    const { at } = setup("");
    assert.equal(await at("10.0.0.1").identify("/mnt", mount("fuse.glusterfs", "s:/v")), "10.0.0.1");
    await assert.rejects(
      at("10.9.0.1").identify("/mnt", mount("fuse.glusterfs", "s:v")),
      /set fence.gluster.address/,
    );
    await assert.rejects(
      at("10.0.0.1").identify("/mnt", mount("fuse.glusterfs", "s:v2")),
      /not on GlusterFS volume v/,
    );
  });

  it("reads garbled output as a list or rejects it in words", () => {
    assert.throws(() => clientsIn(""), /unexpected output/);
    const prng = Prng.fromSeed(1);
    for (let i = 0; i < 2_000; i++) {
      const bytes = Buffer.from(`${table(["10.0.0.1", "::1"])}auth.reject  a,b\n`);
      for (let n = prng.below(6); n > 0; n--) bytes[prng.below(bytes.length)] = prng.below(256);
      for (const parse of [clientsIn, rejectedIn])
        try {
          for (const entry of parse(bytes.toString())) assert.notEqual(entry, "");
        } catch (error) {
          assert.match((error as Error).message, /unexpected output/);
        }
    }
  });
});

describe("a built-in fence", () => {
  function evict(labels: Record<string, string | undefined>): Promise<string> {
    const nodes = Object.entries(labels).map(([name, label]) => ({
      name,
      shares: ["a"],
      labels: { "fence.ceph.a": label },
    }));
    const state = { nodes: () => nodes, node: (name: string) => nodes.find((node) => node.name === name) };
    const storage = { kind: "ceph", evict: async (all: string[]) => all.join("+") };
    return new Evictions(storage as unknown as StorageFence, () => state as unknown as StateView).fence(
      "n1",
      1,
    );
  }

  it("evicts what the node has registered, unless that is nothing or another node's too", async () => {
    assert.equal(await evict({ n1: "f/1 f/4", n2: "f/2" }), "evicted f/1+f/4");
    await assert.rejects(evict({ n1: undefined, n2: "f/2" }), /n1 has not registered its mount of share a/);
    await assert.rejects(evict({ n1: "f/1", n2: "f/1" }), /cannot distinguish n1 from n2/);
  });

  it("excludes the other fences that run a program", () => {
    assert.equal(fenceSchema.safeParse({ ceph: {} }).data?.ceph?.user, "holdfast-fence");
    assert.match(fenceSchema.safeParse({ ceph: {}, command: ["x"] }).error?.message ?? "", /only one of/);
  });

  it("runs its programs from another process, and from a new one when that has ended", async () => {
    const launcher = new Launcher();
    const parent = async () => Number((await launcher.run(["sh", "-c", "echo $PPID"], 60_000)).stdout);
    const first = await parent();
    assert.ok(first > 0 && first !== process.pid);
    assert.match((await launcher.run(["sh", "-c", "kill -9 $PPID"], 60_000)).failure, /has exited/);
    assert.ok(![0, first].includes(await parent()));
    launcher.close();
  });
});

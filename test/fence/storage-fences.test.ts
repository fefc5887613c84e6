import assert from "node:assert/strict";
import { execSync } from "node:child_process";
import { mkdtempSync, rmSync, utimesSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { Mount } from "../../src/vfs/shares/mounts.js";
import { cephFence } from "../../src/fence/ceph.js";
import { Evictions } from "../../src/fence/evictions.js";
import { glusterFence } from "../../src/fence/gluster.js";
import { clientsIn, connectedPeersIn, volumeIn } from "../../src/fence/gluster-output.js";
import { localGlusterd } from "../../src/fence/glusterd.js";
import { Launcher } from "../../src/fence/launcher.js";
import type { Run } from "../../src/fence/program.js";
import { type StorageFence, Unfenceable } from "../../src/fence/storage-fence.js";
import { fenceSchema } from "../../src/node/schema/fence.js";
import type { StateView } from "../../src/state/index.js";
import { Prng } from "../../src/testing/sim/prng.js";
import { commandsOf } from "../lab/manual.js";
import { seedOr } from "../soak.js";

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
  const ADDRESS = "10.0.0.3:0/99";
  const IDENTITY = `f1/41/1/${ADDRESS}`;

  /** Client 41 has a session at the ranks of file system 1. The MDS of file system 2 fails each command. */
  function setup({ ranks = [0], refuses = /^$/, mayBlocklist = true, mdsBlocklists = true } = {}) {
    const ceph = { ranks, sessions: new Set(ranks), untilMs: 0, lateLooks: 2, monitor: "10.0.0.9" };
    const mds = { gid: 4_000, isReplacedWhenAsked: false };
    const mdsmap = (name: string, up: number[]) => ({
      fs_name: name,
      up: Object.fromEntries(up.map((rank) => [`mds_${rank}`, mds.gid + rank])),
      info: Object.fromEntries(
        up.map((rank) => [
          `gid_${mds.gid + rank}`,
          { gid: mds.gid + rank, name, state: "up:active", addr: "10.0.0.9:6800/1" },
        ]),
      ),
    });
    const atRank = (rank: number, command: string): unknown => {
      if (mds.isReplacedWhenAsked) mds.gid += 100;
      if (command.startsWith("config get")) return { [command.split(" ")[2] ?? ""]: "true" };
      if (command === "client evict id=41") {
        if (!ceph.sessions.delete(rank)) throw new Error("Error ESRCH: no hosts match");
        if (mdsBlocklists) ceph.untilMs ||= Date.now() + 3_600_000;
      }
      if (ceph.untilMs > 0 && ceph.lateLooks-- <= 0) ceph.sessions.delete(rank);
      const isOpen = command === "client ls id=41" && ceph.sessions.has(rank);
      return isOpen ? [{ state: "open", inst: `client.41 v1:${ADDRESS}` }] : [];
    };
    const respond = (words: string): unknown => {
      const [, name, rank, command = ""] = /^tell mds\.(\w):(\d) (.*)/.exec(words) ?? [];
      if (refuses.test(words)) throw new Error("Error EPERM: no caps");
      if (name === "b") throw new Error("Error ETIMEDOUT");
      if (name === "a") return atRank(Number(rank), command);
      if (words === "fsid") return { fsid: "f1" };
      if (words === "mon dump") return { mons: [{ addr: `${ceph.monitor}:6789/0` }] };
      if (words === "osd dump") return { osds: [] };
      if (words === "fs dump") {
        const filesystems = [mdsmap("a", ceph.ranks), mdsmap("b", [0])];
        return { standbys: [], filesystems: filesystems.map((each, i) => ({ id: i + 1, mdsmap: each })) };
      }
      const [, , verb, address, seconds] = words.split(" ");
      if (verb === "ls") return ceph.untilMs ? [{ addr: ADDRESS, until: new Date(ceph.untilMs) }] : [];
      if (!mayBlocklist) throw new Error("Error EACCES: access denied");
      if (address === ADDRESS)
        ceph.untilMs = verb === "rm" ? 0 : ceph.untilMs || Date.now() + Number(seconds) * 1_000;
      return "";
    };
    const { run } = program((words) => JSON.stringify(respond(words)));
    const read = async (_path: string, name: string) => (name === "ceph.client_id" ? "client41" : "f1");
    const years = () => Math.round((ceph.untilMs - Date.now()) / (365 * 86_400_000));
    return { ceph, mds, years, fence: cephFence({ user: "u" }, run, 10_000, read) };
  }

  it("blocklists for years, and waits until each rank of the mount's file system has ended the session", async () => {
    const { ceph, years, fence } = setup();
    assert.equal(await fence.identify("/mnt/a", mount("fuse.ceph-fuse")), IDENTITY);
    assert.deepEqual([await fence.check(IDENTITY), ceph.untilMs], [[], 0]);
    ceph.ranks.push(1);
    ceph.sessions.add(1);
    for (let attempt = 0; attempt < 2; attempt++) assert.equal(await fence.evict([IDENTITY]), "client.41");
    assert.deepEqual([years(), ceph.sessions.size], [10, 0]);
  });

  it("takes its own mount for evicted without a session, but not by the word of an MDS that is taking over", async () => {
    const { ceph, mds, fence } = setup();
    assert.equal(await fence.ownClients?.isEvicted(IDENTITY), false);
    ceph.sessions.clear();
    assert.equal(await fence.ownClients?.isEvicted(IDENTITY), true);
    mds.isReplacedWhenAsked = true;
    assert.equal(await fence.ownClients?.isEvicted(IDENTITY), false);
  });

  it("needs no MDS while the mount's file system has none", async () => {
    const { years, fence } = setup({ ranks: [] });
    await fence.evict([IDENTITY]);
    assert.equal(years(), 10);
  });

  it("looks up the address of a client that was registered by its id alone", async () => {
    const { years, fence } = setup();
    await fence.evict(["f1/41"]);
    assert.equal(years(), 10);
  });

  it("with a key that may not blocklist, judges by the blocklist and not by the exit code of the eviction", async () => {
    const { ceph, fence } = setup({ ranks: [0, 1], mayBlocklist: false });
    ceph.sessions.delete(1);
    assert.match((await fence.check(IDENTITY)).join(), /ends after an hour.*ceph auth caps client\.u mon /);
    for (let attempt = 0; attempt < 2; attempt++) assert.equal(await fence.evict([IDENTITY]), "client.41");
    const unlisted = setup({ mayBlocklist: false, mdsBlocklists: false });
    await assert.rejects(unlisted.fence.evict([IDENTITY]), /has not put 10.0.0.3:0\/99 on the blocklist/);
  });

  it("says in one line why it cannot work, and evicts nothing in another cluster", async () => {
    const { ceph, fence } = setup({ refuses: /^tell mds.b/ });
    await assert.rejects(fence.identify("/mnt/a", mount("ext4")), /\/mnt\/a is on ext4, not on CephFS/);
    const recovers = { ...mount("ceph"), options: ["rw", "recover_session=clean"] };
    await assert.rejects(fence.identify("/mnt/a", recovers), (error) => error instanceof Unfenceable);
    await assert.rejects(fence.evict([`f2/41/1/${ADDRESS}`]), /of Ceph cluster f2, but ceph reaches f1/);
    assert.equal(ceph.untilMs, 0);
    await assert.rejects(
      setup({ refuses: /tell/ }).fence.check(IDENTITY),
      /: ceph tell .*: Error EPERM: no caps; .*client\.u/,
    );
  });
});

describe("the fence for GlusterFS", () => {
  const BRICKS = ["10.0.0.7:/b", "10.0.0.8:/b", "10.0.0.9:/b"];
  const table = (bricks: readonly string[], addresses: readonly string[]) => {
    const rows = addresses.map((at) => `${at}:49147   1876   1664   100000\n`).join("");
    return bricks
      .map((brick) => `Brick : ${brick}\nClients connected : ${addresses.length}\n${rows}`)
      .join("---\n");
  };
  const info = (layout: string, options: string) =>
    `Number of Bricks: ${layout}\n${BRICKS.map((brick, i) => `Brick${i + 1}: ${brick}\n`).join("")}Options Reconfigured:\n${options}`;

  /** Its bricks drop a rejected client after one look at them. */
  function setup(rejected: string) {
    const volume = { rejected, looks: 1, isBusy: true, layout: "1 x 3 = 3", options: "", responding: BRICKS };
    const { run } = program((words) => {
      const [, verb, , , value] = words.split(" ");
      if (verb === "info") return info(volume.layout, `${volume.options}\nauth.reject: ${volume.rejected}\n`);
      if (volume.isBusy) {
        volume.isBusy = false;
        throw new Error("Another transaction is in progress for v.");
      }
      if (verb !== "status") return String((volume.rejected = value ?? ""));
      const dropped = volume.looks-- > 0 ? [] : volume.rejected.split(",");
      const clients = ["10.0.0.1", "10.0.0.2", "10.0.0.3"].filter((address) => !dropped.includes(address));
      return table(volume.responding, clients);
    });
    const settings = { volume: "v", command: ["gluster"] };
    return {
      volume,
      at: (address: string, timeoutMs = 10_000) => glusterFence(settings, address, run, timeoutMs, null),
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

  it("overwrites the last entry, which a brick that has started meanwhile would keep after a reset", async () => {
    const { volume, at } = setup("10.0.0.2");
    await at("10.0.0.1").readmit?.(["10.0.0.2"]);
    assert.equal(volume.rejected, "192.0.2.0");
    await at("10.0.0.1").evict(["10.0.0.3"]);
    assert.equal(volume.rejected, "10.0.0.3");
  });

  for (const [what, layout, options, responding, works] of [
    ["replica 3 with one brick silent", "1 x 3 = 3", "", 2, true],
    ["replica 3 with two silent", "1 x (2 + 1) = 3", "", 1, false],
    ["replica 3 without a client quorum, one silent", "1 x 3 = 3", "cluster.quorum-type: none", 2, false],
    ["a distributed volume with one silent", "3", "", 2, false],
  ] as const)
    it(`${works ? "succeeds" : "fails"} for ${what}`, async () => {
      const { volume, at } = setup("");
      Object.assign(volume, {
        layout,
        options,
        responding: BRICKS.slice(0, responding),
        looks: 0,
        isBusy: false,
      });
      const evicting = at("10.0.0.1", 0).evict(["10.0.0.2"]);
      if (works) assert.equal(await evicting, "10.0.0.2 from volume v");
      else await assert.rejects(evicting, /too few bricks confirm it, as .*10.0.0.9:\/b did not respond/);
    });

  it("fails its check if bricks keep rejected clients", async () => {
    const { volume, at } = setup("");
    const check = () => at("10.0.0.1").check("10.0.0.1");
    assert.deepEqual(await check(), []);
    volume.options = "server.dynamic-auth: off";
    await assert.rejects(check(), /set v server.dynamic-auth on/);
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

  it("warns of glusterd's shipped timeouts, and of new ones until glusterd has restarted", async () => {
    const directory = mkdtempSync(join(tmpdir(), "glusterd-"));
    const [volfile, socket] = [join(directory, "glusterd.vol"), join(directory, "socket")];
    const glusterd = localGlusterd(volfile, socket);
    writeFileSync(
      volfile,
      "volume management\n    option ping-timeout 0\n#   option transport.tcp-user-timeout 1\nend-volume\n",
    );
    assert.match(await glusterd.warning(), /set .*transport.tcp-user-timeout 1, ping-timeout 10 in /);
    const [commands] = commandsOf("operating/glusterfs", "The pool");
    execSync(commands.replace("/etc/glusterfs/glusterd.vol", volfile).replaceAll(/^systemctl .*/gm, ""));
    writeFileSync(socket, "");
    assert.equal(await glusterd.warning(), "");
    utimesSync(socket, 1, 1);
    assert.match(await glusterd.warning(), /systemctl restart glusterd/);
    rmSync(directory, { recursive: true });
  });

  it("reads garbled output, or rejects it in words", () => {
    assert.throws(() => clientsIn(""), /unexpected output/);
    assert.equal(clientsIn("Brick : h:/b\nBrick is offline\n").get("h:/b")?.size, 0);
    const prng = Prng.fromSeed(seedOr(1));
    const peers = `${"0".repeat(36)}\th1 \tConnected \n`;
    for (let i = 0; i < 2_000; i++) {
      const bytes = Buffer.from(
        peers + info("1 x 3 = 3", "auth.reject: a,b\n") + table(BRICKS, ["10.0.0.1", "::1"]),
      );
      for (let n = prng.below(6); n > 0; n--) bytes[prng.below(bytes.length)] = prng.below(256);
      const bricks = (text: string) => volumeIn(text).sets.flat();
      const clients = (text: string) => [...clientsIn(text).values()].flatMap((each) => [...each]);
      for (const parse of [bricks, clients, connectedPeersIn])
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
      labels: label === undefined ? {} : { "fence.ceph.a": label },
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

  it("also evicts the mount of a share that the node has suspended", async () => {
    const labels = { "fence.ceph.a": "f/1", "fence.ceph.suspended": "f/7", rack: "2" };
    const node = { name: "n1", shares: ["a"], labels };
    const state = { nodes: () => [node], node: () => node } as unknown as StateView;
    const storage = {
      kind: "ceph",
      evict: async (all: string[]) => all.join("+"),
    } as unknown as StorageFence;
    assert.equal(await new Evictions(storage, () => state).fence("n1", 1), "evicted f/1+f/7");
  });

  it("spares a foreign file server, whose keys would otherwise never move", async () => {
    const node = { name: "kv-a", foreign: true, shares: [], labels: {} };
    const state = { nodes: () => [node], node: () => node } as unknown as StateView;
    const storage = { kind: "ceph", evict: () => assert.fail("it was evicted") } as unknown as StorageFence;
    assert.match(await new Evictions(storage, () => state).fence("kv-a", 1), /not fenced/);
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

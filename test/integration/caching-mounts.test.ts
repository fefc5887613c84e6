import assert from "node:assert/strict";
import { type ChildProcess, spawn, spawnSync } from "node:child_process";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { connect } from "../../src/client/index.js";
import { TestCluster, until } from "./cluster.js";

/** One directory once more, through a client that keeps names and attributes for so many seconds. */
async function mount(from: string, to: string, seconds: number): Promise<ChildProcess> {
  mkdirSync(to, { recursive: true });
  const times = ["attr", "entry", "negative"].map((what) => `${what}_timeout=${seconds}`).join(",");
  const child = spawn("bindfs", ["-f", "-o", `nonempty,${times}`, from, to], { stdio: "ignore" });
  await until("it is mounted", 20_000, () => {
    if (child.exitCode !== null) throw new Error(`bindfs ended with ${child.exitCode}`);
    return readFileSync("/proc/self/mountinfo", "utf8").includes(` ${to} `);
  });
  return child;
}

async function unmount(to: string, child: ChildProcess): Promise<void> {
  const ended = new Promise((resolve) => child.once("exit", resolve));
  spawnSync("umount", ["--lazy", to]);
  child.kill("SIGTERM");
  if (child.exitCode === null && child.signalCode === null) await ended;
}

/** What a node says of its share; other trouble of a busy machine is not asked about here. */
async function saidOf(cluster: TestCluster, name: string): Promise<string> {
  const rows = await cluster.items<{ node: string; errors: string[] }>("status");
  const errors = rows.find((row) => row.node === name)?.errors ?? [];
  return errors.filter((text) => text.includes("share demo")).join("; ");
}

/** A cluster whose nodes see the share through mounts of their own; `seconds` undefined: the directory itself. */
async function mounted(
  seconds: Readonly<Record<string, number | undefined>>,
  test: (cluster: TestCluster, remount: (name: string, seconds: number) => Promise<void>) => Promise<void>,
): Promise<void> {
  const cluster = await TestCluster.create(3);
  const mounts = new Map<string, ChildProcess>();
  const point = (name: string) => join(cluster.folder, `mount-${name}`);
  const remount = async (name: string, cached: number) => {
    const before = mounts.get(name);
    if (before !== undefined) await unmount(point(name), before);
    mounts.set(name, await mount(cluster.share, point(name), cached));
  };
  try {
    for (const { name, config } of cluster.nodes) {
      const cached = seconds[name];
      if (cached === undefined) continue;
      await remount(name, cached);
      const text = readFileSync(config, "utf8").replace(`path: ${cluster.share}`, `path: ${point(name)}`);
      writeFileSync(config, text.replace(/ *adopt: .*\n/, ""));
    }
    cluster.startAll();
    await test(cluster, remount);
  } finally {
    for (const [name, child] of mounts) await unmount(point(name), child);
    await cluster.destroy();
  }
}

describe("a share on mounts of several kinds", function () {
  this.timeout(240_000);

  before(function () {
    if (spawnSync("bindfs", ["--version"]).status === 0) return;
    console.log(
      "      SKIPPED: there is no bindfs here, which stands for mounts that cache and tell no birth times",
    );
    this.skip();
  });

  it("takes the node whose mount caches out of service, with the options to use, until it is mounted well", () =>
    mounted({ n1: 0, n2: 3, n3: 0 }, async (cluster, remount) => {
      await cluster.untilReady(["n1", "n3"]);
      const told = await until("n2 is told", 60_000, async () => {
        const said = await saidOf(cluster, "n2");
        return said.includes("left to") ? said : null;
      });
      assert.match(
        told,
        /left to n1, n3, since changes by n[13].* become visible late here.*mount-n2 .*attr_timeout=0/,
      );
      await until("the lease of n2 has run out", 60_000, async () => {
        const ready = await fetch(`http://${cluster.node("n2").http}/readyz?verbose`);
        return /not held: share demo .*left to/.test(await ready.text()) && ready.status === 503;
      });
      for (const name of ["n1", "n3"]) assert.equal(await saidOf(cluster, name), "");
      await remount("n2", 0);
      await until("n2 is well", 60_000, async () => (await saidOf(cluster, "n2")) === "");
      await cluster.untilReady();
    }));

  it("keeps a handle through a failover to a host that is not told when files were made", () =>
    mounted({ n2: 0, n3: 0 }, async (cluster) => {
      await cluster.untilReady(["n1"]);
      const session = await connect({ nodes: [cluster.node("n1").grpc] });
      try {
        const open = await session.open("demo:/report.txt", { disposition: "open-if", access: "all" });
        await open.write(0, new TextEncoder().encode("precious"));
        await until("all know files by their numbers alone", 60_000, async () => {
          const [handle] = await cluster.items<{ fileId: string }>("handles");
          return handle?.fileId.endsWith("-0");
        });
        await cluster.untilReady();
        const owner = session.owner;
        await cluster.kill(owner);
        await open.write(8, new TextEncoder().encode(" data"));
        assert.equal(new TextDecoder().decode(await open.read(0, 100)), "precious data");
        assert.notEqual(session.owner, owner);
      } finally {
        await session.close();
      }
    }));
});

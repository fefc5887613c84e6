import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { randomBytes } from "node:crypto";
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { localConfig } from "../../src/cli/local-cluster.js";
import { packagePath } from "../../src/runtime/package-path.js";
import { TestCluster, until } from "../integration/cluster.js";
import { programOrSkip } from "../upgrade/release-program.js";

const RELEASE_0_4_0 = "50921f8e";
const FILES = Number(process.env["FILES"] ?? 2_000);
const PER_DIRECTORY = 100;
const TICKS_PER_SECOND = 100;

/** Of all threads of a process, or of the children that it has waited for. */
function cpuSeconds(pid: number, ofChildren = false): number {
  const fields = readFileSync(`/proc/${pid}/stat`, "utf8").split(") ")[1]?.split(" ") ?? [];
  const [user, system] = fields.slice(ofChildren ? 13 : 11);
  return (Number(user) + Number(system)) / TICKS_PER_SECOND;
}

describe(`a restore of ${FILES} files of 4 KiB`, function () {
  this.timeout(1_800_000);

  /** Returns the processor seconds of the node and the command. Without `program`, both are this build's. */
  async function measure(name: string, program?: string): Promise<number> {
    const cluster = await TestCluster.create(1);
    try {
      const snapshots = join(cluster.folder, "snapshots");
      for (let i = 0; i < FILES; i++) {
        const directory = join(snapshots, "2026-01-31-23-00-00/anna", String(Math.floor(i / PER_DIRECTORY)));
        mkdirSync(directory, { recursive: true });
        writeFileSync(join(directory, String(i)), randomBytes(4_096));
      }
      const share = { name: "home", path: cluster.share, modes: true, streams: true, snapshots };
      const node = cluster.node("n1");
      writeFileSync(node.config, localConfig(node, cluster.nodes, [share]));
      if (program !== undefined) cluster.programs.set("n1", program);
      cluster.startAll();
      await cluster.untilReady();
      const bin = program === undefined ? packagePath("bin/holdfast.js") : join(program, "bin/holdfast.js");
      const holdfast = (...words: string[]) =>
        spawnSync(process.execPath, [bin, "--endpoints", cluster.endpoints, ...words], { encoding: "utf8" });
      await until("the cluster version is raised", 60_000, () => {
        const { items } = JSON.parse(holdfast("status", "-o", "json").stdout) as {
          items: { level: number; clusterLevel: number }[];
        };
        return items.every(({ level, clusterLevel }) => level === clusterLevel);
      });
      const used = () => cpuSeconds(cluster.pid("n1")) + cpuSeconds(process.pid, true);
      const [before, startMs] = [used(), performance.now()];
      const { status, stderr } = holdfast("files", "restore", "home:/anna");
      const [cpu, wall] = [used() - before, (performance.now() - startMs) / 1000];
      assert.equal(status, 0, stderr);
      const entries = readdirSync(join(cluster.share, "anna"), { recursive: true });
      assert.equal(entries.length, FILES + Math.ceil(FILES / PER_DIRECTORY));
      console.log(`      ${name}: ${wall.toFixed(1)} s, and ${cpu.toFixed(1)} s of processor time`);
      return cpu;
    } finally {
      await cluster.destroy();
    }
  }

  it("takes less than half the processor time of release 0.4.0", async function () {
    const release = programOrSkip(this, RELEASE_0_4_0);
    const ratio = (await measure("this build")) / (await measure("0.4.0", release));
    console.log(`      ratio: ${ratio.toFixed(2)}`);
    assert.ok(ratio < 0.5);
  });
});

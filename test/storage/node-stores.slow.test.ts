import assert from "node:assert/strict";
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { NODE_EXIT } from "../../src/runtime/exit-codes.js";
import { ended, freePorts } from "../integration/cluster.js";
import { until } from "../until.js";
import { without } from "./without.js";

const HOLDFAST = fileURLToPath(new URL("../../../bin/holdfast.js", import.meta.url));
const NO_ROCKSDB = without("@salto-io/rocksdb");

describe("a node and its store", function () {
  this.timeout(300_000);
  let directory: string;
  let children: ChildProcess[];

  beforeEach(async () => {
    directory = mkdtempSync(join(tmpdir(), "holdfast-stores-"));
    children = [];
    const [grpc, http] = (await freePorts(2)).map((port) => `127.0.0.1:${port}`);
    const cluster = { id: "stores", members: [{ name: "n1", raftId: 1, grpc, http }] };
    writeFileSync(
      join(directory, "node.yaml"),
      JSON.stringify({ name: "n1", cluster, roles: ["coordinator"], data: "data" }),
    );
  });
  afterEach(async () => {
    for (const child of children) await kill(child);
    rmSync(directory, { recursive: true, force: true });
  });

  function start(store: string, flags: readonly string[] = [], env = process.env): ChildProcess {
    const args = [HOLDFAST, "node", "--config", join(directory, "node.yaml"), "--set", `store=${store}`];
    const child = spawn(process.execPath, [...flags, ...args], { env, stdio: ["ignore", "pipe", "pipe"] });
    children.push(child);
    return child;
  }

  async function running(child: ChildProcess): Promise<ChildProcess> {
    const pid = join(directory, "data", "pid");
    await until("the node has opened its store", 120_000, () => {
      assert.equal(child.exitCode, null);
      return existsSync(pid) && Number(readFileSync(pid, "utf8")) === child.pid;
    });
    return child;
  }

  async function kill(child: ChildProcess): Promise<void> {
    if (child.kill("SIGKILL")) await once(child, "exit");
  }

  const has = (name: string) => existsSync(join(directory, "data", "db", name));

  it("runs on the journal without the package of RocksDB, and a second process exits 67 at the same ports", async () => {
    await running(start("journal", NO_ROCKSDB));
    const second = await ended(start("rocksdb", [], { ...process.env, PATH: "/nonexistent" }));
    assert.equal(second.code, NODE_EXIT.dataInUse, second.stderr);
    assert.deepEqual([has("MANIFEST-format-2"), has("CURRENT")], [true, false]);
  });

  it("makes a new directory with RocksDB, which then needs the package whatever the configuration says", async () => {
    await kill(await running(start("rocksdb")));
    const { code, stderr } = await ended(start("journal", NO_ROCKSDB));
    assert.equal(code, NODE_EXIT.dataUnwritable, stderr);
    assert.match(stderr, /^holdfast: .*@salto-io\/rocksdb is not installed\. Next: npm install .*\n$/);
    assert.deepEqual([has("MANIFEST-format-2"), has("CURRENT")], [false, true]);
  });
});

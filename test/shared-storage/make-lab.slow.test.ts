import assert from "node:assert/strict";
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, readFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";
import { missing } from "../lab/lab.js";
import { collect, end, isAlive, type Result, WITHIN_MS } from "../lab/processes.js";
import { itInSoak } from "../soak.js";
import { until } from "../until.js";

const MAIN = fileURLToPath(new URL("../lab/main.js", import.meta.url));

/** `make lab` in one terminal, and a second terminal beside it. */
class Terminals {
  printed = "";
  readonly first: ChildProcess;

  constructor(storage: string) {
    this.first = spawn(process.execPath, [MAIN], { env: { ...process.env, STORAGE: storage } });
    for (const stream of [this.first.stdout, this.first.stderr])
      stream?.setEncoding("utf8").on("data", (text: string) => (this.printed += text));
  }

  async untilUp(): Promise<void> {
    await until(
      "the lab is up",
      2 * WITHIN_MS,
      () => !isAlive(this.first) || this.printed.includes("Ctrl-C"),
    );
    assert.ok(isAlive(this.first), this.printed);
  }

  get script(): string {
    return /^ {2}lab=(\S+)$/m.exec(this.printed)?.[1] ?? assert.fail(this.printed);
  }

  type(line: string): Promise<Result> {
    return collect(spawn("sh", ["-c", `lab=${this.script}\n${line}`]));
  }

  /** What the lab must not leave behind: its directory, and its hosts' processes. */
  traces(): string[] {
    const directory = dirname(this.script);
    const pids = ["n1", "n2", "n3", "storage"].map((host) =>
      readFileSync(join(directory, "pids", host), "utf8"),
    );
    return [directory, ...pids.map((pid) => `/proc/${pid.trim()}/ns/mnt`)];
  }
}

describe("make lab", function () {
  this.timeout(4 * WITHIN_MS);
  const terminals: Terminals[] = [];
  const open = (storage: string) => terminals[terminals.push(new Terminals(storage)) - 1] as Terminals;

  before(function () {
    const why = missing({ storage: "ceph", virtualIp: true }, { smbclient: "smbclient" });
    if (why === null) return;
    console.log(`      SKIPPED: ${why}`);
    this.skip();
  });
  afterEach(() => Promise.all(terminals.splice(0).map(({ first }) => end(first, "SIGINT"))));

  it("names the kinds of storage when given another", async () => {
    const lab = open("cephfs");
    assert.deepEqual(await once(lab.first, "close"), [2, null]);
    assert.equal(lab.printed, "STORAGE=cephfs: choose one of local, ceph, gluster, nfs\n");
  });

  it("prints commands that work in a second terminal, and leaves nothing after Ctrl-C", async () => {
    const lab = open("local");
    await lab.untilUp();
    const health = async (node: string) => {
      const { items } = JSON.parse((await lab.type("$lab holdfast status -o json")).stdout) as {
        items: { node: string; health: string }[];
      };
      return items.find((row) => row.node === node)?.health;
    };
    const lines = lab.printed.match(/^ {2}\$lab .*$/gm) ?? [];
    assert.equal(lines.length, 8, lab.printed);
    for (const line of lines) {
      // On a loaded machine a lease may lapse at any time, so a client may have to ask again.
      await until(line, WITHIN_MS, async () => {
        const { code, stdout, stderr } = await lab.type(line);
        assert.equal(code, 0, stdout + stderr);
        return true;
      });
      const [, action, node = ""] = /\$lab (kill|start|die|thaw) (\w+)/.exec(line) ?? [];
      if (action === "kill" || action === "die")
        assert.notEqual((await health(node)) ?? assert.fail(line), "ok");
      else if (action !== undefined) await until(line, WITHIN_MS, async () => (await health(node)) === "ok");
    }
    assert.match((await lab.type("$lab holdfast files ls demo:/")).stdout, /hosts/);
    assert.match((await lab.type("$lab kill n4")).stdout, /^no node n4; there are n1, n2, n3\n$/);
    assert.match((await lab.type("$lab")).stdout, /^usage: /);
    const traces = lab.traces();
    assert.deepEqual(traces.filter(existsSync), traces);
    await end(lab.first, "SIGINT");
    assert.equal(lab.first.exitCode, 0);
    assert.deepEqual(traces.filter(existsSync), []);
  });

  itInSoak(
    "leaves nothing after SIGKILL, with a dead host and a write that hangs in the storage",
    async () => {
      const lab = open("ceph");
      await lab.untilUp();
      for (const line of ["$lab die n2", "$lab hang"]) assert.equal((await lab.type(line)).code, 0, line);
      const directory = dirname(lab.script);
      const hung = lab.type(`$lab on n1 sh -c 'touch ${directory}/began; exec mkdir ${directory}/mnt/hangs'`);
      await until("the write has begun", WITHIN_MS, () => existsSync(join(directory, "began")));
      const traces = lab.traces();
      await end(lab.first, "SIGKILL");
      assert.notEqual((await hung).code, 0);
      await until("the lab is gone", WITHIN_MS, () => !traces.some((trace) => existsSync(trace)));
    },
  );
});

/** `programs/07da521e` has the examples of release 0.5.0 and the transcript of its guide to resume keys, byte for byte. */
import assert from "node:assert/strict";
import { type ChildProcess, spawn } from "node:child_process";
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { askAny } from "../../src/admin/ask.js";
import { NEWEST_LEVEL } from "../../src/state/index.js";
import { quoted } from "../../src/wire/shell.js";
import { bin, ended, TestCluster, until } from "../integration/cluster.js";
import { followKeyGuide } from "../integration/key-guide.js";
import { hasPython, PYTHON, pythonStubs } from "../integration/leader-programs.js";
import { ROOT } from "./declarations.js";

const PROGRAMS = join(ROOT, "test", "compat", "programs", "07da521e");
const WITHIN_MS = 60_000;

/** The epochs of a new cluster begin at the date, as "Upgrading" says. */
const withDatedEpochs = (transcript: string) =>
  transcript.replaceAll(/(?<=^counters\/c .*kv-[ab] +(?:counters +)?)\d\b/gm, "179948880000000$&");

/** The table of keys has two more columns at its end, as "Upgrading" says. */
const withSizes = (transcript: string) =>
  transcript.replace(/^(KEY .* EXPIRES)\n(counters\/c .*)$/m, "$1  SIZE  ALARM\n$2  36 B  -");

describe("the documented programs of release 0.5.0, with this package and these nodes", function () {
  this.timeout(240_000);
  let cluster: TestCluster;
  const children: ChildProcess[] = [];

  before(async () => {
    cluster = await TestCluster.start();
    const asked = { endpoints: cluster.endpoints.split(","), timeoutMs: WITHIN_MS };
    await until(
      "the cluster has its version",
      WITHIN_MS,
      async () => (await askAny(asked, "GetStatus", {})).clusterLevel === NEWEST_LEVEL,
    );
  });
  afterEach(() => {
    for (const child of children.splice(0)) child.kill("SIGKILL");
  });
  after(() => cluster?.destroy());

  function start(file: string, ...args: string[]) {
    const PYTHONPATH = join(cluster.folder, "stubs");
    const env = { ...process.env, NODES: cluster.endpoints, no_proxy: "127.0.0.1", PYTHONPATH };
    const child = spawn(file.endsWith(".py") ? PYTHON : process.execPath, [join(PROGRAMS, file), ...args], {
      env,
    });
    children.push(child);
    return { child, end: ended(child) };
  }

  function linesOf(file: string): string[] {
    const path = join(cluster.share, file);
    return existsSync(path) ? readFileSync(path, "utf8").split("\n").slice(0, -1) : [];
  }

  /** Resolves with the token that a leader prints. */
  function tokenOf({ child, end }: ReturnType<typeof start>): Promise<number> {
    return new Promise((resolve, reject) => {
      child.stdout.on("data", (text: string) => {
        const [, token] = / (\d+)\n/.exec(text) ?? [];
        if (token !== undefined) resolve(Number(token));
      });
      void end.then(({ stderr }) => reject(new Error(`it has ended: ${stderr}`)));
    });
  }

  it("counter-server.mjs does what the guide printed", () =>
    followKeyGuide(withSizes(withDatedEpochs(readFileSync(join(PROGRAMS, "transcript.txt"), "utf8"))), {
      directory: cluster.folder,
      endpoints: cluster.endpoints,
      examples: PROGRAMS,
      holdfast: `${quoted(process.execPath)} ${quoted(bin)}`,
    }));

  it("leader.mjs follows a killed leader, with a greater token and on the same file", async () => {
    const first = start("leader.mjs", "first");
    const before = await tokenOf(first);
    await until("the first writes", WITHIN_MS, () => linesOf("jobs.log").length > 0);
    const next = tokenOf(start("leader.mjs", "second"));
    first.child.kill("SIGKILL");
    const after = await next;
    assert.ok(after > before);
    await until("the second writes", WITHIN_MS, () => linesOf("jobs.log").at(-1) === `second ${after}`);
    assert.deepEqual([...new Set(linesOf("jobs.log"))], [`first ${before}`, `second ${after}`]);
  });

  it("leader.py leads, and renews its lock", async function () {
    if (!hasPython()) this.skip();
    await pythonStubs(cluster.folder);
    const python = start("leader.py", "python");
    await tokenOf(python);
    // That is longer than its timeout of 3 s.
    assert.equal((await cluster.cli("lock", "--wait", "4s", "leader", "--", "true")).code, 124);
    assert.equal(python.child.exitCode, null);
  });

  it("log.mjs writes each line once, and alone.mjs gets its file back after a crash", async () => {
    const codeOf = async (file: string, ...args: string[]) => (await start(file, ...args).end).code;
    assert.equal(await codeOf("log.mjs", "a", "2"), 0);
    assert.deepEqual(linesOf("shared.log"), ["a 1", "a 2"]);
    assert.deepEqual(
      [await codeOf("alone.mjs", "clerk", "crash"), await codeOf("alone.mjs", "clerk")],
      [3, 0],
    );
    assert.equal(Number(readFileSync(join(cluster.share, "balance"), "utf8")), 1);
  });
});

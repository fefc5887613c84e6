import assert from "node:assert/strict";
import { type ChildProcess, spawn } from "node:child_process";
import { existsSync, mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";
import { connect } from "../../src/client/index.js";
import { itInSoak } from "../soak.js";
import { ended, type Ended, TestCluster, until } from "./cluster.js";
import { hasPython, PYTHON, pythonStubs } from "./leader-programs.js";

/** The checkout: above dist/test/integration. */
const root = join(dirname(fileURLToPath(import.meta.url)), "..", "..", "..");
const WITHIN_MS = 90_000;
/** Of each program that appends. */
const LINES = 200;

/** The programs in examples/ that the manual explains, each as a process of its own, while nodes are killed. */
describe("the recipes of the manual", function () {
  this.timeout(240_000);
  let cluster: TestCluster;
  const running = new Set<ChildProcess>();

  before(async () => {
    cluster = await TestCluster.start();
  });
  after(async () => {
    for (const child of running) child.kill("SIGKILL");
    await cluster?.destroy();
  });

  function start(recipe: string, ...args: string[]): { child: ChildProcess; end: Promise<Ended> } {
    return run(process.execPath, [join(root, "examples", `${recipe}.mjs`), ...args]);
  }

  function run(program: string, args: string[], env = {}): { child: ChildProcess; end: Promise<Ended> } {
    const child = spawn(program, args, {
      stdio: ["ignore", "pipe", "pipe"],
      env: { ...process.env, ...env, HOLDFAST_ENDPOINTS: cluster.endpoints },
    });
    running.add(child);
    child.once("exit", () => running.delete(child));
    return { child, end: ended(child) };
  }

  function lines(file: string): string[] {
    const path = join(cluster.share, file);
    return existsSync(path) ? readFileSync(path, "utf8").split("\n").slice(0, -1) : [];
  }

  const sessions = () => cluster.items<{ session: string; client: string; owner: string }>("sessions");

  /** `hurried`: its process, where that could be through before its node is found. It stands still meanwhile. */
  async function killOwnerOf(program: string, hurried?: ChildProcess): Promise<void> {
    hurried?.kill("SIGSTOP");
    const owner = await until(`a node owns the session of ${program}`, WITHIN_MS, async () => {
      return (await sessions()).find((session) => session.client === program)?.owner;
    });
    hurried?.kill("SIGCONT");
    await cluster.kill(owner);
  }

  /** Whatever became of a test, the next one has three nodes and no other programs. */
  afterEach(async () => {
    for (const child of running) child.kill("SIGKILL");
    const dead = cluster.nodes.map((node) => node.name).filter((name) => !cluster.isRunning(name));
    for (const name of dead) cluster.startNode(name);
    await cluster.untilReady(dead);
  });

  it("the guide quotes them as they are", () => {
    const guide = ["locks", "client"]
      .map((page) => readFileSync(join(root, `docs/coding/${page}.md`), "utf8"))
      .join("");
    const quotes = [...guide.matchAll(/\(\.\.\/\.\.\/(examples\/[\w-]+\.mjs)\).*?```js\n(.*?)```/gs)];
    assert.notEqual(quotes.length, 0);
    for (const [, file = "", quote = ""] of quotes)
      assert.ok(readFileSync(join(root, file), "utf8").includes(quote), file);
  });

  it("leader: one that was stopped and wakes up writes nothing more", async () => {
    const first = start("fenced-leader", "first");
    await until("the first leads", WITHIN_MS, () => lines("jobs.log").length > 2);
    start("fenced-leader", "second");
    await killOwnerOf("first");
    const seen = lines("jobs.log").length;
    await until(
      "the first goes on after its node died",
      WITHIN_MS,
      () => lines("jobs.log").length > seen + 2,
    );
    first.child.kill("SIGSTOP");
    await until("the second leads", WITHIN_MS, () => lines("jobs.log").at(-1)?.startsWith("second"));
    first.child.kill("SIGCONT");
    const end = await first.end;
    assert.notEqual(end.code, 0, "the first learns that it leads no more");
    const count = lines("jobs.log").length;
    await until("the second goes on", WITHIN_MS, () => lines("jobs.log").length > count + 5);
    const written = lines("jobs.log");
    const change = written.findIndex((line) => line.startsWith("second"));
    assert.ok(
      written.slice(change).every((line) => line.startsWith("second")),
      "nobody writes beside the leader",
    );
    const [before, after] = [written[0], written.at(-1)].map((line) => Number(line?.split(" ")[1]));
    assert.ok((after as number) > (before as number), "a later leader has a greater token");
  });

  it("log: several programs, each line once and in its writer's order", async () => {
    const names = ["a", "b", "c"];
    const writers = names.map((name) => start("log", name, String(LINES)));
    await until("a writes", WITHIN_MS, () => lines("shared.log").includes("a 10"));
    await killOwnerOf("a", writers[0]?.child);
    for (const { end } of writers) assert.equal((await end).code, 0, (await end).stderr);
    const written = lines("shared.log");
    for (const name of names)
      assert.deepEqual(
        written.filter((line) => line.startsWith(`${name} `)),
        Array.from({ length: LINES }, (_, i) => `${name} ${i + 1}`),
      );
    assert.equal(written.length, names.length * LINES);
  });

  // CI makes the same calls from Python.
  itInSoak("calls: single calls from the contracts alone append each line once", async () => {
    const program = start("calls", "thin", String(LINES));
    await until("it writes", WITHIN_MS, () => lines("calls.log").length > 10);
    await killOwnerOf("thin", program.child);
    const end = await program.end;
    assert.equal(end.code, 0, end.stderr);
    assert.deepEqual(
      lines("calls.log"),
      Array.from({ length: LINES }, (_, i) => `thin ${i + 1}`),
    );
  });

  it("calls.py: so does a client in Python, with the stubs of all contracts", async function () {
    if (!hasPython()) this.skip();
    const stubs = mkdtempSync(join(tmpdir(), "holdfast-stubs-"));
    try {
      await pythonStubs(stubs);
      const written = () => lines("calls.log").filter((line) => line.startsWith("python "));
      const args = [join(root, "examples", "calls.py"), "python", String(LINES)];
      const program = run(PYTHON, args, { PYTHONPATH: join(stubs, "stubs"), no_proxy: "127.0.0.1" });
      await until("it writes", WITHIN_MS, () => written().length > 10 || program.child.exitCode !== null);
      if (program.child.exitCode !== null) assert.fail(`it ended early: ${(await program.end).stderr}`);
      await killOwnerOf("python", program.child);
      const end = await program.end;
      assert.equal(end.code, 0, end.stderr);
      assert.deepEqual(
        written(),
        Array.from({ length: LINES }, (_, i) => `python ${i + 1}`),
      );
    } finally {
      rmSync(stubs, { recursive: true });
    }
  });

  it("alone: a program that crashed gets its file back at once, and others take turns", async () => {
    const crashed = await start("alone", "clerk", "crash").end;
    assert.equal(crashed.code, 3, crashed.stderr);
    const [left] = (await sessions()).filter(({ client }) => client === "clerk");
    assert.ok(left, "the cluster still waits for the crashed run");
    const again = await start("alone", "clerk").end;
    assert.equal(again.code, 0, again.stderr);
    const events = await cluster.items<{ session: string; kind: string; text: string }>("events", "--all");
    const ends = events.filter(
      ({ session, kind }) => session === left.session && /closed|expired/.test(kind),
    );
    // By the second run, and not because the first had timed out.
    assert.deepEqual(
      ends.map(({ text }) => text),
      ["demo:/balance: its client opened the file again"],
    );
    const others = ["x", "y", "z"].map((name) => start("alone", name));
    for (const { end } of others) assert.equal((await end).code, 0, (await end).stderr);
    assert.equal(Number(readFileSync(join(cluster.share, "balance"), "utf8")), 4);
  });

  it("a session that is closed loses no handle", async () => {
    const session = await connect({ nodes: cluster.nodes.map((node) => node.grpc), clientName: "tidy" });
    const lost: string[] = [];
    session.on("handleLost", ({ path }) => lost.push(path));
    const handle = await session.open("demo:/tidy", { disposition: "open-if" });
    await session.close();
    assert.deepEqual(lost, []);
    assert.equal(handle.lost.aborted, false);
  });
});

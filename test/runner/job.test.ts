import assert from "node:assert/strict";
import { existsSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { giveToService, serviceDirectory, servicePath } from "../service-user.js";
import { until } from "../until.js";
import { root, runJob, tally } from "./job.js";
import { runProcess } from "./process.js";

describe("a job of the test runner", function () {
  this.timeout(120_000);
  let directory: string;
  beforeEach(() => (directory = serviceDirectory("holdfast-job-")));
  afterEach(() => rmSync(directory, { recursive: true }));

  function run(source: string, strict = false) {
    writeFileSync(join(directory, "one.test.js"), source);
    giveToService(directory);
    const job = { name: "one", area: "one", tier: "fast", stage: "parallel", asCaller: false } as const;
    return runJob({ ...job, files: [join(directory, "one")] }, { lane: 0, idle: false, strict });
  }

  it("counts what passes, fails and skips, and prints a failure in full", async () => {
    const result = await run(`
      it("is not root", () => require("node:assert").notEqual(process.getuid(), 0));
      it("breaks", () => { throw new Error("first line\\nsecond line"); });
      it("lacks a program", function () { this.skip(); });`);
    assert.equal(tally([result]), "1 passed, 1 failed, 1 skipped");
    assert.deepEqual(result.failed, ["breaks: first line"]);
    assert.match(result.output, /second line.*one\.test\.js:3/s);
  });

  it("names the values and the place of a failed assertion in its one line", async () => {
    const { failed } = await run('it("differs", () => require("node:assert").strictEqual(1, 2));');
    assert.deepEqual(failed, ["differs: Expected values to be strictly equal: 1 !== 2 (one.test.js:1)"]);
  });

  it("fails in CI for a suite that skips", async () => {
    const source = 'describe("a", () => { before(function () { this.skip(); }); it("b", () => {}); });';
    assert.deepEqual((await run(source, true)).failed, ["a b: skipped, which CI=true and a release forbid"]);
  });

  it("lists what only the soak tier runs, which is no skip", async () => {
    const soak = JSON.stringify(servicePath(join(root, "dist", "test", "soak.js")));
    const result = await run(`require(${soak}).itInSoak("takes long", async () => {});`, true);
    assert.equal(tally([result]), "0 passed, 0 failed");
    assert.match(result.output, /^SOAK ONLY takes long$/m);
  });

  it("names each repeat with its test", async () => {
    const module = JSON.stringify(servicePath(join(root, "dist", "test", "repeated.js")));
    const { repeated } = await run(`it("a", () => require(${module}).noteRepeat("n1 stalled\\nmore"));`);
    assert.deepEqual(repeated, ["a: n1 stalled"]);
  });

  it("fails if its process dies, during its tests or after them", async () => {
    const during = await run('it("dies", () => process.kill(process.pid, "SIGKILL"));');
    assert.deepEqual(during.failed, ["ended without a report (SIGKILL)"]);
    const after = await run('it("ok", () => {}); process.on("exit", () => process.kill(process.pid, 9));');
    assert.deepEqual(after.failed, ["ended badly after its last test (SIGKILL)"]);
  });

  it("ends although a failed test has left a timer behind", async () => {
    const { failed } = await run(
      'it("leaks", () => { setInterval(() => {}, 100); throw new Error("no"); });',
    );
    assert.deepEqual(failed, ["leaks: no"]);
  });

  it("ends at its time limit", async () => {
    const ending = await runProcess(["sleep", "600"], { limitMs: 50, idle: false });
    assert.deepEqual([ending.ok, ending.how], [false, "time limit of 0.05 s"]);
  });

  it("takes along the processes that it leaves behind", async () => {
    const { output } = await runProcess(["sh", "-c", "sleep 600 & echo $!"], {
      limitMs: 60_000,
      idle: false,
    });
    assert.match(output, /^\d+\n$/);
    const stat = `/proc/${Number(output)}/stat`;
    await until(
      "it has ended",
      60_000,
      () => !existsSync(stat) || readFileSync(stat, "utf8").includes(") Z"),
    );
  });
});

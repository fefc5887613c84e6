import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { root } from "../runner/job.js";
import type { Job, Stage } from "../runner/plan.js";
import { Progress } from "./progress.js";
import { linesLeft, type Outcome, release, repeat } from "./steps.js";
import { objection, stepOf } from "./time.js";

const MINUTE_MS = 60_000;
const jobOf = (name: string, stage: Stage = "serial"): Job => ({
  ...{ name, area: name, tier: "soak", stage, asCaller: false },
  files: [name],
});
const SOAK = [jobOf("short"), jobOf("long")];

describe("a release", () => {
  let directory: string;
  const progress = () => new Progress(join(directory, "progress.json"));
  beforeEach(() => {
    directory = mkdtempSync(join(tmpdir(), "holdfast-release-"));
  });
  afterEach(() => rmSync(directory, { recursive: true }));

  let outcome: Outcome;
  /**
   * The commands that one run starts. Those with the text `failing` fail. The runner passes the next job, or all if there is no
   * deadline.
   */
  function run(build: string, failing?: string, minutes = Infinity): string[] {
    const lines: string[] = [];
    const succeeds = (command: readonly string[]) => {
      const line = command.join(" ");
      const passed = failing === undefined || !line.includes(failing);
      lines.push(line);
      const left = SOAK.map(stepOf).filter((name) => !progress().attempts()[name]?.passed);
      if (command[2] === "soak")
        for (const name of minutes === Infinity ? left : left.slice(0, 1))
          progress().record(name, { build, passed });
      return passed;
    };
    const candidate = { build, commit: `commit-${build}`, soak: SOAK };
    outcome = release(candidate, progress(), succeeds, Date.now() + minutes * MINUTE_MS);
    if (minutes === Infinity) assert.equal(outcome.is, failing === undefined ? "complete" : "failed");
    return lines;
  }
  /** Makes it known from an earlier release how many minutes these steps took. */
  function timed(minutes: Record<string, number>, version = "0.1.0"): void {
    const earlier = new Progress(join(directory, `${version}.json`));
    for (const [name, each] of Object.entries(minutes))
      earlier.record(name, { build: "earlier", passed: true }, each * MINUTE_MS);
  }
  const kindsOf = (lines: string[]) =>
    [
      ...new Set(lines.map((line) => /^rm|\.ci\/run|MINUTES=20|(?<= )soak|figures|record/.exec(line)?.[0])),
    ].join(" ");
  const node = (args: string[], env = {}) =>
    spawnSync(process.execPath, args, { cwd: root, encoding: "utf8", env: { ...process.env, ...env } });

  it("runs the soak, all parts of CI, the figures and the fixtures, each once", () => {
    const lines = run("a");
    assert.equal(kindsOf(lines), "soak .ci/run figures record");
    assert.ok(lines.includes("env PART=all .ci/run"));
    assert.deepEqual(run("a"), []);
  });

  it("goes on with the step that has not passed", () => {
    const [first, second] = [run("a", "ONLY=release"), run("a")];
    assert.deepEqual(
      second.filter((line) => first.includes(line)),
      ["make figures ONLY=release"],
    );
    assert.equal(kindsOf(second), "figures record");
  });

  it("checks each late fix with CI and new seeds, and keeps the other results", () => {
    run("a", undefined, 11);
    run("a", "main.js soak");
    assert.equal(kindsOf(run("b", ".ci/run")), "soak MINUTES=20 .ci/run");
    assert.equal(kindsOf(run("b")), ".ci/run figures record");
    assert.equal(kindsOf(run("c")), "MINUTES=20 .ci/run");
  });

  it("replaces its fixtures on request, and removes the former ones before CI can replay them", () => {
    run("a");
    repeat("fixtures", progress());
    const lines = run("b");
    assert.equal(kindsOf(lines), "rm MINUTES=20 .ci/run record");
    assert.match(lines.join("\n"), /^rm .*releases\/commit-a [^]*RELEASE=commit-b/);
  });

  it("makes one release of several runs, and starts nothing that does not fit", () => {
    timed({ "job short": 2, "job long": 40, "CI of a": 9.5, "figures release": 30 });
    assert.deepEqual(run("a", undefined, 1), []);
    assert.equal(kindsOf(run("a", undefined, 3)), "soak");
    assert.deepEqual(run("a", undefined, 39), []);
    assert.deepEqual(outcome, { is: "postponed", step: "soak" });
    progress().record("job long", { build: "a", passed: true });
    assert.deepEqual(run("a", undefined, 9), []);
    assert.equal(
      kindsOf(run("a", undefined, 9.9)),
      ".ci/run",
      "a step that was never timed needs ten minutes",
    );
    assert.equal(kindsOf(run("a", undefined, 29)), "figures");
    assert.deepEqual(outcome, { is: "postponed", step: "figures release" });
    assert.equal(kindsOf(run("a", undefined, 31)), "figures record");
    assert.deepEqual(outcome, { is: "complete" });
    assert.equal(kindsOf(run("b", undefined, 59)), "MINUTES=20");
    assert.deepEqual(outcome, { is: "postponed", step: "CI of b" });
  });

  it("takes a duration from the newest release that has it, and none from a failure", () => {
    timed({ one: 1, two: 1, three: 1 }, "0.9.0");
    timed({ two: 2, three: 2 }, "0.10.0");
    progress().record("three", { build: "a", passed: true }, 3 * MINUTE_MS);
    for (const name of ["one", "three"]) progress().record(name, { build: "a", passed: false }, 1);
    assert.deepEqual(Object.fromEntries(progress().durations()), { one: 60, two: 120, three: 180 });
  });

  it("says how much is left", () => {
    const soak = [...SOAK, jobOf("left", "parallel"), jobOf("right", "parallel"), jobOf("new")];
    timed({ "job short": 2, "job long": 40, "job left": 6, "job right": 6, fixtures: 7 });
    progress().record("job short", { build: "a", passed: true });
    const lines = linesLeft({ build: "a", commit: "c", soak }, progress());
    assert.equal(
      lines[0],
      "Left of the soak: 4 of 5 jobs. Timed before: 3, about 46 min in all; the longest takes 40 min. Never timed: 1; each starts while 10 min remain.",
    );
    assert.equal(lines.at(-1), "Left: fixtures (7 min)");
  });

  it("objects to a soak of more than five hours, the jobs that have passed included", () => {
    const soak = [
      jobOf("lab", "alone"),
      jobOf("chaos"),
      jobOf("simulation", "virtual"),
      jobOf("model", "virtual"),
    ];
    timed({ "job lab": 200, "job chaos": 90, "job simulation": 95, "job model": 25 });
    assert.equal(objection(soak, progress()), null);
    progress().record("job lab", { build: "a", passed: true }, 201 * MINUTE_MS);
    assert.match(objection(soak, progress()) ?? "", /takes 301 min, .* shorten lab \(201 min\), simulation/);
  });

  it("has the runner start only the jobs that fit, and time them", () => {
    timed({ "job raft/quorum": 1, "job wire/sid": 30 });
    const deadline = String(Date.now() + 20 * MINUTE_MS);
    const { status, stdout, stderr } = node(["dist/test/runner/main.js", "soak", progress().file, deadline], {
      ONLY: "raft/quorum,wire/sid",
      MINUTES: "",
    });
    assert.equal(status, 0, stdout + stderr);
    assert.match(stdout, /^The soak tier: 2 jobs$/m);
    assert.deepEqual(Object.keys(progress().attempts()), ["job raft/quorum"]);
    assert.ok((progress().attempts()["job raft/quorum"]?.seconds ?? 0) > 0);
  });

  it("rejects minutes that are no positive number", () => {
    const { status, stderr } = node(["dist/test/release/main.js", "0.0.1", "", "1h"]);
    assert.match(`${status} ${stderr}`, /^2 MINUTES=1h is no positive number/);
  });

  it("repeats a failed job of the soak with its seed, and no job that has passed", () => {
    const soak = () => {
      const { status, stdout, stderr } = node(["dist/test/runner/main.js", "soak", progress().file], {
        ONLY: "raft/quorum",
        MINUTES: "",
      });
      assert.equal(status, 0, stdout + stderr);
      return stdout;
    };
    progress().record("job raft/quorum", { build: "a", passed: false, input: "77" });
    assert.match(soak(), /^== raft: .*SEED=77$/m);
    assert.match(soak(), /^The soak tier: 0 jobs$/m);
  });

  it("rejects a version that the package does not have", () => {
    const { status, stderr } = node(["dist/test/release/main.js", "0.0.1"]);
    assert.match(`${status} ${stderr}`, /^2 package.json has version .* Next: npm version 0.0.1 /);
  });
});

import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { root } from "../runner/job.js";
import { isDivided } from "../runner/parts.js";
import {
  filesWithScenarios,
  type Job,
  jobsOf,
  plan,
  select,
  soakingFiles,
  type Stage,
  testFiles,
  type Tier,
} from "../runner/plan.js";
import { onlyFor, releaseJobs } from "./jobs.js";
import { Progress } from "./progress.js";
import { linesLeft, objection, type Outcome, release, repeat } from "./steps.js";
import { survey, surveyLines } from "./surveys.js";
import { stepOf } from "./time.js";

const MINUTE_MS = 60_000;
const jobOf = (name: string, stage: Stage = "serial", tier: Tier = "soak"): Job => ({
  ...{ name, area: name, tier, stage, asCaller: false },
  files: [name],
});
const JOBS = [jobOf("short", "serial", "slow"), jobOf("short"), jobOf("long")];

describe("the jobs of a release", () => {
  const files = testFiles(root);
  const all = plan(files);
  const withScenarios = filesWithScenarios(root, files);
  const jobsAfter = (...changed: string[]) => releaseJobs(all, withScenarios, changed);
  const [RUN, KUBERNETES, CEPH] = [
    "cli/run/faults.slow",
    "lab/run-on-kubernetes.soak",
    "shared-storage/ceph-kernel.soak",
  ];
  const labsAfter = (...changed: string[]) =>
    jobsAfter(...changed).flatMap((job) => (job.tier === "soak" ? job.files : []));
  const samplesAfter = (...changed: string[]) =>
    [RUN, KUBERNETES, CEPH].filter((file) => labsAfter(...changed).includes(file));

  it("are those of all parts of CI, whatever has changed", () =>
    assert.deepEqual(jobsAfter(), all.filter(isDivided)));

  it("have the labs of what has changed", () => {
    assert.deepEqual(samplesAfter("src/raft/raft.ts"), [RUN, KUBERNETES, CEPH]);
    assert.deepEqual(samplesAfter("src/vfs/posix-vfs.ts"), [CEPH]);
    assert.deepEqual(samplesAfter("src/cli/run/app.ts"), [RUN, KUBERNETES]);
    assert.deepEqual(samplesAfter("src/cli/run/app.ts", `test/${CEPH}.test.ts`), [RUN, KUBERNETES, CEPH]);
  });

  it("have every file of the soak tier after a change of the core, and no search", () => {
    const labs = labsAfter("src/raft/raft.ts");
    for (const file of files.filter((each) => each.endsWith(".soak"))) assert.ok(labs.includes(file), file);
    for (const file of ["simulation/cluster", "simulation/lean", "acl/import-oracle.root.slow"])
      assert.ok(files.includes(file) && !labs.includes(file), file);
  });

  it("are just those that the runner selects for them", () => {
    for (const tier of ["slow", "soak"] as const) {
      const jobs = jobsAfter("src/raft/raft.ts").filter((job) => job.tier === tier);
      assert.deepEqual(select(jobsOf(tier, all, soakingFiles(root, files)), onlyFor(jobs)), jobs);
    }
  });
});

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
      const [, only = "", , , tier] = command;
      const asked = JOBS.filter((job) => job.tier === tier && only.includes(job.name));
      for (const job of minutes === Infinity ? asked : asked.slice(0, 1))
        progress().record(stepOf(job), { build, passed });
      return passed;
    };
    const candidate = { build, commit: `commit-${build}`, jobs: JOBS };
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
    [...new Set(lines.map((line) => /^rm|\.ci\/run|(?<=js )(slow|soak)|record/.exec(line)?.[0]))].join(" ");
  const node = (args: string[], env = {}) =>
    spawnSync(process.execPath, args, { cwd: root, encoding: "utf8", env: { ...process.env, ...env } });

  it("runs the parts of CI, the labs, CI and the fixtures, each once", () => {
    assert.equal(kindsOf(run("a")), "slow soak .ci/run record");
    assert.deepEqual(run("a"), []);
  });

  it("goes on with the jobs that have not passed", () => {
    run("a", undefined, 11);
    assert.match(run("a", "main.js soak").join(), /^env ONLY=long \S+ \S+ soak [^,]*$/);
    assert.equal(kindsOf(run("a")), "soak .ci/run record");
  });

  it("checks each late fix with CI, and keeps the other results", () => {
    run("a", "main.js soak");
    assert.equal(kindsOf(run("b", ".ci/run")), "soak .ci/run");
    assert.equal(kindsOf(run("b")), ".ci/run record");
    assert.equal(kindsOf(run("c")), ".ci/run");
  });

  it("replaces its fixtures on request, and removes the former ones before CI can replay them", () => {
    run("a");
    repeat("fixtures", progress());
    const lines = run("b");
    assert.equal(kindsOf(lines), "rm .ci/run record");
    assert.match(lines.join("\n"), /^rm .*releases\/commit-a [^]*RELEASE=commit-b/);
  });

  it("makes one release of several calls, and starts nothing that does not fit", () => {
    timed({ "part short": 2, "job short": 5, "job long": 40, fixtures: 37 });
    assert.deepEqual(run("a", undefined, 1), []);
    assert.equal(kindsOf(run("a", undefined, 3)), "slow");
    assert.equal(kindsOf(run("a", undefined, 6)), "soak");
    assert.deepEqual(run("a", undefined, 39), []);
    assert.deepEqual(outcome, { is: "postponed", step: "the labs" });
    progress().record("job long", { build: "a", passed: true });
    assert.deepEqual(run("a", undefined, 34), []);
    assert.equal(kindsOf(run("a", undefined, 36)), ".ci/run");
    assert.deepEqual(outcome, { is: "postponed", step: "fixtures" });
    assert.equal(kindsOf(run("a", undefined, 38)), "record");
    assert.deepEqual(outcome, { is: "complete" });
  });

  it("takes a duration from the newest release that has it, and none from a failure", () => {
    timed({ one: 1, two: 1, three: 1 }, "0.9.0");
    timed({ two: 2, three: 2 }, "0.10.0");
    progress().record("three", { build: "a", passed: true }, 3 * MINUTE_MS);
    for (const name of ["one", "three"]) progress().record(name, { build: "a", passed: false }, 1);
    assert.deepEqual(Object.fromEntries(progress().durations()), { one: 60, two: 120, three: 180 });
  });

  it("says how much is left, and takes ten minutes for a job that was never timed", () => {
    const jobs = [...JOBS, jobOf("left", "parallel"), jobOf("right", "parallel"), jobOf("new")];
    timed({ "part short": 3, "job short": 2, "job long": 40, "job left": 6, "job right": 6, fixtures: 7 });
    progress().record("job short", { build: "a", passed: true });
    assert.deepEqual(linesLeft({ build: "a", commit: "c", jobs }, progress()), [
      "Left: the parts of CI, 1 of 1 jobs (3 min)",
      "Left: the labs, 4 of 5 jobs (56 min)",
      "Left: CI of a (35 min)",
      "Left: fixtures (7 min)",
    ]);
  });

  it("objects to more than two calls of 150 minutes, the jobs that have passed included", () => {
    const candidate = {
      build: "a",
      commit: "c",
      jobs: [jobOf("lab", "alone"), jobOf("part", "serial", "slow")],
    };
    timed({ "job lab": 160, "part part": 90, fixtures: 15 });
    assert.equal(objection(candidate, progress()), null);
    progress().record("job lab", { build: "a", passed: true }, 161 * MINUTE_MS);
    assert.match(objection(candidate, progress()) ?? "", /takes 301 min, .* shorten lab \(161 min\), part/);
  });

  it("names the commit at which each survey has last run", () => {
    const succeeds = (command: readonly string[]) => !command.includes("ONLY=mutants");
    assert.equal(survey("bugs", { build: "a", commit: "c1" }, progress(), succeeds), false);
    assert.equal(survey("seeds", { build: "b", commit: "c2" }, progress(), succeeds), true);
    assert.deepEqual(surveyLines("b", progress()), [
      "make survey-bugs has failed at commit c1, with the earlier build a",
      "make survey-seeds has passed at commit c2, with this build",
      "make survey-figures has never run",
    ]);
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

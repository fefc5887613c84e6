import assert from "node:assert/strict";
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { MODELS } from "./costly.js";
import { root } from "./job.js";
import { type Job, jobsOf, plan, problemsOf, select, soakingFiles, testFiles } from "./plan.js";

const FILES = [
  ...["raft/log", "raft/quorum", "raft/long.slow", "integration/cli", "integration/client"],
  ...["protocols/smb/torture.slow", "node/mount.root.slow", "shared-storage/a.slow", "shared-storage/b.slow"],
  "kernel/cifs.slow",
];
const jobs = plan(FILES);
const jobOf = (file: string) => jobs.find((job) => job.files.includes(file)) ?? assert.fail(file);
const problems = (changed: readonly Job[]) => problemsOf(changed, FILES, []);

describe("the plan of the tests", () => {
  it("has each test file of this checkout in exactly one job", () => {
    const files = testFiles(root);
    assert.ok(files.includes("runner/plan"));
    assert.deepEqual(problemsOf(plan(files), files), []);
  });

  it("has tests for each directory of src, in the directory of the same name", () => {
    const tested = new Set(testFiles(root).map((file) => file.split("/")[0]));
    const untested = readdirSync(join(root, "src")).filter((name) => name !== "gen" && !tested.has(name));
    assert.deepEqual(untested, []);
  });

  it("has no model with a timeout, which could pass while other jobs have both cores", () => {
    const hasTimeout = (file: string) =>
      readFileSync(join(root, "test", `${file}.test.ts`), "utf8").includes(".timeout(");
    assert.deepEqual(MODELS.filter(hasTimeout), []);
  });

  it("is refused if a file is in no job, in two, or in the wrong tier", () => {
    const cli = jobOf("integration/cli");
    const others = jobs.filter((job) => job !== cli);
    assert.deepEqual(problems(jobs), []);
    assert.deepEqual(problems(others), ["test/integration/cli.test.ts is in no job"]);
    assert.deepEqual(problems([...jobs, { ...cli, name: "again" }]), [
      "test/integration/cli.test.ts is in several jobs: integration/cli, again",
    ]);
    assert.deepEqual(problems([...others, { ...cli, tier: "fast" }]), [
      "test/integration/cli.test.ts is slow, but in a fast job",
    ]);
  });

  it("is refused if it names a file that was renamed", () => {
    assert.deepEqual(problemsOf(jobs, FILES, ["raft/old"]), [
      "test/raft/old.test.ts is in the plan, but does not exist",
    ]);
  });

  it("takes the tier, and whether root is kept, from a file's name", () => {
    const places = ["raft/log", "raft/long.slow", "integration/cli", "node/mount.root.slow"].map(jobOf);
    assert.deepEqual(
      places.map(({ tier, asCaller }) => `${tier} ${asCaller}`),
      ["fast false", "slow false", "slow false", "slow true"],
    );
  });

  it("runs the tests on shared storage or in a guest one at a time", () => {
    for (const file of ["shared-storage/a.slow", "shared-storage/b.slow", "kernel/cifs.slow"]) {
      const { stage, files, asCaller } = jobOf(file);
      assert.deepEqual({ stage, files, asCaller }, { stage: "serial", files: [file], asCaller: true });
    }
  });

  it("gives a test that asserts failover times the machine to itself", () => {
    const timed = plan(["shared-storage/dead-host.slow", "kernel/failover.slow"]).filter(
      (job) => !job.command,
    );
    assert.deepEqual(
      timed.map(({ stage }) => stage),
      ["alone", "alone"],
    );
  });

  it("runs soak files only in the soak tier, and those with hosts as root and alone", () => {
    const all = plan(["lab/long.soak", "raft/long.soak", "simulation/long.soak", "raft/log"]);
    const filesOf = (tier: Job["tier"]) => jobsOf(tier, all, []).flatMap((job) => job.files);
    assert.deepEqual([filesOf("fast"), filesOf("slow")], [["raft/log"], []]);
    assert.deepEqual(
      select(jobsOf("soak", all, []), "lab,test/raft/long.soak.test.ts").map(({ name, stage, asCaller }) => [
        name,
        stage,
        asCaller,
      ]),
      [
        ["lab/long", "alone", true],
        ["raft/long", "parallel", false],
      ],
    );
  });

  it("repeats in the soak tier the files that import test/soak.ts", () => {
    const files = ["raft/quorum", "runner/ci", "simulation/core"];
    const soaking = soakingFiles(root, files);
    assert.deepEqual(soaking, ["raft/quorum", "simulation/core"]);
    assert.deepEqual(
      jobsOf("soak", plan(files), soaking)
        .map(({ name, tier }) => `${tier} ${name}`)
        .sort(),
      [
        "soak chaos/faults",
        ...[1, 2, 3, 4].map((part) => `soak mutants/planted-${part}`),
        "soak raft",
        "soak simulation/core",
      ],
    );
  });

  it("selects by ONLY: areas, directories and files", () => {
    const chosen = (only: string) => select(jobs, only).flatMap((job) => job.files);
    assert.deepEqual(chosen("").sort(), [...FILES].sort());
    assert.deepEqual(chosen("smb, kernel"), ["protocols/smb/torture.slow", "kernel/cifs.slow"]);
    assert.deepEqual(chosen("protocols/"), ["protocols/smb/torture.slow"]);
    assert.deepEqual(chosen("integration/cli"), ["integration/cli"]);
    assert.deepEqual(chosen("test/raft/log.test.ts,raft/long"), ["raft/log", "raft/long.slow"]);
  });

  it("lists the areas for a word that is none", () => {
    assert.throws(
      () => select(jobs, "raft,smbb"),
      /ONLY=smbb is no area .* Areas: chaos, integration, kernel, /,
    );
  });
});

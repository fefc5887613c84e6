import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { root } from "../runner/job.js";
import { Progress } from "./progress.js";
import { release, repeat } from "./steps.js";

describe("a release", () => {
  let directory: string;
  const progress = () => new Progress(join(directory, "progress.json"));
  beforeEach(() => {
    directory = mkdtempSync(join(tmpdir(), "holdfast-release-"));
  });
  afterEach(() => rmSync(directory, { recursive: true }));

  /** The commands that one run starts. Those with the text `failing` fail. */
  function run(build: string, failing?: string): string[] {
    const lines: string[] = [];
    const failed = release({ build, commit: `commit-${build}` }, progress(), (command) => {
      const line = command.join(" ");
      lines.push(line);
      return failing === undefined || !line.includes(failing);
    });
    assert.equal(failed === null, failing === undefined);
    return lines;
  }
  const kindsOf = (lines: string[]) =>
    [
      ...new Set(lines.map((line) => /^rm|\.ci\/run|MINUTES=20|(?<= )soak|figures|record/.exec(line)?.[0])),
    ].join(" ");
  const node = (args: string[], env = {}) =>
    spawnSync(process.execPath, args, { cwd: root, encoding: "utf8", env: { ...process.env, ...env } });

  it("runs the soak, the figures and the fixtures, each once", () => {
    assert.equal(kindsOf(run("a")), "soak figures record");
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
    run("a", "main.js soak");
    // As the runner does for each job.
    progress().record("job", { build: "a", passed: true });
    assert.equal(kindsOf(run("b", ".ci/run")), "soak .ci/run");
    assert.equal(kindsOf(run("b")), ".ci/run MINUTES=20 figures record");
    assert.equal(kindsOf(run("c")), ".ci/run MINUTES=20");
  });

  it("replaces its fixtures on request, and removes the former ones before CI can replay them", () => {
    run("a");
    repeat("fixtures", progress());
    const lines = run("b");
    assert.equal(kindsOf(lines), "rm .ci/run MINUTES=20 record");
    assert.match(lines.join("\n"), /^rm .*releases\/commit-a [^]*RELEASE=commit-b/);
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

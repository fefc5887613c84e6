import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { rmSync, writeFileSync } from "node:fs";
import { delimiter, join } from "node:path";
import { serviceDirectory, servicePath, serviceUser } from "../service-user.js";
import { root } from "./job.js";
import { timeLines } from "./times.js";

/** Runs .ci/run with a `make` that does what is given for each tier. Not as root, so it installs nothing. */
function ci(fast: string, slow: string): { status: number | null; lines: string[] } {
  const directory = serviceDirectory("holdfast-ci-");
  try {
    const make = `#!/bin/sh\ncase "$*" in *test-slow) ${slow};; *) ${fast};; esac\n`;
    writeFileSync(join(directory, "make"), make, { mode: 0o755 });
    const env = { PATH: `${directory}${delimiter}${process.env["PATH"]}`, TMPDIR: directory };
    const options = { ...serviceUser, cwd: directory, env, encoding: "utf8" } as const;
    const { status, stdout } = spawnSync("bash", [servicePath(join(root, ".ci", "run"))], options);
    return { status, lines: stdout.trimEnd().split("\n") };
  } finally {
    rmSync(directory, { recursive: true });
  }
}

describe(".ci/run", function () {
  this.timeout(120_000);

  it("ends with the total of both tiers", () => {
    const { status, lines } = ci("echo 3 passed, 0 failed, 1 skipped", "echo 4 passed, 0 failed");
    assert.deepEqual([status, lines.at(-1)], [0, "7 passed, 0 failed, 1 skipped"]);
  });

  it("repeats the time of each stage, and the ten longest jobs of both tiers", () => {
    const timed = (tier: string, seconds: number[]) => {
      const jobs = seconds.map((each) => ({ name: `j${each}`, ms: each * 1000 }));
      const lines = timeLines(tier, [{ name: "parallel", ms: 200_000 }], jobs);
      return `printf '%s\\n' '${lines.join("' '")}' '1 passed, 0 failed'`;
    };
    const { lines } = ci(timed("fast", [1, 100]), timed("slow", [2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12]));
    assert.deepEqual(
      lines.slice(-13, -1).map((line) => line.replace(/ +/g, " ")),
      [
        ...["STAGE 200 s fast: parallel", "STAGE 200 s slow: parallel", "JOB 100 s fast: j100"],
        ...[12, 11, 10, 9, 8, 7, 6, 5, 4].map((each) => `JOB ${each} s slow: j${each}`),
      ],
    );
  });

  it("runs the slow tier when the fast one has failed, and repeats the failures", () => {
    const { status, lines } = ci(
      "echo FAILED a: b; echo FAILED a: b; echo 3 passed, 1 failed; exit 2",
      "echo 4 passed, 0 failed",
    );
    assert.deepEqual([status, ...lines.slice(-2)], [1, "FAILED a: b", "7 passed, 1 failed"]);
    assert.match(lines.at(-3) ?? "", /^Both tiers took/);
  });

  it("asks for the commit's part, and repeats what that has left out", () => {
    const { lines } = ci("echo 3 passed, 0 failed", 'echo "PART $PART has run"; echo 4 passed, 0 failed');
    assert.equal(lines.at(-3), "PART commit has run");
  });

  it("counts and names the tests that were repeated", () => {
    const { lines } = ci("echo 3 passed, 0 failed", "echo REPEATED a: b; echo 4 passed, 0 failed");
    assert.match(lines.at(-3) ?? "", /had failed: 1$/);
    assert.equal(lines.at(-2), "REPEATED a: b");
  });

  it("counts a tier that ends without a result as a failure", () => {
    const { status, lines } = ci("echo 3 passed, 0 failed", "exit 2");
    assert.deepEqual(
      [status, ...lines.slice(-2)],
      [1, "FAILED make test-slow: exit code 2", "3 passed, 1 failed"],
    );
  });
});

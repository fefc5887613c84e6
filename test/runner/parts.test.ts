import assert from "node:assert/strict";
import { execFileSync, spawnSync } from "node:child_process";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { root } from "./job.js";
import {
  FILE_SERVER,
  isDivided,
  isNamedBy,
  LABS,
  LONG_SIMULATIONS,
  PARTS,
  partLines,
  partNamed,
  partsOf,
} from "./parts.js";
import { type Job, jobsOf, plan, testFiles } from "./plan.js";
import { queueSeconds } from "./queue.js";
import { keyOf, readDurations } from "./times.js";

const jobs = jobsOf("slow", plan(testFiles(root)), []);
const durations = readDurations(join(root, "test", "runner", "durations.json"));
const namesOf = (part: readonly Job[]) => part.map(({ name }) => name).sort();

describe("the parts of the slow tier", () => {
  it("have each divided job once, and every other job each time", () => {
    for (const count of [1, 3, PARTS]) {
      const parts = partsOf(jobs, durations, count);
      for (const job of jobs)
        assert.equal(
          parts.flat().filter((each) => each === job).length,
          isDivided(job) ? 1 : count,
          job.name,
        );
    }
  });

  it("all have the coordinator, the library, the command and the packages", () => {
    const always = namesOf(jobs.filter((job) => !isDivided(job)));
    for (const name of [
      "integration/membership",
      "integration/own",
      "integration/cli",
      "package",
      "simulation/lean",
    ])
      assert.ok(always.includes(name), name);
  });

  it("are made of names that exist", () => {
    const names = [...FILE_SERVER, ...LABS, ...LONG_SIMULATIONS];
    assert.deepEqual(
      names.filter((name) => !jobs.some((job) => isNamedBy(job, name))),
      [],
    );
  });

  it("take about the same time", () => {
    const seconds = partsOf(jobs, durations, 3).map((part) =>
      queueSeconds(part, (job) => durations[keyOf(job)] ?? 0),
    );
    assert.ok(Math.max(...seconds) < 1.1 * Math.min(...seconds), seconds.join(" "));
  });

  it("keep their jobs when a test is added", () => {
    const added = jobsOf("slow", plan(["kernel/new.slow", "integration/new"]), []).filter(
      (job) => !job.command,
    );
    const later = partsOf([...added, ...jobs], durations, PARTS);
    assert.deepEqual(
      later.map((part) => namesOf(part.filter((job) => !added.includes(job)))),
      partsOf(jobs, durations, PARTS).map(namesOf),
    );
  });

  it("name each job that was left out", () => {
    const parts = partsOf(jobs, durations, PARTS);
    const named = partLines(parts, { number: 2, count: PARTS }).flatMap(
      (line) => line.split("left out: ")[1]?.split(", ") ?? [],
    );
    assert.deepEqual([...named, ...namesOf(parts[1] ?? [])].sort(), namesOf(jobs));
  });

  it("are chosen by PART", () => {
    assert.deepEqual(
      ["", "all", "2/3"].map((text) => partNamed(text, root)),
      [null, null, { number: 2, count: 3 }],
    );
    for (const text of ["0/3", "4/3", "2", "one"]) assert.throws(() => partNamed(text, root), /is no part/);
  });

  it("follow a commit's src, and nothing else", function () {
    const checkout = mkdtempSync(join(tmpdir(), "holdfast-parts-"));
    const git = (...args: string[]) =>
      execFileSync("git", ["-c", "user.name=a", "-c", "user.email=a@example.com", ...args], {
        cwd: checkout,
        stdio: "pipe",
      });
    const partAfter = (path: string, text: string) => {
      writeFileSync(join(checkout, path), text);
      git("add", ".");
      git("commit", "-m", text);
      return partNamed("commit", checkout)?.number;
    };
    try {
      assert.equal(partNamed("commit", checkout)?.number, 1);
      if (spawnSync("git", ["--version"]).status !== 0) this.skip();
      mkdirSync(join(checkout, "src"));
      git("init");
      const texts = ["a", "b", "c", "d", "e", "f"];
      const bySource = texts.map((text) => partAfter("src/main.ts", text));
      assert.ok(new Set(bySource).size > 1);
      assert.deepEqual([...new Set(texts.map((text) => partAfter("page.md", text)))], [bySource.at(-1)]);
    } finally {
      rmSync(checkout, { recursive: true });
    }
  });
});

import assert from "node:assert/strict";
import { setImmediate } from "node:timers/promises";
import { root } from "./job.js";
import { type Job, jobsOf, plan, seededFiles, select, type Stage, testFiles } from "./plan.js";
import { inOrder, runQueue, type Slot } from "./queue.js";
import { commandOf, search, searchJobs } from "./search.js";

const job = (name: string, stage: Stage): Job => ({
  name,
  stage,
  area: name,
  tier: "slow",
  asCaller: false,
  files: [],
});

/** What was running after each start. A job lasts `turnsOf` turns of the event loop. */
async function company(jobs: readonly Job[], turnsOf: (job: Job) => number): Promise<string[]> {
  const running = new Map<Job, Slot>();
  const seen: string[] = [];
  const ended: Job[] = [];
  await runQueue(inOrder(jobs, {}), async (each, slot) => {
    running.set(each, slot);
    const lanes = [...running.values()].filter(({ idle }) => !idle).map(({ lane }) => lane);
    assert.equal(new Set(lanes).size, lanes.length, "two jobs have the same ports");
    seen.push(
      [...running]
        .map(([{ stage }, { idle }]) => (idle ? "idle" : stage))
        .sort()
        .join(" "),
    );
    for (let turns = turnsOf(each); turns > 0; turns--) await setImmediate();
    running.delete(each);
    ended.push(each);
  });
  assert.deepEqual([ended.length, new Set(ended).size], [jobs.length, jobs.length]);
  return seen;
}

describe("the queue of jobs", () => {
  it("starts with new jobs, and then the longest", () => {
    const jobs = [job("lab", "serial"), ...["short", "long", "new"].map((name) => job(name, "parallel"))];
    assert.deepEqual(
      inOrder(jobs, { "slow short": 1, "slow long": 9, "slow lab": 99 }).map(({ name }) => name),
      ["new", "long", "short", "lab"],
    );
  });

  it("runs each job of the slow tier once, and only beside what it tolerates", async () => {
    const jobs = jobsOf("slow", plan(testFiles(root)), []);
    const allowed =
      /^(alone|costly( costly)?( idle)?|(idle ?)?(serial|virtual|parallel( parallel)?|(idle |tolerant )?tolerant|idle)?)$/;
    for (const simulationTurns of [1, 60, 600]) {
      const seen = await company(jobs, ({ stage, name }) =>
        stage === "virtual" ? simulationTurns : 1 + (name.length % 7),
      );
      for (const each of seen) assert.match(each, allowed);
      assert.ok(seen.some((each) => each.endsWith("parallel parallel")));
    }
  });

  it("gives a free lane to a simulation while the last lab still runs", async () => {
    const jobs = [job("lab", "tolerant"), job("a", "virtual"), job("b", "virtual")];
    assert.equal((await company(jobs, () => 1)).at(-1), "idle idle tolerant");
  });
});

describe("the search with new seeds", () => {
  it("repeats the simulator and the seeded files, each with a command that selects it again", async () => {
    const files = ["raft/quorum", "runner/ci", "kernel/nfs/modes.slow", "wire/shell.slow"];
    const all = plan(files);
    const ran: Job[] = [];
    await search(
      searchJobs(all, seededFiles(root, files), [{ name: "core", seedsForSituations: 9 }]),
      async (each) => void ran.push(each),
      () => ran.length >= 8,
    );
    const commands = ran.map(commandOf);
    assert.equal(new Set(commands).size, 8);
    assert.deepEqual([...new Set(commands.map((line) => line.replace(/\d+/g, "n")))].sort(), [
      "make sim WORLD=core SEEDS=n-n",
      "make test ONLY=raft/quorum SEED=n",
      "make test-slow ONLY=wire/shell.slow SEED=n",
    ]);
    assert.deepEqual(select(jobsOf("slow", all, []), "wire/shell.slow")[0]?.files, ["wire/shell.slow"]);
  });
});

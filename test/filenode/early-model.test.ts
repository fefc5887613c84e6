import assert from "node:assert/strict";
import type { BugName } from "../mutants/all.js";
import { LATE_MEMBER_BUGS } from "../mutants/bugs/late-member.js";
import { planted } from "../mutants/planted.js";
import { seedsOr } from "../soak.js";
import * as model from "./model.js";

const RUNS = Number(process.env["RUNS"] ?? 25);
const SEEDS = seedsOr(1, RUNS);

const delegating = (seed: number) => (seed % 5 > 0 ? { delegateAfter: 1 } : {});

describe("a cluster beside one that awaits each command", () => {
  it("deferred commands change no response", async () => {
    let [delegated, deferred, reclaimed] = [0, 0, 0];
    for (const seed of SEEDS) {
      const run = await model.playBeside(seed, delegating(seed));
      delegated += run.delegated;
      deferred += run.deferred;
      reclaimed += run.reclaimed;
    }
    assert.ok(RUNS < 10 || (delegated >= RUNS / 2 && deferred > delegated), `${delegated}, ${deferred}`);
    // Few runs reach a deferred reclaim, so further seeds are played until one has.
    for (const seed of seedsOr(1, 10 * RUNS).slice(RUNS))
      if (reclaimed === 0) reclaimed = (await model.playBeside(seed, delegating(seed))).reclaimed;
    assert.ok(RUNS < 10 || reclaimed > 0);
  });

  it("nor does deferCommits: false, where no command follows its response", async () => {
    for (const seed of SEEDS.slice(0, Math.ceil(RUNS / 3))) {
      const settings = { deferCommits: false, delegateAfter: 1, isLate: seed % 2 === 0 };
      const { deferred, delegated } = await model.playBeside(seed, settings);
      assert.deepEqual([deferred, delegated], [0, 0], `SEED=${seed}`);
    }
  });

  it("nor do members that apply late", async () => {
    for (const seed of SEEDS) await model.playBeside(seed, { isLate: true, ...delegating(seed) });
  });

  for (const [name, { breaks }] of Object.entries(LATE_MEMBER_BUGS))
    it(`finds the planted bug that ${breaks}`, async () => {
      const wrong = await planted<typeof model>(name as BugName, import.meta.resolve("./model.js"));
      const search = async () => {
        // The seed is fixed, because another may miss the bug.
        for (let seed = 1; seed <= 500; seed++) await wrong.playBeside(seed, { isLate: true });
      };
      await assert.rejects(search, { operator: "deepStrictEqual" });
    });
});

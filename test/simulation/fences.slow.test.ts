import assert from "node:assert/strict";
import { bugNamed } from "../mutants/all.js";
import { FENCE_BUGS } from "../mutants/bugs/fences.js";
import { repeats } from "../soak.js";
import { Campaign, printFailure } from "./campaign.js";
import { tryMutant } from "./mutants.js";
import { fenceWorld } from "./worlds.js";

const SEEDS = repeats(1, 8);
/** A change of the product moves what a seed does: more are run while something is not reached. */
const SEEDS_MAX = 30;
/** Of the processor. */
const SECONDS_A_BUG = 120;

describe("simulation with a fence", () => {
  it("fences no healthy host and every dead one, the same way twice", async () => {
    const campaign = new Campaign(fenceWorld);
    const missing = () => fenceWorld.situations.filter((name) => !campaign.tally.situations.has(name));
    for (let seed = 1; seed <= (missing().length > 0 ? SEEDS_MAX : SEEDS); seed++)
      await campaign.run(seed, seed === 1);
    for (const report of campaign.failures) printFailure(report);
    assert.equal(campaign.failures.length, 0);
    assert.deepEqual(missing(), []);
  });

  for (const [name, { breaks }] of Object.entries(FENCE_BUGS))
    it(`finds the planted bug that ${breaks}`, async () => {
      const { killer, message, seed } = await tryMutant(bugNamed(name), SECONDS_A_BUG);
      assert.notEqual(killer, null);
      console.log(`      seed ${seed}: ${killer}: ${message}`);
    });
});

import assert from "node:assert/strict";
import { repeats, seedsOr } from "../soak.js";
import { Campaign, printFailure } from "./campaign.js";
import { operatorWorld } from "./worlds.js";

const SEEDS = seedsOr(1, repeats(2, 100));
/** A change of the product moves what a seed does: more are run while something is not reached. */
const FURTHER_SEEDS = seedsOr(1, SEEDS.length + 40).slice(SEEDS.length);

describe("simulation of operators who close, remove, restore and recover", () => {
  it(`passes ${SEEDS.length} seeds from ${SEEDS[0]} on, the first one the same way twice`, async () => {
    const campaign = new Campaign(operatorWorld);
    for (const seed of SEEDS) await campaign.run(seed, seed === SEEDS[0]);
    for (const seed of FURTHER_SEEDS) if (campaign.unreached().length > 0) await campaign.run(seed, false);
    for (const report of campaign.failures) printFailure(report);
    assert.equal(campaign.failures.length, 0);
    assert.deepEqual(campaign.unreached(), []);
  });
});

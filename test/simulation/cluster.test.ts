import assert from "node:assert/strict";
import { itInSoak, repeats, seedOr, SOAK } from "../soak.js";
import { Campaign, printFailure } from "./campaign.js";
import { clusterWorld, posixWorld, sceneWorld } from "./worlds.js";

const FIXED_SEEDS = repeats(3, 6);
/** Seed 2 is a short one. */
const TWICE = SOAK ? [2, 3, 6] : [2];
const RARE_SEEDS = 3;
const FURTHER_SEEDS = 30;
const SCENE_SEEDS = repeats(1, 8);
/** A change of the product moves what a seed does: more are run while something is not reached. */
const SCENE_SEEDS_MAX = 20;

describe("simulation of the whole product", () => {
  const all = new Campaign(clusterWorld);

  it("a fixed set of seeds passes, the same way twice", async () => {
    const before = all.failures.length;
    for (let seed = 1; seed <= FIXED_SEEDS; seed++) await all.run(seed, TWICE.includes(seed));
    for (const report of all.failures.slice(before)) printFailure(report);
    assert.equal(all.failures.length, before);
    assert.equal(all.repeated, TWICE.length);
    assert.ok(all.acknowledgedWrites > 100);
  });

  it("the first of the seeds that are known for rare situations pass", async () => {
    const before = all.failures.length;
    for (const seed of clusterWorld.situationSeeds.slice(0, RARE_SEEDS)) await all.run(seed, false);
    for (const report of all.failures.slice(before)) printFailure(report);
    assert.equal(all.failures.length, before);
  });

  itInSoak(
    "every listed situation is reached by these seeds, or by those that are known for it",
    async () => {
      const before = all.failures.length;
      await all.reachSituations();
      for (const report of all.failures.slice(before)) printFailure(report);
      assert.equal(all.failures.length, before);
      assert.deepEqual(all.missingSituations(), []);
    },
  );

  it("scenes pass, the same way twice, and reach what they are for", async () => {
    const scenes = new Campaign(sceneWorld);
    const missing = () => sceneWorld.situations.filter((name) => !scenes.tally.situations.has(name));
    for (let seed = 1; seed <= (missing().length > 0 ? SCENE_SEEDS_MAX : SCENE_SEEDS); seed++)
      await scenes.run(seed, seed === 1);
    for (const report of scenes.failures) printFailure(report);
    assert.equal(scenes.failures.length, 0);
    assert.deepEqual(missing(), []);
  });

  it("POSIX clients pass beside the others, and reach what they are for", async () => {
    const posix = new Campaign(posixWorld);
    await posix.reachSituations();
    for (const report of posix.failures) printFailure(report);
    assert.equal(posix.failures.length, 0);
    assert.deepEqual(posix.missingSituations(), []);
  });

  // What new seeds find is staged in regressions.ts: a change of the product moves what a seed does.
  if (!SOAK && !process.env.SEED) return;
  const first = seedOr(0);
  const last = first + (SOAK ? FURTHER_SEEDS - 1 : 0);
  it(`further seeds ${first} to ${last}`, async () => {
    const campaign = new Campaign(clusterWorld);
    for (let seed = first; seed <= last; seed++) await campaign.run(seed, false);
    for (const report of campaign.failures) printFailure(report);
    assert.equal(campaign.failures.length, 0);
  });
});

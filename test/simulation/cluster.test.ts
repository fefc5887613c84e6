import assert from "node:assert/strict";
import { seedOr, SOAK } from "../soak.js";
import { Campaign, printFailure } from "./campaign.js";
import { clusterWorld, posixWorld, sceneWorld } from "./worlds.js";

/** Seeds that once failed, and what they found: each stays here for good. */
const REGRESSIONS: readonly (readonly [seed: number, found: string])[] = [
  [9, "the coordinator refused the answer that a lock waits for"],
  [29, "an inherited session was never resolved again after one error"],
  [39, "a stored FILE_CLOSED made a repeated close leak its handle"],
  [42, "the same, after a planned change of leader"],
  [22, "an append that was taken back was taken back again, over an acknowledged one"],
  [436, "an append that died before it wrote was taken back over one that was acknowledged"],
  [493, "a removal was carried out and answered with: nothing stands there"],
  [163, "a session could not be resumed on a full disk: it is a batch, and batches were refused"],
  [171, "an append whose outcome could not be recorded was written a second time"],
];

const FIXED_SEEDS = 6;
const FURTHER_SEEDS = 30;
const SCENE_SEEDS = 8;
/** A change of the product moves what a seed does: more are run while something is not reached. */
const SCENE_SEEDS_MAX = 20;

describe("simulation of the whole product", function () {
  // Only against one that never ends: what runs beside it may take all but its leavings of the processor.
  this.timeout(SOAK ? 3_600_000 : 900_000);
  const all = new Campaign(clusterWorld);

  for (const [seed, found] of REGRESSIONS) {
    it(`seed ${seed}: ${found}`, async () => {
      const report = await all.run(seed, false);
      printFailure(report);
      assert.equal(report.failure, null);
    });
  }

  it("a fixed set of seeds passes, the same way twice", async () => {
    const before = all.failures.length;
    for (let seed = 1; seed <= FIXED_SEEDS; seed++) await all.run(seed, seed % 3 === 0);
    for (const report of all.failures.slice(before)) printFailure(report);
    assert.equal(all.failures.length, before);
    assert.equal(all.repeated, 2);
    assert.ok(all.acknowledgedWrites > 100);
  });

  it("every listed situation is reached by these seeds, or by those that are known for it", async () => {
    const before = all.failures.length;
    await all.reachSituations();
    for (const report of all.failures.slice(before)) printFailure(report);
    assert.equal(all.failures.length, before);
    assert.deepEqual(all.missingSituations(), []);
  });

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

  // What new seeds find becomes a seed above. A change is judged by seeds that are known.
  if (!SOAK && !process.env.SEED) return;
  const first = seedOr(0);
  const last = first + (process.env.SEED ? 0 : FURTHER_SEEDS - 1);
  it(`further seeds ${first} to ${last}`, async () => {
    const campaign = new Campaign(clusterWorld);
    for (let seed = first; seed <= last; seed++) await campaign.run(seed, false);
    for (const report of campaign.failures) printFailure(report);
    assert.equal(campaign.failures.length, 0);
  });
});

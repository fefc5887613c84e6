import assert from "node:assert/strict";
import { Campaign } from "./campaign.js";
import { leanWorld } from "./worlds.js";

describe("a campaign that runs a seed twice", () => {
  async function checkersThatObject(shifted: (seed: number) => number) {
    const campaign = new Campaign({ ...leanWorld, run: (seed) => leanWorld.run(shifted(seed)) });
    await campaign.run(1, true);
    return campaign.failures.map(({ failure }) => failure?.checker);
  }

  it("repeats the same run in a world that shifts its seeds", async () =>
    assert.deepEqual(await checkersThatObject((seed) => seed + 1), []));

  it("fails if the second run differs", async () => {
    let runs = 0;
    assert.deepEqual(await checkersThatObject((seed) => seed + runs++), ["determinism"]);
  });
});

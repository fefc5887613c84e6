import assert from "node:assert/strict";
import { Campaign, printFailure } from "./campaign.js";
import { rocksdbWorld } from "./worlds.js";

describe("simulation of the whole product on RocksDB", () => {
  it("passes through kills, power failures, failed syncs, full disks and damage, the same way twice", async () => {
    const campaign = new Campaign(rocksdbWorld);
    await campaign.run(1179, true);
    await campaign.reachSituations();
    for (const report of campaign.failures) printFailure(report);
    assert.equal(campaign.failures.length, 0);
    assert.deepEqual(campaign.missingSituations(), []);
  });
});

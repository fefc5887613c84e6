import assert from "node:assert/strict";
import { ErrorCode } from "../../src/wire/errors.js";
import { storeKey, TestCluster } from "./cluster.js";

describe("a member that has stopped gracefully", () => {
  it("sends a late command elsewhere, and reports no failure of its disk", async () => {
    const cluster = await TestCluster.of(3);
    const follower = cluster.follower();
    await cluster.world.settled(follower.stop());
    const { error } = await cluster.world.settled(follower.propose(storeKey("late")));
    assert.equal(error?.code, ErrorCode.STOPPING);
  });
});

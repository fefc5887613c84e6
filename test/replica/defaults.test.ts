import assert from "node:assert/strict";
import { optionsSchema } from "../../src/node/options.js";
import { replicaDefaults } from "../../src/replica/index.js";

describe("replica: settings", () => {
  it("are those of a node where nothing else is said", () => {
    const { logEntriesKept, proposalTimeoutMs, ...options } = optionsSchema.parse({});
    const ofNode = { ...options, compactKeepEntries: logEntriesKept, proposeTimeoutMs: proposalTimeoutMs };
    const shared = Object.fromEntries(Object.entries(ofNode).filter(([name]) => name in replicaDefaults));
    assert.deepEqual({ ...replicaDefaults, ...shared }, replicaDefaults);
    assert.equal(Object.keys(shared).length, 10);
  });
});

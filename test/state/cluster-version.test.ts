import assert from "node:assert/strict";
import { createStateMachine, clusterVersionOf } from "../../src/state/index.js";
import { wholeCommand } from "../../src/wire/decoded.js";
import { ErrorCode } from "../../src/wire/errors.js";
import { World } from "./harness.js";

const UID = "0123456789abcdef".repeat(2);
const raise = (version: number, clusterUid = UID) => ({ raiseLevel: { level: version, clusterUid } });

describe("raising the cluster level", () => {
  it("goes up only, and gives the cluster its random id once", () => {
    const world = new World();
    assert.equal(clusterVersionOf(world.machine.cluster()), 1);
    assert.equal(world.run(raise(1)).error?.code, ErrorCode.NO_CHANGE);
    assert.equal(world.run(raise(2)).error, undefined);
    assert.equal(world.run(raise(2)).error?.code, ErrorCode.NO_CHANGE);
    assert.equal(world.run(raise(3, "f".repeat(32))).error, undefined);
    const { level, uid, formatVersion } = world.machine.cluster();
    assert.deepEqual({ level, uid, formatVersion }, { level: 3, uid: UID, formatVersion: 3 });
  });

  it("wants an id of 32 hexadecimal digits, and a cluster that was founded", () => {
    const world = new World();
    for (const uid of ["", "abc", "G".repeat(32), `${UID}0`])
      assert.equal(world.run(raise(2, uid)).error?.code, ErrorCode.INVALID_ARGUMENT, uid);
    assert.equal(clusterVersionOf(world.machine.cluster()), 1);
    const { result } = createStateMachine().apply(wholeCommand(raise(2)), { index: 1, clusterTimeMs: 1 });
    assert.equal(result.error?.code, ErrorCode.NOT_READY);
  });
});

import assert from "node:assert/strict";
import { NEWEST_LEVEL } from "../../../src/state/index.js";
import { v1 } from "../../../src/wire/index.js";
import { limits } from "../../../src/wire/limits.js";
import { assertCode, isParked, World } from "../harness.js";

const { ErrorCode } = v1;

function scene() {
  const world = new World({ level: NEWEST_LEVEL });
  world.file("file");
  const [posix, smb] = [world.client("posix", "n1", { posix: true }), world.client("smb")];
  const [handle, theirs] = [world.opened(posix), world.opened(smb)];
  const lock = (owner: string, offset: number, length: number, more: v1.ILockElement = {}) => {
    const element = { offset, length, exclusive: true, failImmediately: true, ...more };
    return world.run(world.lockCommand(posix, handle, [element], { owner: Buffer.from(owner) }));
  };
  return { world, smb, theirs, lock };
}

describe("POSIX locks in the state (semantics.md P3)", () => {
  it("pass POSIX locks that wait, but not those of SMB", () => {
    const { world, smb, theirs, lock } = scene();
    lock("holder", 0, 1);
    assert.ok(isParked(lock("waiter", 0, 10, { failImmediately: false })));
    assert.equal(lock("late", 5, 1).error, undefined);
    assertCode(world.lock(smb, theirs, 6, 1), ErrorCode.LOCK_NOT_GRANTED);
    lock("holder", 20, 1);
    assert.ok(isParked(world.lock(smb, theirs, 20, 10, { failImmediately: false })));
    const other = world.client("other", "n1", { posix: true });
    const element = { offset: 25, length: 1, failImmediately: true };
    const command = world.lockCommand(other, world.opened(other), [element], { owner: Buffer.from("late") });
    world.refused(command, ErrorCode.LOCK_NOT_GRANTED);
  });

  it("at the limit of a file are merged and shortened, but neither added nor split", function () {
    this.timeout(60_000);
    const { world, smb, theirs, lock } = scene();
    lock("p", 0, 10);
    for (let held = 1; held < limits.lockRecordsPerFileMax; held += limits.lockElementsMax) {
      const length = Math.min(limits.lockElementsMax, limits.lockRecordsPerFileMax - held);
      const elements = Array.from({ length }, (_, i) => ({
        offset: 100 + held + i,
        length: 1,
        failImmediately: true,
      }));
      world.ok(world.lockCommand(smb, theirs, elements, { omitHeld: true }));
    }
    assertCode(lock("p", 20, 1), ErrorCode.LIMIT_EXCEEDED);
    assertCode(lock("p", 4, 1, { unlock: true }), ErrorCode.LIMIT_EXCEEDED);
    assert.equal(lock("p", 10, 5).error, undefined);
    assert.equal(lock("p", 0, 5, { unlock: true }).error, undefined);
    assert.equal(world.machine.counts().locks, limits.lockRecordsPerFileMax);
  });
});

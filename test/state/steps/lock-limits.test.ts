import assert from "node:assert/strict";
import { v1 } from "../../../src/wire/index.js";
import { limits } from "../../../src/wire/limits.js";
import { isParked, World } from "../harness.js";

const { LIMIT_EXCEEDED } = v1.ErrorCode;

describe("the locks of one file", function () {
  this.timeout(60_000);

  function setUp(version: number) {
    const world = new World({ level: version });
    world.file("file");
    const client = world.client("a");
    return { world, client, open: () => world.opened(client, { path: "file" }) };
  }

  for (const version of [3, 4]) {
    const beyond = version < 4 ? undefined : LIMIT_EXCEEDED;

    it(`that are held, over all handles, at level ${version}`, () => {
      const { world, client, open } = setUp(version);
      const handles = [open(), open()] as const;
      const shared = Array<v1.ILockElement>(50).fill({ length: 1, failImmediately: true });
      for (let held = 0; held < limits.locksPerFileMax; held += 2 * shared.length)
        for (const handle of handles) world.ok(world.lockCommand(client, handle, shared));
      assert.equal(world.lock(client, handles[0], 5, 1).error?.code, beyond);
      world.file("other");
      assert.equal(world.lock(client, world.opened(client, { path: "other" }), 5, 1).error, undefined);
    });

    it(`that wait, at level ${version}`, () => {
      const { world, client, open } = setUp(version);
      const [holder, waiter] = [open(), open()];
      world.lock(client, holder, 0, 1);
      const wait = () => world.lock(client, waiter, 0, 1, { failImmediately: false });
      for (let i = 0; i < limits.waitingLocksPerFileMax; i++) assert.ok(isParked(wait()));
      assert.equal(wait().error?.code, beyond);
      assert.equal(world.lock(client, holder, 5, 1).error, undefined, "a free range is still granted");
      world.unlock(client, holder, 0, 1);
      assert.equal(world.eventsOf("pending-done").length, 1, "those that wait keep their places");
    });
  }
});

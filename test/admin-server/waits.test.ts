import assert from "node:assert/strict";
import { listWaits } from "../../src/admin-server/waits.js";
import { NEWEST_LEVEL } from "../../src/state/index.js";
import { LOCKED_BYTE } from "../../src/wire/named-locks.js";
import { guid, READ, World, WRITE } from "../state/harness.js";

describe("the time of a waiter", () => {
  /** As a node tells it that has just started, and has not seen the wait begin. */
  function waitedMs(world: World): unknown[] {
    world.restart();
    return (listWaits(world.machine, [], 0, world.nowMs).waits ?? []).map(({ sinceMs }) => sinceMs);
  }

  it("for a named lock goes on when it asks again at another node", () => {
    const world = new World({ level: NEWEST_LEVEL });
    const acquire = (holder: string, node: string) =>
      world.ok({
        acquireLock: { claim: { id: guid(holder), name: "job", timeoutMs: 60_000, node }, waits: true },
      });
    acquire("holder", "n1");
    world.nowMs += 1_000;
    acquire("waiter", "n1");
    world.nowMs += 20_000;
    acquire("waiter", "n2");
    world.nowMs += 3_000;
    assert.deepEqual(waitedMs(world), [23_000]);
  });

  it("for the lock of a file counts from its open", () => {
    const world = new World({ level: NEWEST_LEVEL });
    world.file("job");
    for (const name of ["holder", "waiter"]) {
      world.nowMs += 1_000;
      const client = world.client(name);
      const { openHandle } = world.openCommand(client, { path: "job", id: name, access: READ | WRITE });
      world.ok({ openHandle: { ...openHandle, putsOnly: true, locksOnly: true } });
      const elements = [{ ...LOCKED_BYTE, exclusive: true }];
      world.ok({ lock: { fence: world.fence(client), handleId: guid(name), elements } });
    }
    world.nowMs += 20_000;
    assert.deepEqual(waitedMs(world), [20_000]);
  });
});

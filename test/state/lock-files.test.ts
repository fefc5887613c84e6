import assert from "node:assert/strict";
import { NEWEST_LEVEL } from "../../src/state/index.js";
import { ErrorCode } from "../../src/wire/errors.js";
import type { v1 } from "../../src/wire/index.js";
import { BUILT_IN_SHARE, LOCKED_BYTE, lockPath } from "../../src/wire/named-locks.js";
import { type Client, guid, World } from "./harness.js";

/** A cluster that is stopped at cluster version 13, where named locks are files. */
class FromVersion13 extends World {
  constructor() {
    super({ level: 13 });
  }

  openOfLock(client: Client, share: string): v1.ICommand {
    const path = lockPath("job");
    if (!this.files.has(`${share}:${path}`)) this.file(path, false, share);
    const { openHandle } = this.openCommand(client, { share, path, id: client.name });
    return { openHandle: { ...openHandle, putsOnly: true, locksOnly: true, namedLock: true } };
  }

  /** A new client takes the lock by its file, or waits there. */
  lockFile(name: string, share = "ca", session: v1.IOpenSession = {}) {
    const client = this.client(name, "n1", session);
    this.ok(this.openOfLock(client, share));
    const elements = [{ ...LOCKED_BYTE, exclusive: true }];
    this.ok({ lock: { fence: this.fence(client), handleId: guid(name), elements } });
    return { client, token: this.index };
  }

  closeLock(client: Client): void {
    this.ok({ closeHandle: { fence: this.fence(client), handleId: guid(client.name) } });
  }

  upgrade(level = NEWEST_LEVEL): void {
    this.restart();
    this.ok({ raiseLevel: { level } });
    this.restart();
  }

  acquire(holder: string, share = ""): void {
    const claim = { id: guid(holder), share, name: "job", timeoutMs: 300_000, node: "n1" };
    this.ok({ acquireLock: { claim, waits: true } });
  }

  release(holder: string): void {
    this.ok({ releaseLock: { id: guid(holder) } });
  }

  /** Zero while it waits. */
  tokenOf(holder: string): number {
    return this.machine.lockClaim(guid(holder))?.token ?? assert.fail(`${holder} has no claim`);
  }
}

describe("named locks that were files at cluster version 13", () => {
  for (const share of ["ca", BUILT_IN_SHARE])
    it(`keep their holders, waiters and tokens, and get no second holder, in the share ${share}`, () => {
      const world = new FromVersion13();
      const [holder, waiter] = [world.lockFile("holder", share), world.lockFile("waiter", share)];
      world.upgrade();
      world.acquire("next");
      assert.equal(world.tokenOf("next"), 0);
      world.closeLock(holder.client);
      const waiterToken = world.index;
      assert.deepEqual([world.machine.counts().locks, world.tokenOf("next")], [1, 0]);
      world.closeLock(waiter.client);
      assert.ok(holder.token < waiterToken && waiterToken < world.tokenOf("next"));
    });

  for (const [who, session] of Object.entries({
    "the library": {},
    "the service Locks": { oneLock: true, singleCalls: true },
  }))
    it(`pass on after the timeout of a holder of ${who} that does not come back`, () => {
      const world = new FromVersion13();
      world.disconnect(world.lockFile("holder", "ca", session).client);
      world.upgrade();
      world.acquire("next");
      world.pass(59_000);
      assert.equal(world.tokenOf("next"), 0);
      world.pass(2_000);
      assert.notEqual(world.tokenOf("next"), 0);
    });

  it("stay one lock with and without the share in which they were files", () => {
    const world = new FromVersion13();
    world.closeLock(world.lockFile("holder").client);
    world.upgrade(14);
    world.acquire("before", "ca");
    world.upgrade();
    for (const [holder, next, share] of [
      ["before", "plain", ""],
      ["plain", "of the share", "ca"],
      ["of the share", "last", ""],
    ] as const) {
      world.acquire(next, share);
      assert.equal(world.tokenOf(next), 0, next);
      world.release(holder);
      assert.notEqual(world.tokenOf(next), 0, next);
    }
  });

  it("stayed in their share until that was removed and unused, as an old log expects", () => {
    const world = new FromVersion13();
    const [{ client }, other] = [world.lockFile("holder"), world.client("other")];
    world.refused(world.openOfLock(other, "plain"), ErrorCode.PRECONDITION_FAILED);
    world.ok({ defineShare: { share: { name: "ca", definition: "null" } } });
    world.refused(world.openOfLock(other, "plain"), ErrorCode.PRECONDITION_FAILED);
    world.closeLock(client);
    world.ok(world.openOfLock(other, "plain"));
    assert.equal(world.machine.cluster().lockShare, "plain");
  });
});

import assert from "node:assert/strict";
import { limits } from "../../../src/wire/limits.js";
import type { NfsTalker, OpenFile } from "./client.js";
import * as ops from "./operations.js";
import { useNfs } from "./world.js";

describe("locks over NFS", () => {
  const at = useNfs();
  let b: NfsTalker;
  let mine: OpenFile;
  let theirs: OpenFile;
  beforeEach(async () => {
    b = await at.world.mount("b");
    [mine, theirs] = [await at.a.create("f"), await b.open("f")];
  });
  const holderFor = async (operation: ops.Operation) => {
    const { status, rest } = await b.ask(ops.putfh(theirs.fh), operation);
    return status === "DENIED" ? ops.holderOf(rest) : status;
  };

  it("a refusal and a test name the lock in the way, which stops no read or write", async () => {
    await at.a.on(mine.fh, ops.lock(mine.stateid, { offset: 2n ** 63n }));
    await at.a.on(mine.fh, ops.lock(mine.stateid, { length: 10n, shared: true }));
    assert.deepEqual(await holderFor(ops.lockt({ offset: 20n })), {
      offset: 2n ** 63n,
      length: ops.TO_THE_END,
      shared: false,
    });
    assert.deepEqual(await holderFor(ops.lock(theirs.stateid, { length: 1n })), {
      offset: 0n,
      length: 10n,
      shared: true,
    });
    assert.equal(await holderFor(ops.lockt({ length: 10n, shared: true })), "OK");
    await b.write(theirs, 0, "text");
    assert.equal(await b.read(theirs), "text");
  });

  it("an owner's stateid splits and upgrades its own locks, and keeps other owners of its client out", async () => {
    const { a } = at;
    const first = await a.on(mine.fh, ops.lock(mine.stateid, { length: 30n, shared: true }));
    const second = await a.on(mine.fh, ops.lockAgain(first, { length: 30n }));
    await a.on(mine.fh, ops.unlock(second, { offset: 10n, length: 10n }));
    assert.equal(await holderFor(ops.lockt({ offset: 10n, length: 10n })), "OK");
    assert.deepEqual(await holderFor(ops.lockt({ offset: 15n, shared: true })), {
      offset: 20n,
      length: 10n,
      shared: false,
    });
    assert.equal(await a.statusOn(mine.fh, ops.lockt()), "OK");
    assert.equal(await a.statusOn(mine.fh, ops.lock(mine.stateid, { lockOwner: "2" })), "DENIED");
    await a.close(mine);
    assert.equal(await holderFor(ops.lockt()), "OK");
  });

  it("rejects ranges that are empty or overflow, and stateids of the wrong kind", async () => {
    const { a } = at;
    for (const range of [{ length: 0n }, { offset: 2n ** 63n, length: 2n ** 63n + 1n }])
      assert.equal(await a.statusOn(mine.fh, ops.lock(mine.stateid, range)), "INVAL");
    for (const operation of [
      ops.unlock(mine.stateid),
      ops.lock(ops.ANONYMOUS),
      ops.lock(theirs.stateid.subarray().fill(7, 4, 10)),
    ])
      assert.equal(await a.statusOn(mine.fh, operation), "BAD_STATEID");
  });

  it("a blocking lock waits for a while, and is then refused and not granted later", async () => {
    const { a, world } = at;
    const held = await a.on(mine.fh, ops.lock(mine.stateid));
    const fromMs = world.time.nowMs;
    assert.equal(await b.statusOn(theirs.fh, ops.lock(theirs.stateid, { blocks: true })), "DENIED");
    assert.ok(world.time.nowMs - fromMs >= limits.nfsLockWaitMs);
    await a.on(mine.fh, ops.unlock(held));
    assert.equal(await a.statusOn(mine.fh, ops.lockt()), "OK");
  });

  it("waiting locks leave half of the slots free", async () => {
    const { a, world } = at;
    await a.on(mine.fh, ops.lock(mine.stateid));
    const fromMs = world.time.nowMs;
    const waited = await Promise.all(
      Array.from({ length: limits.slotsPerSession }, async (_, i) => {
        assert.equal(
          await b.statusOn(theirs.fh, ops.lock(theirs.stateid, { blocks: true, lockOwner: `${i}` })),
          "DENIED",
        );
        return world.time.nowMs - fromMs >= limits.nfsLockWaitMs;
      }),
    );
    assert.equal(waited.filter(Boolean).length, limits.slotsPerSession / 2);
  });
});

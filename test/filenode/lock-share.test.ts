import assert from "node:assert/strict";
import { MemoryShare } from "../../src/testing/memory/memory-share.js";
import { MemoryVfs } from "../../src/testing/memory/memory-vfs.js";
import { ErrorCode } from "../../src/wire/errors.js";
import { v1 } from "../../src/wire/index.js";
import { BUILT_IN_SHARE, lockOpen } from "../../src/wire/named-locks.js";
import { TestClient, World } from "./world.js";

describe("where the files of named locks are, below cluster version 14", () => {
  const openIn = (share: string, more: v1.IOpenRequest = {}) => ({
    open: { ...lockOpen(share, ".locks/nightly", true), ...more },
  });
  const shareOf = async (client: TestClient) =>
    (await client.must({ ping: { lockShare: true } })).done?.lockShare;

  /** Anna has a lock file of demo open at n1. Bert is at n2, which also serves a share that comes first by name. */
  async function twoShares(version = 13) {
    const world = new World();
    world.init(version);
    const anna = await TestClient.make(1).open(await world.start("n1"));
    await anna.must({ makeDirectory: { share: (await shareOf(anna)) ?? "", path: ".locks" } });
    const { open } = await anna.must(openIn("demo"));
    world.coordinator.apply({ defineShare: { share: { name: "archive" } } });
    const archive = new MemoryVfs(new MemoryShare(() => 0), "n2");
    await archive.makeDirectory(".locks");
    const bert = await TestClient.make(2).open(await world.start("n2", { otherShares: { archive } }));
    return { world, anna, bert, handle: open?.handle ?? null };
  }

  it("stays when a share is added, and moves only once its own is removed and unused", async () => {
    const { world, anna, bert, handle } = await twoShares();
    assert.equal(await shareOf(bert), "demo");
    await bert.refused(ErrorCode.PRECONDITION_FAILED, openIn("archive"));
    await bert.refused(ErrorCode.PRECONDITION_FAILED, openIn(BUILT_IN_SHARE));
    world.coordinator.apply({ defineShare: { share: { name: "demo", definition: "null" } } });
    await bert.refused(ErrorCode.PRECONDITION_FAILED, openIn("archive"));
    await anna.must({ close: { handle } });
    await bert.refused(ErrorCode.PRECONDITION_FAILED, openIn(BUILT_IN_SHARE));
    const { open } = await bert.must(openIn("archive"));
    assert.equal(open?.kind, v1.HandleKind.PERSISTENT, "also on a share that is not continuously available");
    assert.equal(await shareOf(bert), "archive");
  });

  it("is the first share by name below cluster version 13", async () => {
    const { world, bert } = await twoShares(12);
    assert.deepEqual([await shareOf(bert), world.coordinator.state.cluster().lockShare], ["archive", ""]);
  });

  it("gives a handle for locks alone no way to the data, and the built-in share no other use", async () => {
    const { anna, handle } = await twoShares();
    await anna.refused(ErrorCode.ACCESS_DENIED, { read: { handle, offset: 0, length: 1 } });
    await anna.refused(ErrorCode.ACCESS_DENIED, { write: { handle, offset: 0, data: Uint8Array.of(1) } });
    await anna.refused(
      ErrorCode.INVALID_PARAMETER,
      openIn("demo", { disposition: v1.Disposition.OVERWRITE }),
    );
    await anna.refused(ErrorCode.UNKNOWN_SHARE, openIn(BUILT_IN_SHARE, { locksOnly: false }));
    assert.ok((await anna.ask({ makeDirectory: { share: BUILT_IN_SHARE, path: "mine" } })).error);
  });
});

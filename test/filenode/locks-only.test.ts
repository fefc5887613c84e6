import assert from "node:assert/strict";
import { access } from "../../src/wire/access.js";
import { ErrorCode } from "../../src/wire/errors.js";
import { v1 } from "../../src/wire/index.js";
import { BUILT_IN_SHARE } from "../../src/wire/named-locks.js";
import { TestClient, World } from "./world.js";

describe("a handle for locks alone", () => {
  const opening = (more: v1.IOpenRequest = {}) => ({
    open: {
      share: "demo",
      path: "nightly",
      desiredAccess: access.readData | access.writeData,
      disposition: v1.Disposition.OPEN_IF,
      kind: v1.HandleKind.PERSISTENT,
      putsOnly: true,
      locksOnly: true,
      ...more,
    },
  });
  async function started() {
    const world = new World();
    world.init();
    return { world, anna: await TestClient.make(1).open(await world.start("n1")) };
  }

  it("has no way to the data", async () => {
    const { anna } = await started();
    const handle = (await anna.must(opening())).open?.handle ?? null;
    await anna.refused(ErrorCode.ACCESS_DENIED, { read: { handle, offset: 0, length: 1 } });
    await anna.refused(ErrorCode.ACCESS_DENIED, { write: { handle, offset: 0, data: Uint8Array.of(1) } });
    await anna.refused(ErrorCode.INVALID_PARAMETER, opening({ disposition: v1.Disposition.OVERWRITE }));
  });

  it("is persistent also on a share that is not continuously available", async () => {
    const { world, anna } = await started();
    world.coordinator.apply({ defineShare: { share: { name: "demo" } } });
    assert.equal((await anna.must(opening())).open?.kind, v1.HandleKind.PERSISTENT);
  });

  it("makes no share the home of named locks, and the built-in share has no use", async () => {
    const { world, anna } = await started();
    await anna.must(opening({ namedLock: true }));
    assert.equal(world.coordinator.state.cluster().lockShare, "");
    const builtIn = { share: BUILT_IN_SHARE, path: ".locks/nightly", namedLock: true };
    await anna.refused(ErrorCode.UNKNOWN_SHARE, opening(builtIn));
    assert.ok((await anna.ask({ makeDirectory: { share: BUILT_IN_SHARE, path: "mine" } })).error);
  });
});

import assert from "node:assert/strict";
import { access } from "../../../src/wire/access.js";
import { v1 } from "../../../src/wire/index.js";
import { PLAIN } from "../../filenode/early-world.js";
import { syncedContent } from "../../filenode/synced-content.js";
import { TestClient } from "../../filenode/world.js";
import * as ops from "./operations.js";
import { useNfs } from "./world.js";

describe("NFS's COMMIT", () => {
  const at = useNfs();

  for (const [commits, left] of [
    [true, "next"],
    [false, "text"],
  ] as const)
    it(`${commits ? "syncs" : "is needed for"} what a client with SMB's rules has written at the node`, async () => {
      const fh = await at.a.put("f", "text");
      const other = await TestClient.make(1).open(at.world.nodeOf("n1"));
      // It shares nothing, and would never acknowledge a break of its lease.
      const lease = { key: new Uint8Array(16).fill(9), state: 7, version: 2 };
      const open = await other.openFile("f", {
        ...PLAIN,
        disposition: v1.Disposition.OPEN,
        desiredAccess: access.writeData,
        shareMode: {},
        lease,
      });
      assert.equal(open.lease?.state, 7);
      await at.world.until(other.write(open, 0, "n"));
      const before = at.world.time.runtime(0).clock.monotonicMs();
      if (commits) await at.a.on(fh, ops.commit);
      assert.ok(at.world.time.runtime(0).clock.monotonicMs() - before < 1_000, "it waits for no lease break");
      assert.equal(await syncedContent(at.world, "f"), left);
    });

  it("works on an open file that has lost its name, and leaves no open behind", async () => {
    const fh = await at.a.put("f", "text");
    const open = await at.a.open("f");
    await at.a.on(fh, ops.commit);
    await at.a.on(at.a.root, ops.remove("f"));
    await at.a.on(fh, ops.commit);
    await at.a.close(open);
    assert.equal(await at.a.statusOn(fh, ops.commit), "STALE");
  });

  it("is not for directories", async () => {
    assert.equal(await at.a.statusOn(at.a.root, ops.commit), "ISDIR");
  });
});

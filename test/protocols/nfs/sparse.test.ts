import assert from "node:assert/strict";
import * as ops from "./operations.js";
import { useNfs } from "./world.js";

const BLOCK = 4096;
const [DATA, HOLE] = [0, 1];

const change = (name: "ALLOCATE" | "DEALLOCATE", id: Buffer, block: number, blocks: number) =>
  ops.op(name, (to) =>
    to
      .fixed(id)
      .u64(block * BLOCK)
      .u64(blocks * BLOCK),
  );
const seek = (id: Buffer, block: number, what: number) =>
  ops.op(
    "SEEK",
    (to) =>
      to
        .fixed(id)
        .u64(block * BLOCK)
        .u32(what),
    (from) => `${from.bool() ? "end " : ""}${Number(from.u64()) / BLOCK}`,
  );

describe("NFS 4.2: holes and reserved space", () => {
  const at = useNfs();
  beforeEach(() => {
    at.a.minorVersion = 2;
  });

  it("ALLOCATE extends a file, never shortens it, and keeps its data, through a failover", async () => {
    const { a, world } = at;
    const file = await a.create("image");
    await a.write(file, 0, "text");
    a.loseNextResponse(() => world.failOver());
    for (const block of [2, 0]) {
      const [, , { size }] = await a.must(
        ops.putfh(file.fh),
        change("ALLOCATE", file.stateid, block, 1),
        ops.getattr,
      );
      assert.equal(Number(size), 3 * BLOCK);
    }
    assert.equal(String((await a.on(file.fh, ops.read(file.stateid, 0, 5))).data), "text\0");
  });

  it("SEEK finds the holes that DEALLOCATE has punched", async () => {
    const { a, world } = at;
    const { fh, stateid } = await a.create("image");
    await a.on(fh, ops.write(stateid, 0, Buffer.alloc(4 * BLOCK, 1)));
    assert.equal(await a.on(fh, seek(stateid, 0, HOLE)), "end 4");
    await a.on(fh, change("DEALLOCATE", stateid, 1, 1));
    await a.on(fh, change("DEALLOCATE", ops.ANONYMOUS, 3, 9));
    await world.failOver();
    for (const id of [stateid, ops.ANONYMOUS]) {
      const [, ...found] = await a.must(
        ops.putfh(fh),
        ...[0, 1, 2].flatMap((block) => [seek(id, block, DATA), seek(id, block, HOLE)]),
        seek(id, 3, HOLE),
      );
      assert.deepEqual(found, ["0", "1", "2", "1", "2", "3", "3"]);
      for (const beyond of [seek(id, 3, DATA), seek(id, 4, HOLE), seek(id, 2 ** 50, DATA)])
        assert.equal(await a.statusOn(fh, beyond), "NXIO");
    }
  });

  it("rejects an open for reading, and ranges that are empty or too large", async () => {
    const { a } = at;
    const fh = await a.put("image", "text");
    const { stateid } = await a.on(fh, ops.open(null, { access: ops.READ }));
    for (const name of ["ALLOCATE", "DEALLOCATE"] as const) {
      assert.equal(await a.statusOn(fh, change(name, stateid, 0, 1)), "OPENMODE");
      assert.equal(await a.statusOn(fh, change(name, ops.ANONYMOUS, 0, 0)), "INVAL");
      assert.equal(await a.statusOn(fh, change(name, ops.ANONYMOUS, 2 ** 40, 2 ** 40)), "FBIG");
    }
    assert.equal(await a.statusOn(fh, seek(stateid, 0, 2)), "UNION_NOTSUPP");
  });
});

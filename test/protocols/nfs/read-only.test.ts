import assert from "node:assert/strict";
import * as ops from "./operations.js";
import { HOST, useNfs } from "./world.js";

describe("a read-only NFS export", () => {
  const at = useNfs();
  const READ_ONLY = [
    { from: HOST, as: "user:anna", readOnly: true },
    { from: "192.0.2.0/24", as: "user:anna" },
  ];

  it("rejects every change with ROFS, also through an earlier open and after a failover", async () => {
    const { a, world } = at;
    const file = await a.create("f");
    await a.write(file, 0, "text");
    world.export("demo", { nfs: READ_ONLY });
    for (let round = 0; round < 2; round++) {
      const statuses = [
        await a.statusOn(file.fh, ops.write(file.stateid, 0, "gone")),
        await a.statusOn(file.fh, ops.write(ops.ANONYMOUS, 0, "gone")),
        await a.statusOn(file.fh, ops.setattr({ size: 0 })),
        await a.statusOn(file.fh, ops.open(null, { access: ops.WRITE })),
        await a.statusOn(a.root, ops.open("f")),
        await a.statusOn(a.root, ops.open("f", { access: ops.READ, create: "unchecked", size: 0 })),
        await a.statusOn(a.root, ops.open("g", { access: ops.READ, create: "unchecked" })),
        await a.statusOn(a.root, ops.open("g", { access: ops.READ, create: "guarded" })),
        await a.statusOn(a.root, ops.mkdir("d")),
        await a.statusOn(a.root, ops.symlink("s", "f")),
        await a.statusOn(a.root, ops.remove("f")),
        await a.status(...a.renaming(a.root, "f", a.root, "g")),
        await a.status(ops.putfh(file.fh), ops.savefh, ops.putfh(a.root), ops.link("g")),
      ];
      assert.deepEqual(statuses, Array(statuses.length).fill("ROFS"));
      await world.failOver();
    }
    assert.deepEqual(await a.list(a.root), ["f"]);
    const [, read] = await a.must(ops.putfh(file.fh), ops.read(file.stateid));
    assert.equal(String(read.data), "text");
  });

  it("opens what exists for reading, and ACCESS grants no change, while other clients write", async () => {
    const { a, world } = at;
    world.export("demo", { nfs: READ_ONLY });
    const b = await world.mount("b", "192.0.2.2");
    const file = await b.create("f");
    for (const how of [{}, { create: "unchecked" }] as const)
      assert.equal(await a.statusOn(a.root, ops.open("f", { access: ops.READ, ...how })), "OK");
    assert.equal(await a.statusOn(a.root, ops.open("g", { access: ops.READ })), "NOENT");
    const granted = async (client: typeof a, fh: Buffer) =>
      (await client.must(ops.putfh(fh), ops.accessOf))[1];
    // READ is 1, LOOKUP 2; MODIFY, EXTEND and DELETE follow.
    assert.deepEqual([await granted(a, a.root), await granted(a, file.fh)], [0b11, 0b1]);
    assert.deepEqual([await granted(b, b.root), await granted(b, file.fh)], [0b11111, 0b1101]);
  });
});

import assert from "node:assert/strict";
import { ErrorCode, HoldfastError } from "../../../src/wire/errors.js";
import * as ops from "./operations.js";
import { useNfs } from "./world.js";

describe("NFS stateids", () => {
  const at = useNfs();

  for (const where of ["its node", "the next node"])
    it(`a stateid gives nothing under another filehandle, or to another client, at ${where}`, async () => {
      const { a, world } = at;
      const b = await world.mount("b");
      const [mine, other] = [await a.create("mine"), await a.create("other")];
      await a.write(mine, 0, "text");
      const locked = await a.on(mine.fh, ops.lock(mine.stateid));
      if (where === "the next node") await world.failOver();
      const uses = [
        ops.write(mine.stateid, 0, "bad"),
        ops.write(locked, 0, "bad"),
        ops.read(mine.stateid),
        ops.setattr({ size: 0 }, mine.stateid),
        ops.lock(mine.stateid, { lockOwner: "2" }),
        ops.unlock(locked),
        ops.downgrade(mine.stateid, ops.READ),
        ops.close(mine.stateid),
      ];
      for (const [talker, fh] of [
        [a, other.fh],
        [a, a.root],
        [b, mine.fh],
      ] as const)
        for (const use of uses)
          assert.equal(await talker.statusOn(fh, use), "BAD_STATEID", `operation ${use.opcode}`);
      assert.deepEqual([await a.read(mine), await a.read(other)], ["text", ""]);
      assert.equal(await b.statusOn(mine.fh, ops.lockt()), "DENIED");
    });

  it("a change through an open for reading gets OPENMODE, and no other denial does", async () => {
    const { a, world } = at;
    const writing = await a.create("f");
    const { fh, stateid } = await a.open("f", { access: ops.READ, openOwner: "reader" });
    for (const change of [ops.write(stateid, 0, "x"), ops.setattr({ size: 1 }, stateid), ops.lock(stateid)])
      assert.equal(await a.statusOn(fh, change), "OPENMODE");
    world.storageFaults = (operation) => {
      if (operation === "write") throw new HoldfastError(ErrorCode.ACCESS_DENIED, "the file is immutable");
    };
    assert.equal(await a.statusOn(fh, ops.write(writing.stateid, 0, "x")), "ACCESS");
  });

  it("a read that ends at the end of the file says so", async () => {
    const { a } = at;
    const file = await a.create("f");
    await a.write(file, 0, "text");
    for (const stateid of [file.stateid, ops.ANONYMOUS]) {
      const endsAfter = async (length: number) => (await a.on(file.fh, ops.read(stateid, 0, length))).isEnd;
      assert.deepEqual([await endsAfter(3), await endsAfter(4), await endsAfter(5)], [false, true, true]);
    }
  });

  it("only a lock stateid without locks can be freed", async () => {
    const { a, world } = at;
    const { fh, stateid } = await a.create("f");
    await a.on(fh, ops.lock(stateid, { offset: 9n, lockOwner: "other" }));
    const locked = await a.on(fh, ops.lock(stateid, { length: 1n }));
    for (const held of [stateid, locked]) assert.equal(await a.status(ops.freeStateid(held)), "LOCKS_HELD");
    const unlocked = await a.on(fh, ops.unlock(locked));
    assert.equal(await a.status(ops.freeStateid(unlocked)), "OK");
    assert.equal(await a.statusOn(fh, ops.lockAgain(unlocked, { length: 1n })), "BAD_STATEID");
    const again = await a.on(fh, ops.lock(stateid, { length: 1n }));
    await world.failOver();
    assert.equal(await a.status(ops.freeStateid(again)), "LOCKS_HELD");
  });

  it("a late FREE_STATEID leaves the stateid that its owner has got since", async () => {
    const { a } = at;
    const { fh, stateid } = await a.create("f");
    const lockAndUnlock = async () => a.on(fh, ops.unlock(await a.on(fh, ops.lock(stateid))));
    const [old, current] = [await lockAndUnlock(), await lockAndUnlock()];
    assert.equal(await a.status(ops.freeStateid(old)), "OLD_STATEID");
    await a.on(fh, ops.lockAgain(current, {}));
  });

  it("tells old and invented lock stateids", async () => {
    const { a } = at;
    const { fh, stateid } = await a.create("f");
    const old = await a.on(fh, ops.lock(stateid, { length: 1n }));
    const current = await a.on(fh, ops.lockAgain(old, { offset: 5n }));
    const invented = Buffer.from(current).fill(7, 10);
    for (const use of [ops.unlock, (id: Buffer) => ops.lockAgain(id, {})]) {
      assert.equal(await a.statusOn(fh, use(old)), "OLD_STATEID");
      assert.equal(await a.statusOn(fh, use(invented)), "BAD_STATEID");
    }
    assert.equal(await a.statusOn(fh, ops.write(invented, 0, "x")), "BAD_STATEID");
    assert.deepEqual(await a.must(ops.testStateid(current), ops.testStateid(invented)), [true, false]);
    // A seqid of zero means the current one.
    await a.on(fh, ops.unlock(Buffer.from(old).fill(0, 0, 4)));
  });

  it("a name in what is no directory gets NOTDIR, or SYMLINK where the client has to follow it", async () => {
    const { a } = at;
    const file = await a.put("f", "");
    await a.on(a.root, ops.symlink("l", "f"));
    for (const [fh, followed] of [
      [file, "NOTDIR"],
      [await a.lookUp("l"), "SYMLINK"],
    ] as const) {
      const requests = [
        ...[ops.mkdir("x"), ops.symlink("x", "y"), ops.remove("x")].map((each) => [ops.putfh(fh), each]),
        a.renaming(fh, "x", a.root, "y"),
        a.renaming(a.root, "f", fh, "y"),
        [ops.putfh(file), ops.savefh, ops.putfh(fh), ops.link("x")],
      ];
      for (const request of requests) assert.equal(await a.status(...request), "NOTDIR");
      for (const each of [ops.open("x"), ops.open("x", { create: "guarded" }), ops.lookup("x"), ops.lookupp])
        assert.equal(await a.statusOn(fh, each), followed);
    }
  });
});

import assert from "node:assert/strict";
import { Attribute, readBitmap, writeBitmap } from "../../../src/protocols/nfs/attributes.js";
import { XdrReader, type XdrWriter } from "../../../src/protocols/nfs/wire/xdr.js";
import { TestClient } from "../../filenode/world.js";
import * as ops from "./operations.js";
import { useNfs } from "./world.js";

const share = "demo";

describe("NFS: a repeated CREATE", () => {
  const at = useNfs();
  const CREATES = {
    mkdir: [ops.mkdir("new"), 2],
    symlink: [ops.symlink("new", "target"), 5],
    socket: [ops.mknod("new", 6), 6],
    FIFO: [ops.mknod("new", 7), 7],
  } as const;

  /** As Linux sends it. `meanwhile` runs at the next node before the request is repeated there. */
  async function repeated(create: ops.Operation, meanwhile: () => Promise<unknown>) {
    const { a, world } = at;
    a.loseNextResponse(async () => {
      await world.failOver();
      await meanwhile();
    });
    const [, , fh, attributes] = await a.must(ops.putfh(a.root), create, ops.getfh, ops.getattr);
    assert.equal(a.connects, 2);
    return { fh, attributes };
  }

  for (const [name, [create, type]] of Object.entries(CREATES)) {
    it(`of a ${name} gives its filehandle, although another client has renamed it and taken the name`, async () => {
      const b = await at.world.mount("b");
      const { fh, attributes } = await repeated(create, async () => {
        await b.must(...b.renaming(b.root, "new", b.root, "moved"));
        await b.put("new", "text");
      });
      assert.deepEqual([fh, attributes.type], [await b.lookUp("moved"), type]);
      assert.equal((await at.a.on(fh, ops.getattr)).fileid, attributes.fileid);
    });

    it(`of a ${name} succeeds, although another client has removed it`, async () => {
      const b = await at.world.mount("b");
      let made: Buffer | undefined;
      const { fh, attributes } = await repeated(create, async () => {
        made = await b.lookUp("new");
        await b.on(b.root, ops.remove("new"));
      });
      assert.deepEqual([fh, attributes.type, await b.list()], [made, type, []]);
      assert.equal(await at.a.statusOn(fh, ops.getattr), "STALE");
    });
  }

  it("finds a directory whose node died right after the mkdir, and which another protocol has renamed", async () => {
    const { a, world } = at;
    const other = await TestClient.make(1).open(world.nodeOf("n3"));
    world.storageFaults = async (operation, path, phase) => {
      if (operation !== "makeDirectory" || path !== "new" || phase !== "after") return;
      world.storageFaults = () => {};
      world.kill(world.nodeOf("n1"));
      await other.must(
        { rename: { share, path: "new", targetPath: "moved" } },
        { request: other.requestId() },
      );
      world.moveAddress();
    };
    const fh = await a.mkdir("new");
    assert.equal(a.connects, 2);
    await a.put("f", "text", fh);
    assert.deepEqual([await a.list(), await a.list(await a.lookUp("moved"))], [["moved"], ["f"]]);
  });
});

describe("NFS: time_create", () => {
  const at = useNfs();
  const NS = 123_456_700;
  const BITS = [Attribute.mode, Attribute.time_create];

  const settings = (to: XdrWriter, seconds: bigint) =>
    writeBitmap(to, BITS).opaque(ops.bytesOf((values) => values.u32(0o750).u64(seconds).u32(NS)));
  const setattr = (seconds: bigint) =>
    ops.op("SETATTR", (to) => settings(to.fixed(ops.ANONYMOUS), seconds), readBitmap);
  const mkdir = (seconds: bigint) =>
    ops.op(
      "CREATE",
      (to) => settings(to.u32(2).string("new"), seconds),
      (from) => (from.fixed(20), readBitmap(from)),
    );
  const open = (seconds: bigint) =>
    ops.op(
      "OPEN",
      (to) =>
        settings(to.u32(0).u32(ops.BOTH).u32(0).u64(0).string("1").bool(true).u32(0), seconds)
          .u32(0)
          .string("new"),
      (from) => [from.fixed(40), readBitmap(from), from.u32()][1],
    );
  const created = ops.op(
    "GETATTR",
    (to) => writeBitmap(to, [Attribute.time_create]),
    (from) => {
      readBitmap(from);
      const values = new XdrReader(from.opaque());
      return [values.i64(), values.u32()];
    },
  );

  for (const [name, create] of Object.entries({ OPEN: open, CREATE: mkdir }))
    it(`is set by ${name} and by SETATTR, also before 1970, and other protocols see it`, async () => {
      const { a, world } = at;
      const [, bits, fh, first] = await a.must(ops.putfh(a.root), create(5n), ops.getfh, created);
      assert.deepEqual([bits, first], [BITS, [5n, NS]]);
      const other = await TestClient.make(1).open(world.nodeOf("n2"));
      const { stat } = await other.must({ stat: { share, path: "new" } });
      assert.deepEqual([stat?.info?.createdMs, stat?.info?.createdTicks], [5123, 4567]);
      assert.deepEqual(await a.on(fh, setattr(-5n)), BITS);
      await world.failOver();
      assert.deepEqual(await a.on(fh, created), [-5n, NS]);
    });

  it("stays when an OPEN that may create finds the file", async () => {
    const { a } = at;
    await a.on(a.root, open(5n));
    assert.deepEqual((await a.must(ops.putfh(a.root), open(6n), created)).slice(1), [[], [5n, NS]]);
  });

  it("is rejected beyond the years that all protocols can tell, and for those who may only read", async () => {
    const { a, world } = at;
    const fh = await a.put("f", "text");
    assert.equal(await a.statusOn(fh, setattr(2n ** 40n)), "INVAL");
    world.rights = () => "read";
    assert.notEqual(await a.statusOn(fh, setattr(5n)), "OK");
    assert.notDeepEqual(await a.on(fh, created), [5n, NS]);
  });
});

describe("NFS: an owner", () => {
  const at = useNfs();

  it("is accepted only in the form in which it is returned", async () => {
    const { a } = at;
    const fh = await a.put("f", "text");
    for (const owner of ["1000@example.org", "007", "", "-1", String(2 ** 32)])
      assert.equal(await a.statusOn(fh, ops.setattr({ owner })), "BADOWNER", owner);
    for (const owner of ["0", "7", String(2 ** 32 - 2)])
      assert.equal((await a.must(ops.putfh(fh), ops.setattr({ owner }), ops.getattr))[2].owner, owner);
  });
});

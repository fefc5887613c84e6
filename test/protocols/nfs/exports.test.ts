import assert from "node:assert/strict";
import { NFS_OPERATIONS } from "../../../src/access/table.js";
import { exportIdOf } from "../../../src/protocols/nfs/exports.js";
import { Op, type OpName } from "../../../src/protocols/nfs/wire/opcodes.js";
import * as ops from "./operations.js";
import { useNfs } from "./world.js";

describe("NFS exports", () => {
  const at = useNfs();
  const inShare = (fh: Buffer, share: string) => {
    const copy = Buffer.from(fh);
    copy.writeBigUInt64BE(exportIdOf(share), 1);
    return copy;
  };

  it("an address without an export gets nothing, and a line in the audit log", async () => {
    const { status } = await at.world.talker("x", "198.51.100.1").send([ops.exchangeId("x", 1)]);
    assert.equal(status, "denied");
    assert.deepEqual(
      at.world.audited.map(({ protocol, address, result }) => [protocol, address, result]),
      [["nfs", "198.51.100.1", "refused"]],
    );
  });

  it("a share that is not exported has no name, and its filehandles are stale", async () => {
    const { a, world } = at;
    const exported = [{ from: "192.0.2.1", as: "user:anna" }];
    const closed = [
      {},
      { nfs: [{ from: "192.0.2.2", as: "user:anna" }] },
      { nfs: exported, encrypt: true },
      { nfs: exported, networks: [] },
    ];
    for (const settings of closed) {
      world.export("other", settings);
      assert.equal(await a.status(ops.putrootfh, ops.lookup("other")), "NOENT");
      assert.equal(await a.statusOn(inShare(a.root, "other"), ops.getattr), "STALE");
    }
    world.export("other", { nfs: exported, hidden: true });
    assert.equal(await a.status(ops.putrootfh, ops.lookup("OTHER"), ops.getattr), "OK");
    assert.deepEqual(await a.list((await a.must(ops.putrootfh, ops.getfh))[1]), ["demo"]);
  });

  it("one client uses two shares as two accounts, through a failover", async () => {
    const { a, world } = at;
    world.export("other", {
      nfs: [
        { from: "192.0.2.1", as: "user:ben" },
        { from: "192.0.2.0/24", as: "user:anna" },
      ],
    });
    const other = inShare(a.root, "other");
    const files = [await a.create("f"), await a.create("g", other)];
    await world.failOver();
    for (const file of files) await a.write(file, 0, "text");
    assert.deepEqual([...world.coordinator.state.sessions()].map(({ principal }) => principal).sort(), [
      "user:anna",
      "user:ben",
    ]);
    assert.equal(await a.status(...a.renaming(a.root, "f", other, "f")), "XDEV");
  });

  it("neither filehandle nor stateid reaches into a share whose export has ended", async () => {
    const { a, world } = at;
    const file = await a.create("f");
    await a.write(file, 0, "secret");
    world.export("other", { nfs: [{ from: "192.0.2.1", as: "user:anna" }] });
    world.export("demo", {});
    assert.equal(await a.statusOn(file.fh, ops.read(file.stateid)), "STALE");
    assert.equal(await a.statusOn(inShare(file.fh, "other"), ops.read(file.stateid)), "BAD_STATEID");
    assert.equal(await a.statusOn(inShare(file.fh, "other"), ops.read(ops.ANONYMOUS)), "STALE");
  });

  it("the session of another account is of no use", async () => {
    const { a, world } = at;
    world.export("other", { nfs: [{ from: "198.51.100.1", as: "user:ben" }] });
    const stranger = world.talker("x", "198.51.100.1");
    assert.equal((await stranger.send([ops.sequence(a.sessionId, 0, 2)])).status, "BADSESSION");
    assert.deepEqual([await a.status(), a.connects], ["OK", 1]);
  });

  it("each operation has its row, and a refusal by it a line in the audit log", async () => {
    const { a, world } = at;
    a.minorVersion = 2;
    assert.deepEqual(Object.keys(NFS_OPERATIONS).sort(), Object.keys(Op).sort());
    for (const [name, who] of Object.entries(NFS_OPERATIONS).filter(([, who]) => who !== "client"))
      for (const right of ["none", "read", "write"] as const) {
        world.rights = () => right;
        const isRefused = right === "none" || (right === "read" && who === "writer");
        // Without arguments, an operation that is admitted gets no further than to them.
        const status = await a.statusOn(
          a.root,
          ops.op(name as OpName, undefined, () => undefined),
        );
        assert.deepEqual([name, right, status === "ACCESS"], [name, right, isRefused]);
        assert.deepEqual(
          world.audited.splice(0).map(({ action }) => action),
          isRefused ? [name.toLowerCase().replace("_", "-")] : [],
        );
      }
  });

  it("a reader neither creates, nor opens for writing, nor locks exclusively", async () => {
    const { a, world } = at;
    const fh = await a.put("f", "text");
    world.rights = () => "read";
    const file = await a.open("f", { access: ops.READ });
    assert.deepEqual(
      [await a.read(file), await a.on(fh, ops.accessOf), await a.on(a.root, ops.accessOf)],
      ["text", 0x01, 0x03],
    );
    for (const operation of [ops.open("f"), ops.open("g", { access: ops.READ, create: "unchecked" })])
      assert.equal(await a.statusOn(a.root, operation), "ACCESS");
    assert.equal(await a.statusOn(fh, ops.lock(file.stateid)), "OPENMODE");
    await a.open("f", { access: ops.READ, create: "unchecked", size: 0 });
    assert.equal(await a.read(file), "text");
  });

  it("the root cannot be changed", async () => {
    for (const operation of [
      ops.mkdir("d"),
      ops.remove("demo"),
      ops.open("f", { create: "guarded" }),
      ops.setattr({ mode: 0 }),
    ])
      assert.equal(await at.a.status(ops.putrootfh, operation), "ROFS");
  });
});

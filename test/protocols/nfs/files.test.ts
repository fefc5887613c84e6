import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { Listing } from "../../../src/protocols/nfs/listings.js";
import { limits } from "../../../src/wire/limits.js";
import { GID, UID } from "./client.js";
import * as ops from "./operations.js";
import { useNfs } from "./world.js";

describe("files over NFS", () => {
  const at = useNfs();

  it("writes stably, and reads back, up to the largest piece", async () => {
    const { a } = at;
    const { fh, stateid } = await a.create("f");
    const data = randomBytes(limits.pieceBytesMax);
    assert.deepEqual(await a.on(fh, ops.write(stateid, 3, data)), {
      count: data.length,
      committed: 2,
      verifier: 1n,
    });
    assert.deepEqual(await a.on(fh, ops.read(stateid, 3, 2 ** 30)), { isEnd: true, data });
    assert.deepEqual(await a.on(fh, ops.read(stateid, 4, data.length)), {
      isEnd: true,
      data: data.subarray(1),
    });
    assert.deepEqual(await a.on(fh, ops.read(stateid, 2n ** 63n)), { isEnd: true, data: Buffer.alloc(0) });
    assert.equal(await a.statusOn(fh, ops.write(stateid, 2n ** 53n - 1n, "x")), "FBIG");
    const whole = ops.read(stateid, 0, data.length);
    assert.equal(await a.status(ops.putfh(fh), whole, whole, whole), "REP_TOO_BIG");
  });

  it("reads and writes without an open, and reads through an open for writing", async () => {
    const { a } = at;
    const fh = await a.put("f", "text");
    await a.on(fh, ops.write(ops.ANONYMOUS, 0, "n"));
    assert.equal((await a.on(fh, ops.read(ops.ANONYMOUS))).data.toString(), "next");
    assert.equal(await a.read(await a.open("f", { access: ops.WRITE })), "next");
  });

  it("a new file has its creator's mode and ids, and is written through its open whatever the mode", async () => {
    const { a, world } = at;
    const file = await a.open("f", { create: "guarded", mode: 0o444 });
    await world.failOver();
    await a.write(file, 0, "text");
    await a.on(file.fh, ops.setattr({ size: 2 }, file.stateid));
    const { type, mode, owner, owner_group, size } = await a.on(file.fh, ops.getattr);
    assert.deepEqual([type, mode, owner, owner_group, size], [1, 0o444, String(UID), String(GID), 2]);
    assert.equal(await a.statusOn(a.root, ops.open("f", { openOwner: "2" })), "ACCESS");
    assert.equal(await a.on(file.fh, ops.accessOf), 0x01);
    await a.on(file.fh, ops.setattr({ mode: 0o755 }));
    assert.equal(await a.on(file.fh, ops.accessOf), 0x2d);
  });

  it("a setgid directory hands its group down, also at a node that has not seen it", async () => {
    const { a, world } = at;
    const directory = await a.mkdir("d");
    await a.on(directory, ops.setattr({ mode: 0o2775, group: "7" }));
    const below = await a.mkdir("e", directory);
    await world.failOver();
    const shown = async (fh: Buffer) => {
      const { mode, owner_group } = await a.on(fh, ops.getattr);
      return [mode, owner_group];
    };
    assert.deepEqual(
      [await shown((await a.create("f", below)).fh), await shown(below)],
      [
        [0o644, "7"],
        [0o2755, "7"],
      ],
    );
  });

  it("sets owner, size and times, also before 1970", async () => {
    const { a } = at;
    const fh = await a.put("f", "text");
    for (const seconds of [1_500_000_000n, -86_400n]) {
      await a.on(fh, ops.setattr({ owner: "7", size: 1, modified: [seconds, 123_456_700] }));
      const { owner, size, time_modify } = await a.on(fh, ops.getattr);
      assert.deepEqual([owner, size, time_modify], ["7", 1, seconds * 1_000_000_000n + 123_456_700n]);
    }
    assert.equal(await a.statusOn(fh, ops.setattr({ owner: "anna@example.org" })), "BADOWNER");
    assert.equal(await a.statusOn(fh, ops.setattr({ modified: [0n, 1e9] })), "INVAL");
  });

  it("an unchecked create tells whether it has created, and truncates what is there", async () => {
    const { a } = at;
    const first = await a.open("f", { create: "unchecked", size: 0 });
    await a.write(first, 0, "text");
    const second = await a.open("f", { create: "unchecked", size: 0, openOwner: "2" });
    assert.deepEqual([first.isCreated, second.isCreated, await a.read(first)], [true, false, ""]);
  });

  it("an owner has one stateid for a file, whose seqid counts its opens and downgrades", async () => {
    const { a } = at;
    const fh = await a.put("f", "text");
    const first = await a.open("f", { access: ops.READ });
    assert.equal(await a.statusOn(fh, ops.write(first.stateid, 0, "x")), "OPENMODE");
    const second = (await a.on(fh, ops.open(null, { access: ops.WRITE }))).stateid;
    await a.on(fh, ops.write(second, 0, "n"));
    const third = await a.on(fh, ops.downgrade(second, ops.READ));
    const ids = [first.stateid, second, third];
    assert.deepEqual(
      ids.map((id) => id.readUInt32BE()),
      [1, 2, 3],
    );
    assert.equal(new Set(ids.map((id) => id.toString("hex", 4))).size, 1);
    assert.equal(await a.statusOn(fh, ops.close(second)), "OLD_STATEID");
    assert.deepEqual(await a.must(ops.testStateid(third)), [true]);
    await a.on(fh, ops.close(third));
    assert.deepEqual(await a.must(ops.testStateid(third)), [false]);
    assert.equal(await a.statusOn(fh, ops.read(third)), "BAD_STATEID");
  });

  it("share denials hold against other owners, and against I/O without an open", async () => {
    const { a } = at;
    const { fh } = await a.open("f", { create: "guarded", deny: ops.WRITE });
    assert.equal(await a.statusOn(fh, ops.open(null, { openOwner: "2" })), "SHARE_DENIED");
    assert.equal(await a.statusOn(fh, ops.write(ops.ANONYMOUS, 0, "x")), "LOCKED");
  });

  it("a file that is removed while open lives on for its opens, at every node", async () => {
    const { a, world } = at;
    const file = await a.create("f");
    const b = await world.mount("b");
    await b.on(b.root, ops.remove("f"));
    await b.put("f", "new");
    await world.failOver();
    await a.write(file, 0, "old");
    await a.on(file.fh, ops.setattr({ mode: 0o600 }));
    assert.deepEqual([await a.read(file), (await a.on(file.fh, ops.getattr)).numlinks], ["old", 0]);
    await a.close(file);
    assert.equal(await a.statusOn(file.fh, ops.getattr), "STALE");
    assert.equal(await a.read(await a.open("f")), "new");
  });

  it("a filehandle follows its closed file through renames and links", async () => {
    const { a } = at;
    const directory = await a.mkdir("d");
    const fh = await a.put("f", "text", directory);
    const steps = [
      () => a.must(...a.renaming(directory, "f", directory, "g")),
      () => a.must(...a.renaming(a.root, "d", a.root, "e")),
      () => a.must(...a.linking(fh, "h")),
      () => a.on(directory, ops.remove("g")),
    ];
    for (const step of steps) {
      await step();
      assert.equal((await a.on(fh, ops.getattr)).size, 4);
    }
  });

  it("a change reaches the directory that was meant, not the one that has its name now", async () => {
    const { a, world } = at;
    const old = await a.mkdir("d");
    await a.put("f", "old", old);
    world.serving = "n2";
    const b = await world.mount("b");
    await b.must(...b.renaming(b.root, "d", b.root, "e"));
    const current = await b.mkdir("d");
    await b.put("f", "new", current);
    await a.on(old, ops.remove("f"));
    assert.deepEqual([await a.list(old), await a.list(current)], [[], ["f"]]);
  });

  it("symbolic links are things that the server never follows", async () => {
    const { a } = at;
    await a.put("f", "text", await a.mkdir("d"));
    const [, , fh, { type }] = await a.must(ops.putfh(a.root), ops.symlink("l", "d"), ops.getfh, ops.getattr);
    assert.deepEqual([type, await a.on(fh, ops.readlink)], [5, "d"]);
    assert.equal(await a.statusOn(fh, ops.lookup("f")), "SYMLINK");
    assert.equal(await a.statusOn(a.root, ops.open("l", { access: ops.READ })), "SYMLINK");
    assert.equal(await a.statusOn(a.root, ops.open("l", { create: "unchecked" })), "SYMLINK");
    await a.on(a.root, ops.remove("l"));
    assert.deepEqual(await a.list(), ["d"]);
  });

  it("gives the errors of POSIX", async () => {
    const { a } = at;
    const directory = await a.mkdir("d");
    const file = await a.put("f", "text", directory);
    await a.mkdir("empty");
    const expected: readonly [Buffer, ops.Operation, string][] = [
      [a.root, ops.lookup("none"), "NOENT"],
      [a.root, ops.lookup("D"), "NOENT"],
      [a.root, ops.remove("none"), "NOENT"],
      [a.root, ops.open("none"), "NOENT"],
      [file, ops.lookup("x"), "NOTDIR"],
      [file, ops.readdir(0n), "NOTDIR"],
      [file, ops.readlink, "INVAL"],
      [a.root, ops.open("d"), "ISDIR"],
      [directory, ops.read(ops.ANONYMOUS), "ISDIR"],
      [a.root, ops.mkdir("d"), "EXIST"],
      [a.root, ops.remove("d"), "NOTEMPTY"],
      [a.root, ops.lookup(".."), "BADNAME"],
      [a.root, ops.lookup("d/f"), "BADNAME"],
      [a.root, ops.lookup(""), "INVAL"],
      [a.root, ops.lookup(Buffer.of(0xff)), "INVAL"],
      [a.root, ops.lookup(".holdfast"), "INVAL"],
      [a.root, ops.lookup("n".repeat(255)), "NOENT"],
      [a.root, ops.lookup("n".repeat(256)), "NAMETOOLONG"],
      [a.root, ops.op("CREATE", (to) => to.u32(4)), "PERM"],
      [a.root, ops.readdir(1n), "BAD_COOKIE"],
      [a.root, ops.readdir(0n, 40), "TOOSMALL"],
    ];
    const got = [];
    for (const [fh, operation] of expected) got.push(await a.statusOn(fh, operation));
    assert.deepEqual(
      got,
      expected.map(([, , status]) => status),
    );
    assert.equal(await a.status(...a.renaming(a.root, "empty", a.root, "d")), "NOTEMPTY");
    assert.equal(await a.status(...a.renaming(a.root, "d", directory, "below")), "INVAL");
    assert.equal(await a.status(...a.renaming(a.root, "d", a.root, "empty")), "OK");
  });

  it("goes up to the share, and from there to the root", async () => {
    const { a } = at;
    const directory = await a.mkdir("d");
    const up = async (fh: Buffer) => (await a.must(ops.putfh(fh), ops.lookupp, ops.getfh))[2];
    assert.deepEqual([await up(await a.mkdir("e", directory)), await up(directory)], [directory, a.root]);
    assert.deepEqual(await a.list(await up(a.root)), ["demo"]);
  });

  it("a listing has each lasting name once, through changes and failovers, and needs no commit", async () => {
    const { a, world } = at;
    const names = Array.from({ length: 200 }, (_, i) => `d${i}`).sort();
    for (const name of names) await a.mkdir(name);
    await a.list();
    const before = world.revision;
    assert.deepEqual([await a.list(), world.revision], [names, before]);
    let pages = 0;
    const listed = await a.list(a.root, async () => {
      await a.mkdir(`new${++pages}`);
      await world.failOver();
    });
    assert.ok(pages > 2);
    assert.deepEqual(
      listed.filter((name) => !name.startsWith("new")),
      names,
    );
  });

  it("a listing pages through its buckets in the order of the cookies", () => {
    const listing = new Listing();
    for (let i = 0; i < 5000; i++) listing.add(String(i));
    const cookies: number[] = [];
    for (let page = listing.after(0, 7); page.length > 0; page = listing.after(cookies.at(-1) ?? 0, 7))
      cookies.push(...page.map(({ cookie }) => cookie));
    assert.deepEqual(
      cookies,
      [...new Set(cookies)].sort((x, y) => x - y),
    );
    assert.equal(cookies.length, 5000);
  });
});

import assert from "node:assert/strict";
import type { ExportEntry } from "../../../src/wire/export-entries.js";
import type { NfsTalker } from "./client.js";
import * as ops from "./operations.js";
import { NfsWorld, useNfs } from "./world.js";
import { quiet } from "../../filenode/world.js";

const [ANNA, BEN, STAFF, NOBODY] = [2001, 2002, 3000, 65_534];
const from = "192.0.2.0/24";

describe("NFS on a share with modes", () => {
  let world: NfsWorld;
  let a: NfsTalker;
  const exportWith = (options: Omit<ExportEntry, "from">) =>
    world.export("demo", { modes: true, nfs: [{ from, ...options }] });
  const labelsOf = async (fh: Buffer) => {
    const { mode, owner, owner_group: group } = await a.on(fh, ops.getattr);
    return `${mode.toString(8)} ${owner}:${group}`;
  };
  const fileOfAnna = async (name: string, mode: number, directory = a.root) => {
    const fh = await a.as(ANNA).put(name, "secret", directory);
    await a.on(fh, ops.setattr({ mode }));
    return fh;
  };
  const opening = (name: string, access: number) => a.statusOn(a.root, ops.open(name, { access }));

  beforeEach(async () => {
    world = await NfsWorld.start();
    exportWith({ squash: "none" });
    a = await world.mount("a");
    await a.as(0).on(a.root, ops.setattr({ mode: 0o1777, owner: "0", group: "0" }));
  });
  afterEach(() => assert.deepEqual(world.faults, []));

  it("keeps another user from a private file, with an open or without, also after a failover", async () => {
    const key = await fileOfAnna("key", 0o600);
    await world.failOver();
    a.as(BEN);
    for (const tried of [
      ops.open(null, { access: ops.READ }),
      ops.read(ops.ANONYMOUS),
      ops.write(ops.ANONYMOUS, 0, "x"),
      ops.setattr({ size: 0 }),
      ops.setattr({ modified: "now" }),
    ])
      assert.equal(await a.statusOn(key, tried), "ACCESS");
    for (const change of [{ mode: 0o666 }, { owner: `${BEN}` }, { group: `${BEN}` }])
      assert.equal(await a.statusOn(key, ops.setattr(change)), "PERM");
    assert.equal(await a.on(key, ops.accessOf), 0);
    assert.equal(await a.status(ops.putfh(key), ops.savefh, ops.putfh(a.root), ops.link("mine")), "PERM");
    assert.equal(await a.statusOn(a.root, ops.remove("key")), "PERM");
    assert.equal(await a.as(ANNA).statusOn(a.root, ops.remove("key")), "OK");
  });

  it("checks the search permission at each lookup, and not for a filehandle that the client has", async () => {
    const home = await a.as(ANNA).mkdir("home");
    const file = await fileOfAnna("f", 0o644, home);
    await a.on(home, ops.setattr({ mode: 0o700 }));
    a.as(BEN);
    for (const tried of [
      ops.lookup("f"),
      ops.lookup("none"),
      ops.readdir(0n),
      ops.mkdir("d"),
      ops.open("f", { access: ops.READ }),
    ])
      assert.equal(await a.statusOn(home, tried), "ACCESS");
    await world.failOver();
    assert.equal(await a.statusOn(file, ops.read(ops.ANONYMOUS)), "OK");
  });

  it("shares a listing between users, and checks the permission for each page", async () => {
    const home = await a.as(ANNA).mkdir("home");
    for (let i = 0; i < 8; i++) await a.mkdir(`d${i}`, home);
    await a.on(home, ops.setattr({ mode: 0o750, group: `${ANNA}` }));
    world.pass(2_000);
    const last = (await a.on(home, ops.readdir(0n))).entries.at(-1)?.cookie ?? 0n;
    const next = (await a.on(home, ops.readdir(0n, 400))).entries.at(-1)?.cookie ?? 0n;
    let reads = 0;
    world.storageFaults = (operation) => void (reads += Number(operation === "list"));
    assert.notEqual((await a.as(0).on(home, ops.readdir(next))).entries.length, 0);
    for (const cookie of [0n, next, last])
      assert.equal(await a.as(BEN).statusOn(home, ops.readdir(cookie)), "ACCESS");
    assert.equal(reads, 0);
  });

  it("gives a creator's access to no other user, whose open after a failover may be a replay", async () => {
    await a.as(ANNA).create("f");
    await world.failOver();
    a.as(BEN);
    assert.equal(await opening("f", ops.WRITE), "ACCESS");
  });

  it("lets a user wait for a directory that is still being made for that user at another host", async () => {
    const b = await world.mount("b");
    let release: (() => void) | undefined;
    const reached = new Promise<void>((resolve) => {
      world.storageFaults = (operation) => {
        if (operation !== "setAttributes" || release) return undefined;
        resolve();
        return new Promise<void>((go) => (release = go));
      };
    });
    const made = a.as(ANNA).mkdir("d");
    await reached;
    const below = b.as(ANNA).statusOn(await b.lookUp("d"), ops.mkdir("e"));
    await quiet();
    release?.();
    await made;
    assert.equal(await below, "OK");
  });

  it("lets a writer touch a file, and only its owner choose a time", async () => {
    const file = await fileOfAnna("f", 0o666);
    assert.equal(await a.as(BEN).statusOn(file, ops.setattr({ modified: "now" })), "OK");
    assert.equal(await a.statusOn(file, ops.setattr({ modified: [5n, 0] })), "PERM");
    assert.equal(await a.as(ANNA).statusOn(file, ops.setattr({ modified: [5n, 0] })), "OK");
  });

  it("lets an owner go on with an open file whatever its mode, and a further open keeps that", async () => {
    const file = await a.as(ANNA).open("f", { create: "guarded", mode: 0, access: ops.WRITE });
    await a.write(file, 0, "text");
    await world.failOver();
    await a.on(file.fh, ops.setattr({ size: 2, modified: "now" }, file.stateid));
    assert.equal(await a.read(file), "te");
    assert.equal(await opening("f", ops.READ), "ACCESS");
    await a.on(file.fh, ops.setattr({ mode: 0o400 }));
    await a.write(await a.open("f", { access: ops.READ }), 0, "T");
  });

  it("lets the group and root write a file that its owner may not, and all run what they may not read", async () => {
    await fileOfAnna("f", 0o461);
    assert.equal(await opening("f", ops.WRITE), "ACCESS");
    for (const ids of [
      [BEN, BEN, ANNA],
      [0, 0, 0],
    ] as const) {
      const file = await a.as(ids[0], ids[1], ids[2]).open("f");
      await a.write(file, 0, "x");
      await a.close(file);
    }
    const program = await a.as(BEN).open("f", { access: ops.READ });
    assert.equal(await a.on(program.fh, ops.accessOf), 0x20);
  });

  it("gives a new entry its creator's ids or a setgid directory's group, and no other owner", async () => {
    const team = await a.as(ANNA, ANNA, STAFF).mkdir("team");
    await a.on(team, ops.setattr({ group: `${STAFF}`, mode: 0o2777 }));
    a.as(BEN).loseNextResponse(() => world.failOver());
    assert.equal(await labelsOf(await a.mkdir("d", team)), `2755 ${BEN}:${STAFF}`);
    assert.equal(await labelsOf(await a.put("f", "x", team)), `644 ${BEN}:${STAFF}`);
    assert.equal(await a.statusOn(team, ops.mkdir("gift", { owner: "0" })), "PERM");
    assert.equal(await a.statusOn(team, ops.open("gift", { create: "guarded", group: "0" })), "PERM");
  });

  it("squashes root and its group by default, or all users", async () => {
    await fileOfAnna("key", 0o600);
    await a.as(0).open("wheel", { create: "guarded", mode: 0o660 });
    exportWith({});
    assert.equal(await opening("key", ops.READ), "ACCESS");
    assert.equal(await labelsOf(await a.mkdir("root")), `755 ${NOBODY}:${NOBODY}`);
    assert.equal(await labelsOf(await a.as(2 ** 32 - 1).mkdir("invalid")), `755 ${NOBODY}:${NOBODY}`);
    a.as(BEN, BEN, 0);
    assert.equal(await opening("wheel", ops.READ), "ACCESS");
    exportWith({ squash: "all", anonUid: 7, anonGid: 8 });
    assert.equal(await labelsOf(await a.as(ANNA).mkdir("all")), "755 7:8");
  });

  it("checks an export with an account as that account, whatever uid and filehandle a request has", async () => {
    const home = await a.as(ANNA).mkdir("home");
    const file = await fileOfAnna("f", 0o644, home);
    await a.on(home, ops.setattr({ mode: 0o700 }));
    exportWith({ as: "anonymous" });
    assert.equal(await a.as(0).statusOn(file, ops.read(ops.ANONYMOUS)), "ACCESS");
    assert.equal(await labelsOf(await a.mkdir("d")), `755 ${NOBODY}:${NOBODY}`);
  });

  it("grants no more than the share's writers, and notes the uid", async () => {
    world.rights = () => "read";
    assert.equal(await a.as(ANNA).statusOn(a.root, ops.mkdir("d")), "ACCESS");
    assert.equal(world.audited.at(-1)?.uid, ANNA);
  });

  it("takes no requests from an unprivileged port, unless the export is insecure", async () => {
    world.isPrivileged = false;
    assert.equal((await world.talker("a").send([ops.exchangeId("a", 2)])).status, "denied");
    assert.match(JSON.stringify(world.log.lines.at(-1)), /source port/);
    world.export("other", { nfs: [{ from, as: "anonymous" }] });
    const b = await world.talker("b").mount("other");
    assert.equal(await b.status(ops.putrootfh, ops.lookup("demo")), "PERM");
    assert.equal(await b.status(ops.putfh(a.root)), "PERM");
    exportWith({ secure: false });
    assert.equal(await b.statusOn(a.root, ops.getattr), "OK");
  });
});

describe("NFS on a share without modes", () => {
  const at = useNfs();

  it("lets only root write a file without its owner's write bit", async () => {
    const { a } = at;
    const fh = await a.put("f", "old");
    await a.on(fh, ops.setattr({ mode: 0o444 }));
    assert.equal(await a.statusOn(a.root, ops.open("f")), "ACCESS");
    await a.as(0).on(fh, ops.setattr({ size: 0 }));
    const file = await a.open("f");
    await a.write(file, 0, "new");
    assert.deepEqual([await a.read(file), (await a.on(fh, ops.getattr)).mode], ["new", 0o444]);
  });
});

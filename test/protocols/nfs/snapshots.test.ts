import assert from "node:assert/strict";
import { chmodSync, linkSync, mkdirSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { INHERITABLE } from "../../../src/acl/inheritance.js";
import { encodeNtacl } from "../../../src/acl/ntacl.js";
import { localSid } from "../../../src/auth/identity.js";
import { realRandom } from "../../../src/runtime/index.js";
import { openShare } from "../../../src/vfs/open-share.js";
import type { OpenedShare } from "../../../src/vfs/shares/monitor-env.js";
import { access } from "../../../src/wire/access.js";
import { useDiskShare } from "../../filenode/disk-share.js";
import { NfsTalker } from "./client.js";
import * as ops from "./operations.js";
import { NfsWorld } from "./world.js";

const FEATURES = { snapshots: ".snap", streams: true, followSymlinks: true };
const ALL = ".holdfast-snapshots";
const TOKEN = "@GMT-2026.01.31-23.00.00";
const OLD = `${ALL}/${TOKEN}`;
const OWNER = process.getuid?.() ?? 0;
const OTHER = 2002;
const READING = { access: ops.READ };
const from = "192.0.2.0/24";

describe("snapshots over NFS", () => {
  const disk = useDiskShare(FEATURES);
  const taken = (path = "") => disk.at(".snap/2026-01-31-2300", path);
  let vfs: OpenedShare;
  let world: NfsWorld;
  let a: NfsTalker;

  /** No time passes while the nodes wait for the disk. */
  const mount = (host: string) =>
    new NfsTalker(async () => {
      const wire = world.connect();
      return { ...wire, call: (record) => wire.send(record) };
    }, host).mount();

  async function start(): Promise<void> {
    world = new NfsWorld();
    world.init();
    world.export("demo", { modes: true, nfs: [{ from, squash: "none" }] });
    for (const name of ["n1", "n2"]) await world.boot(name, vfs, FEATURES);
    a = (await mount("a")).as(OWNER);
  }

  beforeEach(async () => {
    mkdirSync(taken("home/deep"), { recursive: true });
    for (const root of [disk.at(), taken()]) chmodSync(root, 0o755);
    chmodSync(taken("home"), 0o700);
    writeFileSync(taken("home/deep/deleted"), "old");
    symlinkSync("deep/deleted", taken("home/link"));
    writeFileSync(disk.at("plan"), "text", { mode: 0o600 });
    // As in a real snapshot, it has the live file's inode number.
    linkSync(disk.at("plan"), taken("plan"));
    vfs = await openShare({ path: disk.at(), ...FEATURES }, realRandom);
    await start();
  });
  afterEach(async () => {
    await vfs.close();
    assert.deepEqual(world.faults, []);
  });

  it("are entered by name, and no listing leads there", async () => {
    assert.deepEqual(await a.list(), ["plan"]);
    assert.deepEqual(await a.list(await a.lookUp(ALL)), [TOKEN]);
    assert.deepEqual(await a.list(await a.lookUp(OLD)), ["home", "plan"]);
    assert.equal(await a.on(await a.lookUp(`${OLD}/home/link`), ops.readlink), "deep/deleted");
    assert.equal(await a.statusOn(await a.lookUp(ALL), ops.lookup("yesterday")), "NOENT");
    assert.equal(await a.statusOn(await a.lookUp(OLD), ops.lookup(".holdfast")), "INVAL");
  });

  it("have inode numbers of their own, which a lookup, a listing and an open agree on", async () => {
    const inodeOf = async (fh: Buffer) => (await a.on(fh, ops.getattr)).fileid;
    const inodes = [await inodeOf(a.root)];
    for (const path of [ALL, OLD, "plan", `${OLD}/plan`]) inodes.push(await inodeOf(await a.lookUp(path)));
    assert.equal(new Set(inodes).size, inodes.length);
    const [, { entries }, , opened] = await a.must(
      ops.putfh(await a.lookUp(OLD)),
      ops.readdir(0n),
      ops.open("plan", READING),
      ops.getattr,
    );
    assert.equal(opened.fileid, inodes.at(-1));
    assert.equal(entries.find(({ name }) => name === "plan")?.fileid, inodes.at(-1));
  });

  it("keep open files, closed files and directories through a failover", async () => {
    const [all, old] = [await a.lookUp(ALL), await a.lookUp(OLD)];
    const [deep, closed] = [await a.lookUp(`${OLD}/home/deep`), await a.lookUp(`${OLD}/home/deep/deleted`)];
    const open = await a.open("plan", READING, old);
    await world.failOver();
    assert.equal(await a.read({ ...open, fh: closed, stateid: ops.ANONYMOUS }), "old");
    assert.deepEqual(await a.list(deep), ["deleted"]);
    assert.equal(await a.read(open), "text");
    await a.close(open);
    const [, , above, , top] = await a.must(ops.putfh(old), ops.lookupp, ops.getfh, ops.lookupp, ops.getfh);
    assert.deepEqual([above, top], [all, a.root]);
  });

  it("reject every change", async () => {
    const [all, old, file] = [await a.lookUp(ALL), await a.lookUp(OLD), await a.lookUp(`${OLD}/plan`)];
    const statuses = [
      await a.statusOn(file, ops.open(null, { access: ops.WRITE })),
      await a.statusOn(file, ops.write(ops.ANONYMOUS, 0, "gone")),
      await a.statusOn(file, ops.setattr({ mode: 0o666 })),
      await a.statusOn(old, ops.open("new", { create: "unchecked" })),
      await a.statusOn(old, ops.remove("plan")),
      await a.statusOn(all, ops.remove(TOKEN)),
      await a.statusOn(all, ops.mkdir("new")),
      await a.status(...a.renaming(old, "plan", a.root, "new")),
      await a.status(...a.renaming(a.root, "plan", old, "new")),
      await a.status(...a.linking(file, "new")),
    ];
    assert.deepEqual(statuses, Array(statuses.length).fill("ROFS"));
    // READ is 1, and LOOKUP 2.
    assert.deepEqual([await a.on(old, ops.accessOf), await a.on(file, ops.accessOf)], [0b11, 0b1]);
  });

  it("have the modes of their time", async () => {
    mkdirSync(disk.at("home"), 0o755);
    const home = await a.as(OTHER).lookUp(`${OLD}/home`);
    for (const tried of [ops.readdir(0n), ops.lookup("deep")])
      assert.equal(await a.statusOn(home, tried), "ACCESS");
    const file = await a.lookUp(`${OLD}/plan`);
    for (const tried of [ops.open(null, READING), ops.read(ops.ANONYMOUS)])
      assert.equal(await a.statusOn(file, tried), "ACCESS");
  });

  it("are closed to users if they are older than the share's ACLs", async () => {
    Object.assign(world.nodeOf("n1").node.core.options, { aclMode: () => "on" });
    world.export("demo", { nfs: [{ from, as: "user:anna" }] });
    const anna = await mount("b");
    const file = await anna.lookUp(`${OLD}/plan`);
    const sid = localSid("", "user:anna");
    const dacl = [{ allow: true, flags: INHERITABLE, mask: access.all, sid }];
    await vfs.setAttributes("", { descriptor: encodeNtacl({ control: 0, owner: sid, group: null, dacl }) });
    assert.equal(await anna.statusOn(file, ops.read(ops.ANONYMOUS)), "ACCESS");
    assert.equal(await anna.statusOn(await anna.lookUp(OLD), ops.readdir(0n)), "ACCESS");
  });

  it("come and go, which the change attribute of their directory shows", async () => {
    // By this clock every ctime has settled.
    Object.assign(world.nodeOf("n1").node.core.changeAttributes, {
      clock: { wallMs: () => Date.now() + 5_000 },
    });
    const [all, file] = [await a.lookUp(ALL), await a.lookUp(`${OLD}/plan`)];
    const before = await a.on(all, ops.getattr);
    rmSync(taken(), { recursive: true });
    mkdirSync(disk.at(".snap/2026-02-01-2300"));
    assert.notEqual((await a.on(all, ops.getattr)).change, before.change);
    assert.deepEqual(await a.list(all), ["@GMT-2026.02.01-23.00.00"]);
    assert.equal(await a.statusOn(file, ops.getattr), "STALE");
  });
});

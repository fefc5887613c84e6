import assert from "node:assert/strict";
import {
  existsSync,
  linkSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { endUnfinished } from "../../src/filenode/effects/runs.js";
import { sweep } from "../../src/filenode/effects/sweep.js";
import { locate } from "../../src/filenode/files/locate.js";
import { NEWEST_LEVEL } from "../../src/state/index.js";
import { MemoryVfs } from "../../src/testing/memory/memory-vfs.js";
import { setLabels } from "../../src/vfs/posix-labels.js";
import { access } from "../../src/wire/access.js";
import { Attribute } from "../../src/wire/attributes.js";
import { ErrorCode, HoldfastError } from "../../src/wire/errors.js";
import { v1 } from "../../src/wire/index.js";
import { isRemoved } from "../../src/wire/paths.js";
import { until } from "../until.js";
import { delegatedWorld, plain } from "./delegated-world.js";
import { useDiskShare } from "./disk-share.js";
import { PosixCaller } from "./posix-caller.js";
import { lockOf, PosixClient } from "./posix-client.js";
import { quiet, TestClient, type TestNode, World } from "./world.js";

const { ACCESS_DENIED, OBJECT_NAME_INVALID, STALE_FILE_ID } = ErrorCode;
const share = "demo";
const at = (path: string) => ({ share, path });
const put = (path: string, text: string) => ({
  put: { ...at(path), size: text.length, content: Buffer.from(text) },
});
const close = (client: TestClient, { handle = null }: v1.IOpenReply) => client.must({ close: { handle } });
const reading = { desiredAccess: access.readData, disposition: v1.Disposition.OPEN, createGuid: null };

async function swept({ node }: TestNode): Promise<void> {
  sweep(node.core);
  await node.core.swept;
}

for (const followSymlinks of [false, true])
  describe(`symbolic links of POSIX sessions, ${followSymlinks ? "where" : "where no"} others follow them`, () => {
    const disk = useDiskShare({ followSymlinks });

    it("lead neither out of the share nor to a reserved name", async () => {
      const { n1, bob } = await disk.start();
      const client = await PosixCaller.at(n1, 3);
      mkdirSync(disk.at("d"));
      await client.stat("d");
      writeFileSync(disk.at(".holdfast/x"), "secret");
      // As on storage that ignores case.
      writeFileSync(disk.at(".holdfast-x"), "secret");
      linkSync(disk.at(".holdfast-x"), disk.at(".HOLDFAST-x"));
      const targets = [
        "..",
        disk.at(".."),
        "d/../..",
        ".holdfast",
        "d/../.holdfast/x",
        disk.at(".holdfast/x"),
        ".HOLDFAST-x",
      ];
      for (const [i, target] of targets.entries()) {
        await client.change({ symlink: { ...at(`l${i}`), target } });
        for (const path of [`l${i}`, `l${i}/x`])
          for (const request of [
            { stat: at(path) },
            { list: at(path) },
            bob.openRequest(path),
            put(path, "x"),
          ])
            assert.ok((await bob.ask(request)).error, `${target}: ${JSON.stringify(request)}`);
      }
      assert.equal(readFileSync(disk.at(".holdfast/x"), "utf8"), "secret");
    });

    it("go with what a removed tree has left, and their targets stay", async () => {
      const { n1 } = await disk.start();
      for (const path of [".holdfast/gone-1-0-1", "kept"]) mkdirSync(disk.at(path), { recursive: true });
      writeFileSync(disk.at("kept/f"), "");
      for (const [name, target] of Object.entries({ directory: disk.at("kept"), dangling: "none" }))
        symlinkSync(target, disk.at(".holdfast/gone-1-0-1", name));
      await swept(n1);
      assert.deepEqual([readdirSync(disk.at(".holdfast")), readdirSync(disk.at("kept"))], [[], ["f"]]);
    });

    it("stop the removal of a tree only where they are not served", async () => {
      const { n1, bob } = await disk.start();
      const client = await PosixCaller.at(n1, 3);
      for (const path of ["tree", "kept", "kept/inside"]) mkdirSync(disk.at(path));
      for (const [name, target] of Object.entries({ directory: "../kept", dangling: "none", out: "../.." }))
        await client.change({ symlink: { ...at(`tree/${name}`), target } });
      const { error } = await bob.ask({ remove: { ...at("tree"), directory: true, tree: true } });
      assert.equal(error?.code, followSymlinks ? undefined : ErrorCode.DIRECTORY_NOT_EMPTY);
      if (followSymlinks)
        await until("the tree is gone", 10_000, () => readdirSync(disk.at(".holdfast")).length === 0);
      assert.deepEqual(readdirSync(disk.at("kept")), ["inside"]);
    });
  });

describe("POSIX sessions and the features of others", () => {
  const disk = useDiskShare({ streams: true });
  const below = (path: string) =>
    existsSync(disk.at(path)) ? readdirSync(disk.at(path), { recursive: true, encoding: "utf8" }) : [];
  const streams = () => below(".holdfast-streams").filter((path) => path.endsWith("/s")).length;
  const kept = () => below(".holdfast").filter(isRemoved);

  async function start() {
    const started = await disk.start();
    mkdirSync(disk.at("d"));
    for (const name of ["f", "g"]) writeFileSync(disk.at("d", name), name);
    return { ...started, client: await PosixCaller.at(started.n1, 3) };
  }

  it("a forged id or index entry locates nothing", async () => {
    const { client } = await start();
    const [root, { fileId }] = [await client.stat(""), await client.stat("d")];
    const forged = { a: `${root.fileId}/..`, b: `${root.fileId}/.holdfast`, c: "c/c", d: "../..", e: "/" };
    for (const [id, text] of Object.entries(forged)) symlinkSync(text, disk.at(".holdfast/directories", id));
    for (const id of [
      "",
      ".",
      "..",
      "/",
      "d",
      "d/f",
      `../directories/${fileId}`,
      "\0",
      "9".repeat(70_000),
      "a",
      "b",
      "c",
      "e",
    ])
      await client.refused(STALE_FILE_ID, { locate: { share, fileId: id } });
  });

  it("a handle with an old path finds its file past a link that took its directory's name", async () => {
    const { world, n1, client } = await start();
    await client.openFile("d/f");
    const [record = assert.fail()] = world.coordinator.state.handles();
    await client.change({ rename: { ...at("d"), targetPath: "e" } });
    await client.change({ symlink: { ...at("d"), target: "e" } });
    assert.equal((await locate(n1.node.core, { record, vfs: n1.vfs }))?.path, "e/f");
  });

  for (const [how, request] of Object.entries({
    removed: { remove: at("d/h") },
    replaced: { rename: { ...at("d/g"), targetPath: "d/h", replace: true } },
  }))
    for (const isOpen of [false, true])
      it(`streams follow renames and links, and go with ${isOpen ? "an open" : "a"} file that is ${how}`, async () => {
        const { client, bob } = await start();
        await close(bob, await bob.openFile("d/f/.holdfast-streams/s"));
        await client.change({ link: { ...at("d/f"), targetPath: "second" } });
        await client.change({ remove: at("d/f") });
        await client.change({ rename: { ...at("second"), targetPath: "d/h", replace: true } });
        await bob.must({ stat: at("d/h/.holdfast-streams/s") });
        const open = isOpen ? await client.openFile("d/h") : null;
        await client.change(request);
        assert.ok((await bob.ask({ stat: at("d/h/.holdfast-streams/s") })).error);
        if (open !== null) await client.change({ close: { handle: open.handle ?? null } });
        assert.deepEqual([streams(), kept()], [0, []]);
      });

  it("an open stream keeps its file's name until all have closed", async () => {
    const { client, bob } = await start();
    const [stream, open] = [await bob.openFile("d/f/.holdfast-streams/s"), await client.openFile("d/f")];
    await client.refused(ErrorCode.SHARING_VIOLATION, {
      rename: { ...at("d/g"), targetPath: "d/f", replace: true },
    });
    await client.change({ remove: at("d/f") });
    await close(client, open);
    await bob.write(stream, 0, "text");
    await close(bob, stream);
    assert.deepEqual([below("d"), streams()], [["g"], 0]);
  });

  it("a put reaches their handles, keeps the labels, and yields to their locks", async () => {
    const { n1, bob } = await start();
    const client = await new PosixClient(4).open(n1);
    await client.must({ setAttributes: { ...at("d/f"), posix: { uid: 7, mode: 0o1750 } } });
    await bob.must(put("d/f", "first"));
    const open = await client.openFile("d/f");
    assert.deepEqual([open.info?.posix?.uid, open.info?.posix?.mode], [7, 0o1750]);
    await bob.must(put("d/f", "second"));
    assert.equal(await client.read(open), "second");
    await client.must(lockOf(open, "owner", 0, 1));
    await bob.refused(ErrorCode.FILE_LOCK_CONFLICT, put("d/f", "third"));
  });

  it("the read-only attribute and the mode say the same", async () => {
    const { client, bob } = await start();
    const { handle = null } = await bob.openFile("d/f", { desiredAccess: access.writeAttributes });
    await client.change({ setAttributes: { ...at("d/f"), posix: { mode: 0o444 } } });
    await bob.refused(ACCESS_DENIED, put("d/f", "text"));
    await bob.must({ setInfo: { handle, basic: { attributes: Attribute.NORMAL } } });
    assert.equal((await client.stat("d/f")).posix?.mode, 0o644);
    await bob.must({ setInfo: { handle, basic: { attributes: Attribute.READ_ONLY } } });
    assert.equal((await client.stat("d/f")).posix?.mode, 0o444);
    await client.change({ setAttributes: { ...at("d/f"), posix: { mode: 0o644 } } });
    await bob.must(put("d/f", "text"));
  });

  it("no tree is removed from under their handles, and a removed file stops none", async () => {
    const { client, bob } = await start();
    const open = await client.openFile("d/f");
    const tree = { remove: { ...at("d"), directory: true, tree: true } };
    await client.refused(ErrorCode.NOT_SUPPORTED, tree);
    await bob.refused(ACCESS_DENIED, tree);
    await client.change({ remove: at("d/f") });
    await bob.must(tree);
    assert.equal(await client.read(open), "f");
    for (const each of [client, bob])
      await each.refused(OBJECT_NAME_INVALID, each.openRequest(`.holdfast/${kept()[0]}`, reading));
  });

  it("a sweep removes a hidden name that no handle has, and no other", async () => {
    const { n2, client } = await start();
    await client.openFile("d/f");
    await client.change({ remove: at("d/f") });
    const own = kept();
    writeFileSync(disk.at(".holdfast/.holdfast-removed-999"), "");
    await swept(n2);
    assert.deepEqual([kept(), own.length], [own, 1]);
  });

  it("a lost index is written again by a lookup at another node", async () => {
    const { n2, client } = await start();
    const { fileId = null } = await client.stat("d");
    rmSync(disk.at(".holdfast"), { recursive: true });
    await client.refused(STALE_FILE_ID, { locate: { share, fileId } });
    await (await PosixCaller.at(n2, 4)).stat("d");
    assert.equal((await client.locate(fileId)).path, "d");
  });

  it("the directory of snapshots is neither listed, entered nor replaced", async () => {
    mkdirSync(disk.at(".snap/2026-01-02-030405"), { recursive: true });
    const client = await PosixCaller.at((await disk.start({ snapshots: ".snap/*" })).n1, 3);
    await client.change({ makeDirectory: at("d") });
    for (const more of [{}, { namesOnly: true }, { names: [".snap", ".holdfast-snapshots", "d"] }])
      assert.deepEqual(
        (await client.must({ list: { ...at(""), ...more } })).list?.entries?.map(({ name }) => name),
        ["d"],
      );
    for (const request of [
      { stat: at(".snap") },
      { makeDirectory: at(".holdfast-snapshots/@GMT-2026.01.02-03.04.06") },
      { symlink: { ...at(".snap/l"), target: "x" } },
      { setAttributes: { ...at(".snap"), posix: { mode: 0o777 } } },
      { rename: { ...at("d"), targetPath: ".snap/2026-01-02-030405", replace: true } },
    ])
      assert.ok((await client.ask(request)).error, JSON.stringify(request));
  });
});

describe("labels on storage without extended attributes", () => {
  const disk = useDiskShare({});

  it("the permission bits are kept, and another owner is refused before anything changes", async () => {
    const name = disk.at("f");
    writeFileSync(name, "", { mode: 0o600 });
    const stats = () => statSync(name, { bigint: true });
    const labels = { mode: 0o4750, uid: Number(stats().uid) + 1 };
    await assert.rejects(setLabels(null, name, stats(), { labels, needsOwner: true }), {
      code: ErrorCode.NOT_SUPPORTED,
    });
    assert.equal(stats().mode & 0o7777n, 0o600n);
    await setLabels(null, name, stats(), { labels });
    assert.equal(stats().mode & 0o7777n, 0o750n);
  });
});

describe("POSIX sessions, on storage in memory", () => {
  it("a sweep leaves the hidden name of an effect without an outcome, and that of another share", async () => {
    const world = new World();
    world.init();
    world.coordinator.apply({ defineShare: { share: { name: "twin" } } });
    let release: (() => void) | undefined;
    const n1 = await world.start("n1", {
      faults: (operation, path) =>
        operation === "syncDirectory" && path === ".holdfast" && !release
          ? new Promise((resolve) => (release = resolve))
          : undefined,
    });
    const n2 = await world.start("n2", { otherShares: { twin: new MemoryVfs(world.share, "n2") } });
    await (await n1.vfs.create("f")).write(0, Buffer.from("text"));
    const client = await PosixCaller.at(n1, 1);
    const open = await client.openFile("f");
    const removed = client.change({ remove: at("f") });
    await quiet();
    await swept(n2);
    (release ?? assert.fail())();
    await removed;
    await swept(n2);
    assert.equal((await client.locate(open.info?.fileId)).removed, true);
  });

  it("a restored cluster keeps their locks and removed files until their session ends", async () => {
    const world = new World();
    world.init();
    const n1 = await world.start("n1");
    const kept = () => [...(world.share.root.names?.get(".holdfast")?.names?.keys() ?? [])].filter(isRemoved);
    const client = await new PosixClient(1).open(n1);
    const open = await client.openFile("f");
    await client.write(open, 0, "text");
    await client.must(lockOf(open, "owner", 0, 0));
    await client.must({ remove: at("f") });
    await quiet();
    n1.lease.held = false;
    const members = [{ raftId: 1, name: "n1", incarnation: 1 }];
    const beginAnew = {
      clusterId: "test",
      uid: "1".repeat(32),
      level: NEWEST_LEVEL,
      members,
      fromSnapshot: true,
    };
    assert.equal(world.coordinator.apply({ beginAnew }).error ?? null, null);
    // This world has no leader to tell the restored cluster the date.
    world.coordinator.apply({ advanceTime: { wallMs: Date.UTC(2027, 0, 1) } });
    const n2 = await world.start("n2");
    await swept(n2);
    await client.moveTo(n2);
    assert.equal(await client.read(open), "text");
    await client.refused(ErrorCode.LOCK_NOT_GRANTED, lockOf(open, "other", 5, 1));
    assert.equal(kept().length, 1);
    await client.must({ closeSession: {} });
    await quiet();
    // A delete that was under way when its session ended is tried again.
    endUnfinished(n2.node.core);
    await quiet();
    assert.deepEqual(kept(), []);
  });

  it("directories are served where the index cannot be written", async () => {
    const world = new World();
    world.init();
    const node = await world.start("n1", {
      faults(operation, path) {
        if (operation === "create" && path.startsWith(".holdfast/directories/"))
          throw new HoldfastError(ErrorCode.DISK_FULL, "full");
      },
    });
    const client = await PosixCaller.at(node, 1);
    await client.change({ makeDirectory: at("d") });
    assert.equal((await client.must({ list: at("") })).list?.entries?.length, 1);
    await client.refused(STALE_FILE_ID, { locate: { share, fileId: (await client.stat("d")).fileId ?? "" } });
    await client.change({ rename: { ...at("d"), targetPath: "e" } });
    await client.change({ remove: { ...at("e"), directory: true } });
  });

  for (const [name, request] of Object.entries({
    symlink: { symlink: { ...at("d/l"), target: "old" } },
    link: { link: { ...at("d/old"), targetPath: "second" } },
    chmod: { setAttributes: { ...at("d/old"), posix: { mode: 0o400 } } },
    truncation: { setAttributes: { ...at("d/old"), size: 1 } },
    removal: { remove: at("d/first") },
  }))
    it(`a ${name} recalls the delegation of its directory, and is reported`, async () => {
      const { n1, n2, alice, delegations, pass } = await delegatedWorld();
      await alice.openFile("d/old", plain());
      assert.equal(delegations().length, 1);
      const changed: unknown[] = [];
      n1.node.onChange((change) => changed.push(change?.path));
      await (await PosixCaller.at(n2, 3)).must(request);
      await pass(1000);
      assert.deepEqual(delegations(), []);
      const { symlink, link, setAttributes, remove } = request as v1.IFileRequest;
      assert.ok(changed.includes(link?.targetPath ?? (symlink ?? setAttributes ?? remove)?.path));
    });
});

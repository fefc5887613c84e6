import assert from "node:assert/strict";
import {
  existsSync,
  lstatSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { endUnfinished } from "../../src/filenode/effects/runs.js";
import { access } from "../../src/wire/access.js";
import { ErrorCode } from "../../src/wire/errors.js";
import { toBigInt, v1 } from "../../src/wire/index.js";
import { limits } from "../../src/wire/limits.js";
import { useDiskShare } from "./disk-share.js";
import { PosixCaller } from "./posix-caller.js";
import { quiet } from "./world.js";

const share = "demo";
const { STALE_FILE_ID, OBJECT_NAME_NOT_FOUND, SHARING_VIOLATION } = ErrorCode;

for (const features of [{}, { streams: true, followSymlinks: true }])
  describe(`names and attributes of POSIX sessions, on a share with ${JSON.stringify(features)}`, () => {
    const disk = useDiskShare(features);
    const hidden = () =>
      existsSync(disk.at(".holdfast"))
        ? readdirSync(disk.at(".holdfast")).filter((name) => name !== "directories")
        : [];
    async function start() {
      const started = await disk.start();
      mkdirSync(disk.at("a/b"), { recursive: true });
      writeFileSync(disk.at("a/b/f"), "old");
      writeFileSync(disk.at("a/b/g"), "new");
      return {
        ...started,
        one: await PosixCaller.at(started.n1, 3),
        two: await PosixCaller.at(started.n2, 4),
      };
    }

    it("takes the share's name in any case", async () => {
      const { one } = await start();
      const [share, { fileId = null }] = ["DEMO", await one.stat("a/b/f")];
      await one.change({ symlink: { share, path: "s", target: "a" } });
      await one.change({ link: { share, path: "a/b/g", targetPath: "h" } });
      await one.change({ setAttributes: { share, path: "h", size: 1 } });
      assert.equal(readFileSync(disk.at("s/b/g"), "utf8"), "n");
      await one.openFile("a/b/f");
      assert.equal((await one.must({ locate: { share, fileId } })).locate?.path, "a/b/f");
      await one.must({ testLock: { share, fileId, lock: { owner: Buffer.from("o"), length: 1 } } });
    });

    it("shows what stat(2) shows, and links as entries of their own", async () => {
      const { one, alice } = await start();
      symlinkSync("a", disk.at("link"));
      const { ino, ctimeNs, uid } = lstatSync(disk.at("a/b/f"), { bigint: true });
      const { posix } = await one.stat("a/b/f");
      assert.deepEqual(
        [toBigInt(posix?.inode), toBigInt(posix?.changedNs), posix?.uid],
        [ino, ctimeNs, Number(uid)],
      );
      const { stat } = await one.must({ stat: { share, path: "link", linkTarget: true } });
      assert.deepEqual([stat?.info?.posix?.symlink, stat?.linkTarget], [true, "a"]);
      await one.refused(ErrorCode.ACCESS_DENIED, { stat: { share, path: "link/b" } });
      await one.refused(ErrorCode.NOT_A_DIRECTORY, { list: { share, path: "link" } });
      await one.refused(ErrorCode.INVALID_PARAMETER, one.openRequest("link"));
      await one.refused(OBJECT_NAME_NOT_FOUND, { stat: { share, path: "A", ignoreCase: true } });
      for (const path of [".holdfast", "a/b/f/.holdfast-streams/s"])
        await one.refused(ErrorCode.OBJECT_NAME_INVALID, { stat: { share, path } });
      assert.equal((await alice.must({ stat: { share, path: "a" } })).stat?.info?.posix ?? null, null);
    });

    it("lists names alone, or the entries that it is asked for", async () => {
      const { one } = await start();
      const many = Array.from({ length: 20 }, (_, i) => `l${i}`);
      for (const name of many) symlinkSync("gone", disk.at(name));
      const list = async (more: v1.IListRequest) =>
        (await one.must({ list: { share, path: "", ...more } })).list?.entries ?? [];
      assert.deepEqual(await list({ namesOnly: true, limit: 2 }), [{ name: "a" }, { name: "l0" }]);
      assert.equal((await list({})).filter(({ posix }) => posix?.symlink).length, many.length);
      const chosen = await list({ names: ["l1", "missing", "..", "a/b", ".holdfast", "a"] });
      assert.deepEqual(
        chosen.map(({ name }) => name),
        ["l1", "a"],
      );
      assert.equal((await list({ names: Array(limits.pageMax).fill("l1") })).length, limits.pageMax);
      await one.refused(ErrorCode.LIMIT_EXCEEDED, {
        list: { share, names: Array(limits.pageMax + 1).fill("a") },
      });
    });

    it("rejects a path that does not lead to the expected file, and leaves the request id free", async () => {
      const { one, bob } = await start();
      const directoryId = (await one.stat("a/b")).fileId ?? "";
      await one.refused(OBJECT_NAME_NOT_FOUND, {
        stat: { share, path: "a/b/none" },
        expected: { directoryId },
      });
      await one.refused(STALE_FILE_ID, {
        stat: { share, path: "a/b/none" },
        expected: { fileId: directoryId },
      });
      await bob.must({ rename: { share, path: "a", targetPath: "z" } });
      const request = one.requestId();
      const remove = (path: string) => ({ remove: { share, path }, expected: { directoryId } });
      await one.refused(STALE_FILE_ID, remove("a/b/f"), { request });
      mkdirSync(disk.at("a/b"), { recursive: true });
      await one.refused(STALE_FILE_ID, remove("a/b/f"), { request });
      await one.refused(STALE_FILE_ID, {
        rename: { share, path: "z/b/f", targetPath: "a/b/f" },
        expected: { directoryId, targetDirectoryId: directoryId },
      });
      await one.must(remove("z/b/f"), { request });
      assert.deepEqual(readdirSync(disk.at("z/b")), ["g"]);
    });

    it("locates directories at every node after renames by any protocol, and forgets removed ones", async () => {
      const { one, two, bob } = await start();
      const fileId = (await one.must({ list: { share, path: "a" } })).list?.entries?.[0]?.fileId ?? "";
      assert.equal((await two.locate((await one.stat("")).fileId)).path, "");
      assert.equal((await two.locate(fileId)).path, "a/b");
      mkdirSync(disk.at("x/y"), { recursive: true });
      await bob.must({ rename: { share, path: "a", targetPath: "x/y/c" } });
      await bob.must({ rename: { share, path: "x", targetPath: "w" } });
      assert.equal((await two.locate(fileId)).path, "w/y/c/b");
      for (const id of [(await one.stat("w/y/c/b/f")).fileId ?? "", "../x", ""])
        await two.refused(STALE_FILE_ID, { locate: { share, fileId: id } });
      for (const path of ["w/y/c/b/f", "w/y/c/b/g"]) await one.must({ remove: { share, path } });
      await bob.must({ remove: { share, path: "w/y/c/b", directory: true } });
      await two.refused(STALE_FILE_ID, { locate: { share, fileId } });
      assert.equal(readdirSync(disk.at(".holdfast/directories")).length, 3);
    });

    it("stores a creation time as other sessions do, and keeps the file's id", async () => {
      const { one, bob } = await start();
      const createdOf = async (path: string) =>
        (await bob.must({ stat: { share, path } })).stat?.info?.createdMs;
      await one.openFile("made", { posix: { mode: 0o444, created: { ms: 1000 } } });
      const { done } = await one.change({
        makeDirectory: { share, path: "d", posix: { created: { ms: 2000 } } },
      });
      assert.deepEqual([await createdOf("made"), await createdOf("d")], [1000, 2000]);
      await one.change({ setAttributes: { share, path: "d", posix: { created: { ms: 3000 } } } });
      await one.change({
        setAttributes: { share, path: "a/b/f", size: 1, posix: { created: { ms: 4000 } } },
      });
      assert.deepEqual([await createdOf("d"), await createdOf("a/b/f")], [3000, 4000]);
      assert.equal((await one.stat("d")).fileId, done?.created?.fileId);
      const makeDirectory = { share, path: "e", posix: { created: { ticks: 10_000 } } };
      await one.refused(ErrorCode.INVALID_PARAMETER, { makeDirectory });
    });

    it("keeps mode and owner as labels, and never takes its own access away", async () => {
      const { one, bob } = await start();
      const open = await one.openFile("made", {
        posix: { mode: 0o4400, uid: 1234, gid: 77 },
        unrecorded: true,
      });
      const labels = ({ posix }: v1.IFileInfo) => [posix?.mode, posix?.uid, posix?.gid];
      assert.deepEqual(labels(open.info ?? {}), [0o400, 1234, 77]);
      assert.equal(lstatSync(disk.at("made")).mode & 0o7777, 0o600);
      await one.write(open, 0, "content");
      await bob.refused(ErrorCode.ACCESS_DENIED, bob.openRequest("made"));
      await one.refused(ErrorCode.ACCESS_DENIED, { setAttributes: { share, path: "made", size: 1 } });
      const { stat } = await one.must({ stat: { share, path: "made", maximalAccess: true } });
      assert.equal((stat?.maximalAccess ?? 0) & (access.readData | access.writeData), access.readData);
      const cut = await one.change({
        setAttributes: { handle: open.handle ?? null, size: 3, modified: { ms: 5000 } },
      });
      assert.deepEqual([cut.stat?.info?.size, cut.stat?.info?.modifiedMs], [3, 5000]);
      await one.change({ setAttributes: { share, path: "made", posix: { mode: 0o640, gid: 0 } } });
      assert.deepEqual(labels(await one.stat("made")), [0o640, 1234, 0]);
      await bob.openFile("made");
      await one.change({ makeDirectory: { share, path: "d", posix: { mode: 0o1555, uid: 5, gid: 6 } } });
      assert.deepEqual(labels(await one.stat("d")), [0o1555, 5, 6]);
      assert.equal(lstatSync(disk.at("d")).mode & 0o7777, 0o755);
      await one.change({ setAttributes: { share, path: "", posix: { mode: 0o750 } } });
      assert.equal((await one.stat("")).posix?.mode, 0o750);
      await bob.refused(ErrorCode.NOT_SUPPORTED, { setAttributes: { share, path: "d" } });
    });

    it("truncates by path under the share modes and locks of others", async () => {
      const { one, bob } = await start();
      const cut = { setAttributes: { share, path: "a/b/f", size: 1 } };
      const denying = await bob.openFile("a/b/f", { shareMode: { read: true } });
      await one.refused(SHARING_VIOLATION, cut);
      await bob.must({ close: { handle: denying.handle ?? null } });
      const { handle = null } = await bob.openFile("a/b/f", { createGuid: new Uint8Array(16).fill(1) });
      await bob.must({ lock: { handle, elements: [{ offset: 2, length: 1, exclusive: true }] } });
      await one.refused(ErrorCode.FILE_LOCK_CONFLICT, cut);
      await bob.must({ lock: { handle, elements: [{ offset: 2, length: 1, unlock: true }] } });
      await one.change(cut);
      assert.equal(readFileSync(disk.at("a/b/f"), "utf8"), "o");
    });

    it("makes, links, renames and removes symbolic links, and leaves their targets alone", async () => {
      const { one } = await start();
      const before = lstatSync(disk.at("a/b/f")).mtimeMs;
      await one.change({ makeDirectory: { share, path: "d" } });
      await one.change({ symlink: { share, path: "d/s", target: "../a/b/f" } });
      await one.refused(ErrorCode.OBJECT_NAME_COLLISION, { symlink: { share, path: "d/s", target: "x" } });
      await one.change({ setAttributes: { share, path: "d/s", posix: { uid: 9 }, modified: { ms: 7000 } } });
      assert.deepEqual(
        [lstatSync(disk.at("d/s")).mtimeMs, lstatSync(disk.at("a/b/f")).mtimeMs],
        [7000, before],
      );
      await one.refused(ErrorCode.DIRECTORY_NOT_EMPTY, { remove: { share, path: "d", directory: true } });
      await one.change({ link: { share, path: "d/s", targetPath: "t" } });
      await one.change({ rename: { share, path: "d/s", targetPath: "u", replace: true } });
      assert.equal((await one.stat("u")).linkCount, 2);
      await one.change({ rename: { share, path: "t", targetPath: "u", replace: true } });
      for (const path of ["t", "u"]) await one.change({ remove: { share, path } });
      assert.equal(readFileSync(disk.at("a/b/f"), "utf8"), "old");
      const longest = "x".repeat(limits.pathBytesMax - 1);
      await one.change({ symlink: { share, path: "long", target: longest } });
      await one.refused(ErrorCode.OBJECT_NAME_INVALID, {
        symlink: { share, path: "longer", target: `${longest}x` },
      });
    });

    for (const [how, request] of Object.entries({
      removed: { remove: { share, path: "a/b/f" } },
      replaced: { rename: { share, path: "a/b/g", targetPath: "a/b/f", replace: true } },
    }))
      it(`keeps a file that is ${how} for its handles, through a failover, until the last is gone`, async () => {
        const { world, n1, n2, one, two } = await start();
        const [first, second] = [await one.openFile("a/b/f"), await two.openFile("a/b/f")];
        await two.change({ setAttributes: { share, path: "a/b/f", posix: { mode: 0o444 } } });
        await two.change(request);
        assert.deepEqual(readdirSync(disk.at("a/b")), [how === "removed" ? "g" : "f"]);
        world.kill(n1);
        await quiet();
        assert.equal((await one.resume(n2)).error ?? null, null);
        assert.equal(await one.read(first), "old");
        const located = await one.locate(first.info?.fileId);
        assert.deepEqual([located.removed, located.handle?.persistent], [true, first.handle?.persistent]);
        const { stat } = await one.must({ stat: { handle: first.handle ?? null } });
        assert.deepEqual([stat?.info?.linkCount, stat?.info?.path], [0, ""]);
        await two.change({ close: { handle: second.handle ?? null } });
        assert.equal(hidden().length, 1);
        if (how === "removed") await one.change({ close: { handle: first.handle ?? null } });
        else await one.must({ closeSession: {} });
        // A delete that was under way when its session ended is tried again.
        while ([...world.coordinator.state.effects()].length > 0) {
          endUnfinished(n2.node.core);
          await quiet();
        }
        assert.deepEqual(hidden(), []);
      });

    it("counts no hidden name as a link", async () => {
      const { one, two } = await start();
      await one.openFile("a/b/f");
      for (const targetPath of ["h", "i"]) await two.change({ link: { share, path: "a/b/f", targetPath } });
      for (const path of ["a/b/f", "i"]) await two.change({ remove: { share, path } });
      assert.equal((await two.stat("h")).linkCount, 1);
    });

    it("renames a directory above POSIX handles, and onto an empty one", async () => {
      const { one, two } = await start();
      const open = await one.openFile("a/b/f", { desiredAccess: access.readData | access.writeData });
      mkdirSync(disk.at("full/empty"), { recursive: true });
      const onto = (targetPath: string, path = "a") => ({
        rename: { share, path, targetPath, replace: true },
      });
      await two.refused(ErrorCode.DIRECTORY_NOT_EMPTY, onto("full"));
      await two.refused(ErrorCode.FILE_IS_A_DIRECTORY, onto("full/empty", "a/b/g"));
      await two.refused(ErrorCode.NOT_A_DIRECTORY, onto("a/b/g", "full"));
      await two.change(onto("full/empty"));
      assert.equal(await one.read(open), "old");
      assert.equal((await two.locate(open.info?.fileId)).path, "full/empty/b/f");
    });

    it("yields to a handle of another protocol that deletes on close", async () => {
      const { one, bob } = await start();
      const { handle = null } = await bob.openFile("a/b/f", { deleteOnClose: true });
      await one.refused(SHARING_VIOLATION, {
        rename: { share, path: "a/b/g", targetPath: "a/b/f", replace: true },
      });
      await one.refused(SHARING_VIOLATION, { rename: { share, path: "a", targetPath: "z" } });
      await one.change({ remove: { share, path: "a/b/f" } });
      assert.deepEqual(readdirSync(disk.at("a/b")), ["f", "g"]);
      await bob.must({ close: { handle } });
      assert.deepEqual(readdirSync(disk.at("a/b")), ["g"]);
    });
  });

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import {
  linkSync,
  lstatSync,
  mkdirSync,
  readdirSync,
  readlinkSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { closing } from "../../src/runtime/closing.js";
import { realRandom } from "../../src/runtime/index.js";
import { openShare } from "../../src/vfs/open-share.js";
import { OWNERS, writeInodeRecord } from "../../src/vfs/inode-records.js";
import { migrateOwners } from "../../src/vfs/owner-migration.js";
import { withOwnerRecordAt } from "../../src/vfs/owner-records.js";
import { PosixVfs } from "../../src/vfs/posix-vfs.js";
import { access } from "../../src/wire/access.js";
import { ErrorCode } from "../../src/wire/errors.js";
import { v1 } from "../../src/wire/index.js";
import { SNAPSHOTS, STREAMS } from "../../src/wire/paths.js";
import { useDiskShare } from "./disk-share.js";
import { PosixCaller } from "./posix-caller.js";

const at = (path: string) => ({ share: "demo", path });
const posix = { uid: 2001, gid: 300, mode: 0o460 };
const MAKE = {
  symlink: (path: string) => ({ symlink: { ...at(path), target: "f", posix } }),
  fifo: (path: string) => ({ mknod: { ...at(path), posix } }),
  socket: (path: string) => ({ mknod: { ...at(path), socket: true, posix } }),
};
const TYPES = ["symlink", "fifo", "socket"] as const;

function shown({ posix: info }: v1.IFileInfo): string {
  return `${TYPES.filter((type) => info?.[type]).join()} ${info?.uid}:${info?.gid} ${info?.mode?.toString(8)}`;
}

describe("symbolic links, FIFOs and sockets on a real directory", () => {
  const disk = useDiskShare({ followSymlinks: true, streams: true });
  const records = () =>
    readdirSync(disk.at(), { recursive: true, encoding: "utf8" }).filter((path) =>
      /\.holdfast(-owner|\/owners\/)/.test(path),
    );
  const stored = () =>
    readdirSync(disk.at())
      .filter((name) => name !== ".holdfast")
      .sort();

  async function start() {
    writeFileSync(disk.at("f"), "text");
    const { n1, n2, alice } = await disk.start();
    return { alice, one: await PosixCaller.at(n1, 3), two: await PosixCaller.at(n2, 4) };
  }

  /** Makes a FIFO as a cluster below version 12 did. */
  async function makeWithInodeRecord(path: string): Promise<void> {
    await closing(await PosixVfs.open(disk.at()), async (vfs) => {
      await vfs.mknod(path, "fifo");
      await writeInodeRecord(vfs, lstatSync(disk.at(path), { bigint: true }), posix);
    });
  }

  for (const type of TYPES) {
    const modeOr777 = (mode: string) => (type === "symlink" ? "777" : mode);

    it(`a ${type} has its owner at each node and under each name, until the last name goes`, async () => {
      const { one, two } = await start();
      const before = await one.stat("f");
      await one.change(MAKE[type]("a"));
      await two.refused(ErrorCode.OBJECT_NAME_COLLISION, MAKE[type]("a"));
      assert.equal(shown(await two.stat("a")), `${type} 2001:300 ${modeOr777("460")}`);
      await one.change({ makeDirectory: at("d") });
      await two.change({ link: { ...at("a"), targetPath: "b" } });
      await one.change({ rename: { ...at("a"), targetPath: "d/c" } });
      const { ctimeNs } = lstatSync(disk.at("b"), { bigint: true });
      // The kernel's clock for files is coarse.
      do await two.change({ setAttributes: { ...at("b"), posix: { gid: 301, mode: 0o4604 } } });
      while (lstatSync(disk.at("b"), { bigint: true }).ctimeNs === ctimeNs);
      await one.change({ remove: at("b") });
      assert.equal(shown(await one.stat("d/c")), `${type} 2001:301 ${modeOr777("604")}`);
      await two.refused(ErrorCode.DIRECTORY_NOT_EMPTY, { remove: { ...at("d"), directory: true } });
      await two.change({ remove: at("d/c") });
      assert.deepEqual([records(), shown(await one.stat("f"))], [[], shown(before)]);
    });

    it(`a ${type} that is replaced leaves nothing behind`, async () => {
      const { one } = await start();
      await one.change(MAKE[type]("a"));
      await one.change({ rename: { ...at("f"), targetPath: "a", replace: true } });
      assert.deepEqual([records(), stored(), (await one.stat("a")).size], [[], ["a"], 4]);
    });

    it(`a ${type} is neither opened nor truncated`, async () => {
      const { one } = await start();
      await one.change(MAKE[type]("a"));
      const open = { ...at("a"), desiredAccess: access.readData, disposition: v1.Disposition.OPEN_IF };
      await one.refused(ErrorCode.INVALID_PARAMETER, { open });
      await one.refused(ErrorCode.INVALID_PARAMETER, { setAttributes: { ...at("a"), size: 0 } });
    });
  }

  it("lists them with their owners, in short and long listings", async () => {
    const { one, two } = await start();
    rmSync(disk.at("f"));
    for (let i = 0; i < 6; i++) {
      for (const type of TYPES) await one.change(MAKE[type](`${i}${type}`));
      const entries = (await two.must({ list: at("") })).list?.entries ?? [];
      assert.deepEqual(entries.slice(3 * i).map(shown), [
        "fifo 2001:300 460",
        "socket 2001:300 460",
        "symlink 2001:300 777",
      ]);
    }
  });

  it("serves those that another program has made", async () => {
    const { one } = await start();
    execFileSync("mkfifo", ["-m", "640", disk.at("p")]);
    symlinkSync("f", disk.at("l"));
    const { uid, gid } = lstatSync(disk.at("p"));
    assert.equal(shown(await one.stat("p")), `fifo ${uid}:${gid} 640`);
    const { fileId } = await one.stat("l");
    await one.change({ setAttributes: { ...at("l"), posix: { uid: 7 } } });
    const link = await one.stat("l");
    assert.deepEqual([link.fileId, shown(link)], [fileId, `symlink 7:${gid} 777`]);
    for (const path of ["p", "l"]) await one.change({ remove: at(path) });
    assert.deepEqual(stored(), ["f"]);
  });

  it("ignores an inode record that is damaged, or that of another file", async () => {
    const { one } = await start();
    await makeWithInodeRecord("p");
    const record = disk.at(OWNERS, ...readdirSync(disk.at(OWNERS)));
    const { uid, gid } = lstatSync(disk.at("p"));
    for (const text of [`1${readlinkSync(record)}`, `${readlinkSync(record)}x`]) {
      rmSync(record);
      symlinkSync(text, record);
      assert.equal(shown(await one.stat("p")), `fifo ${uid}:${gid} 600`);
    }
  });

  it("migrates inode records, after which a copy has the owners, and hard links still share theirs", async () => {
    const { one } = await start();
    mkdirSync(disk.at("d"));
    for (const path of ["d/a", "moved"]) await makeWithInodeRecord(path);
    linkSync(disk.at("d/a"), disk.at("d/b"));
    await one.change({ rename: { ...at("moved"), targetPath: "d/c" } });
    await closing(await PosixVfs.open(disk.at()), async (vfs) => {
      assert.equal(await migrateOwners(vfs, () => true), 0);
      assert.equal(await migrateOwners(vfs, () => false), 2);
    });
    execFileSync("cp", ["-a", disk.at("d"), disk.at("copy")]);
    await one.change({ setAttributes: { ...at("copy/a"), posix: { uid: 7 } } });
    for (const [path, uid] of Object.entries({ "copy/b": 7, "copy/c": 2001, "d/b": 2001 }))
      assert.equal(shown(await one.stat(path)), `fifo ${uid}:300 460`);
  });

  it("keeps the owners apart when one replaces another, or fails to, under the longest name", async () => {
    const { one } = await start();
    const long = "n".repeat(255);
    await one.change(MAKE.fifo(long));
    await one.change({ symlink: { ...at("new"), target: "f", posix: { uid: 7, gid: 8 } } });
    await closing(await PosixVfs.open(disk.at()), (vfs) =>
      assert.rejects(
        withOwnerRecordAt(vfs, "new", long, () => Promise.reject(new Error("full"))),
        /full/,
      ),
    );
    assert.equal(shown(await one.stat(long)), "fifo 2001:300 460");
    await one.change({ rename: { ...at("new"), targetPath: long, replace: true } });
    assert.deepEqual([shown(await one.stat(long)), records().length], ["symlink 7:8 777", 1]);
  });

  it("never shows a link with the owner of the one that is about to replace it", async () => {
    const { one } = await start();
    await one.change(MAKE.symlink("old"));
    await one.change({ symlink: { ...at("new"), target: "other", posix: { uid: 7, gid: 8 } } });
    await closing(await PosixVfs.open(disk.at()), (vfs) =>
      withOwnerRecordAt(vfs, "new", "old", async () =>
        assert.notEqual((await one.stat("old")).posix?.uid, 7),
      ),
    );
  });

  it("removes and replaces a directory that holds only the record of a file that is gone", async () => {
    const { one } = await start();
    for (const path of ["a", "b"]) {
      await one.change({ makeDirectory: at(path) });
      await one.change(MAKE.fifo(`${path}/p`));
      rmSync(disk.at(path, "p"));
    }
    await one.change({ rename: { ...at("a"), targetPath: "b", replace: true } });
    await one.change({ remove: { ...at("b"), directory: true } });
    assert.deepEqual(stored(), ["f"]);
  });

  it("shows other sessions only the link, as its target", async () => {
    const { one, alice } = await start();
    for (const type of TYPES) await one.change(MAKE[type](type));
    const entries = (await alice.must({ list: at("") })).list?.entries ?? [];
    assert.deepEqual(
      entries.map(({ name, size }) => `${name} ${size}`),
      ["f 4", "symlink 4"],
    );
    const open = { ...at("fifo"), desiredAccess: access.writeData, disposition: v1.Disposition.OVERWRITE_IF };
    await alice.refused(ErrorCode.ACCESS_DENIED, { open });
    await alice.must({ remove: at("symlink") });
    assert.equal(records().length, 2);
  });

  it("gives a stream, and a file in a snapshot, the owner of the file", async () => {
    const token = "@GMT-2024.01.02-03.04.05";
    mkdirSync(disk.at("live"));
    mkdirSync(disk.at("old"));
    const share = {
      path: disk.at("live"),
      streams: true,
      snapshots: disk.at("old", "*"),
    };
    const vfs = await openShare(share, realRandom);
    try {
      for (const path of ["f", `f/${STREAMS}/s`]) await (await vfs.create(path)).close();
      await vfs.setAttributes("f", { labels: posix });
      execFileSync("cp", ["-a", share.path, disk.at("old", token)]);
      const stats = [
        await vfs.stat(`f/${STREAMS}/s`, { posix: true }),
        await vfs.stat(`${SNAPSHOTS}/${token}/f`, { posix: true }),
        ...(await vfs.statAll(`${SNAPSHOTS}/${token}`, ["f"], { posix: true })),
      ];
      for (const stat of stats) assert.deepEqual([stat?.posix?.uid, stat?.posix?.mode], [2001, 0o460]);
    } finally {
      await vfs.close();
    }
  });
});

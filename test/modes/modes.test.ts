import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { chmodSync, mkdirSync } from "node:fs";
import { grantedBy } from "../../src/acl/access-check.js";
import { decodeDescriptor } from "../../src/acl/descriptor.js";
import { localIdentity } from "../../src/auth/identity.js";
import { sidsOf } from "../../src/modes/access-mask.js";
import type { Credentials } from "../../src/modes/rules.js";
import { access } from "../../src/wire/access.js";
import { Attribute } from "../../src/wire/attributes.js";
import { ErrorCode } from "../../src/wire/errors.js";
import { v1 } from "../../src/wire/index.js";
import { SNAPSHOTS, streamsDirectory } from "../../src/wire/paths.js";
import { useDiskShare } from "../filenode/disk-share.js";
import { PosixCaller } from "../filenode/posix-caller.js";
import { TestClient } from "../filenode/world.js";

const { ACCESS_DENIED } = ErrorCode;
const at = (path: string) => ({ share: "demo", path });
const IDS = {
  root: { uid: 0, gid: 0, gids: [] },
  anna: { uid: 2001, gid: 2001, gids: [3000] },
  ben: { uid: 2002, gid: 2002, gids: [3000] },
};
const content = Buffer.from("text");
const put = (path: string, more: v1.IPutRequest = {}) => ({
  put: { ...at(path), content, size: content.length, ...more },
});
const opening = (path: string, desiredAccess: number, more: v1.IOpenRequest = {}) => ({
  open: {
    ...at(path),
    desiredAccess,
    disposition: v1.Disposition.OPEN,
    shareMode: { read: true, write: true, delete: true },
    ...more,
  },
});

describe("modes for the sessions of SMB, WebDAV and gRPC", () => {
  const disk = useDiskShare({ streams: true, followSymlinks: true, snapshots: ".snapshots" });

  /** The two users are at different nodes. */
  async function start() {
    mkdirSync(disk.at(".snapshots"));
    const { n1, n2, alice: nobody } = await disk.start();
    const identify = (name: string) => ({
      ...localIdentity("", name),
      posix: (IDS as Record<string, Credentials>)[name],
    });
    for (const { node } of [n1, n2]) Object.assign(node.core.options, { aclMode: () => "modes", identify });
    const root = await PosixCaller.at(n1, 3, "root");
    const chmod = (path: string, mode: number, more: v1.IPosixAttributes = {}) =>
      root.must({ setAttributes: { ...at(path), posix: { mode, ...more } } });
    const labels = async (path: string) => {
      const { posix } = await root.stat(path);
      return `${posix?.mode?.toString(8)} ${posix?.uid}:${posix?.gid}`;
    };
    await chmod("", 0o1777, { uid: 0 });
    const [anna, ben] = [await TestClient.make(4, "anna").open(n1), await TestClient.make(5, "ben").open(n2)];
    return { root, anna, ben, nobody, chmod, labels };
  }

  it("each way to make a file gives it the user's ids, and new content keeps them", async () => {
    const { anna, ben, nobody, chmod, labels } = await start();
    const staged = new Uint8Array(16).fill(1);
    await anna.must({ makeDirectory: at("team") });
    assert.equal(await labels("team"), "755 2001:2001");
    await chmod("team", 0o2770, { gid: 3000 });
    await anna.openFile("opened");
    await anna.openFile("read-only", { fileAttributes: Attribute.READ_ONLY });
    await anna.must(put("private", { mode: 0o600 }));
    const { open } = await anna.must(opening("private", access.readData));
    await anna.must({ stage: { ...at("copy"), staged, copy: open?.handle ?? null } });
    await anna.must(put("copy", { staged, content: null }));
    await nobody.must(put("stray"));
    await anna.must(put("team/plan"));
    await ben.must(put("team/plan"));
    await ben.openFile("team/plan", {
      disposition: v1.Disposition.SUPERSEDE,
      fileAttributes: Attribute.READ_ONLY,
    });
    await ben.must({ stage: { ...at("team/d"), staged, files: [{ name: "f", content, mode: 0o640 }] } });
    await ben.must({ makeDirectory: { ...at("team/d"), staged } });
    for (const [path, expected] of Object.entries({
      opened: "644 2001:2001",
      "read-only": "444 2001:2001",
      private: "600 2001:2001",
      copy: "600 2001:2001",
      stray: "644 65534:65534",
      "team/plan": "664 2001:3000",
      "team/d": "2775 2002:3000",
      "team/d/f": "640 2002:3000",
    }))
      assert.equal(await labels(path), expected, path);
  });

  it("a closed directory hides all below it: by any case, link, stream or snapshot, and whether it exists or not", async () => {
    const { root, anna, ben, chmod } = await start();
    for (const path of ["home", "home/a", "home/a/b"]) await anna.must({ makeDirectory: at(path) });
    await anna.must(put("home/a/b/f"));
    const stream = `${streamsDirectory("home/a/b/f")}/s`;
    await anna.openFile(stream);
    await root.must({ symlink: { ...at("link"), target: "home/a/b" } });
    await chmod("home", 0o744);
    const token = "@GMT-2026.01.02-03.04.05";
    mkdirSync(disk.at(".snapshots", token));
    execFileSync("cp", ["-a", disk.at("home"), disk.at(".snapshots", token)]);
    for (const path of ["home/a/b/f", "HOME/A/b/F", "link/f", stream, `${SNAPSHOTS}/${token}/home/a/b/f`]) {
      const request = opening(path, access.readData, { ignoreCase: true });
      await anna.must(request);
      await ben.refused(ACCESS_DENIED, request);
    }
    for (const path of ["home/none", "Home/none/deeper/f", "home/a/b/f/g", "link/none/f"])
      await ben.refused(ACCESS_DENIED, { stat: { ...at(path), ignoreCase: true } });
    await anna.refused(ErrorCode.OBJECT_PATH_NOT_FOUND, { stat: at("home/none/deeper/f") });
    await ben.refused(ACCESS_DENIED, { list: at("home") });
    await ben.refused(ACCESS_DENIED, { fetch: at("home/a/b/f") });
    const namesFor = async (user: TestClient) =>
      (await user.must({ list: at("") })).list?.entries?.map(({ name }) => name);
    assert.deepEqual([await namesFor(anna), await namesFor(ben)], [["home", "link"], ["home"]]);
  });

  it("the execute bit gives no way to read, and a directory's write bit none to change a file's streams", async () => {
    const { anna, ben, chmod } = await start();
    await anna.must(put("f"));
    const stream = `${streamsDirectory("f")}/s`;
    await anna.openFile(stream);
    await chmod("f", 0o711);
    await chmod("", 0o777);
    await ben.refused(ACCESS_DENIED, opening("f", access.execute));
    await ben.refused(ACCESS_DENIED, { remove: at(stream) });
    const handle = (await ben.must(opening("f", access.maximumAllowed))).open?.handle ?? null;
    await ben.refused(ACCESS_DENIED, { read: { handle, length: 4 } });
    await ben.refused(ACCESS_DENIED, { link: { handle, targetPath: "g" } });
  });

  it("a writer cannot set the mode or the times of another's file, nor remove it from a sticky directory", async () => {
    const { root, anna, ben, chmod, labels } = await start();
    await ben.must({ makeDirectory: at("top") });
    await root.must({ makeDirectory: { ...at("top/tmp"), posix: { mode: 0o1777 } } });
    const path = "top/tmp/f";
    await anna.must(put(path));
    await chmod(path, 0o666);
    await ben.refused(ACCESS_DENIED, { remove: at(path) });
    await ben.refused(ACCESS_DENIED, { remove: { ...at("top"), tree: true } });
    await ben.must(put(path, { modifiedMs: 5_000, mode: 0o600 }));
    const handle = (await ben.must(opening(path, access.genericWrite))).open?.handle ?? null;
    await ben.refused(ACCESS_DENIED, { setInfo: { handle, attributes: Attribute.READ_ONLY } });
    await ben.must({ setInfo: { handle, basic: { modified: { ms: 5_000 }, attributes: Attribute.HIDDEN } } });
    assert.equal(await labels(path), "666 2001:2001");
    assert.notEqual((await root.stat(path)).modifiedMs, 5_000);
    const own = (await anna.must(opening(path, access.writeAttributes))).open?.handle ?? null;
    await anna.must({ setInfo: { handle: own, modifiedMs: 5_000 } });
    assert.equal((await root.stat(path)).modifiedMs, 5_000);
  });

  it("a directory stays sticky and setgid while its mode on the storage is behind, and when it is marked read-only", async () => {
    const { anna, chmod, labels } = await start();
    await anna.must({ makeDirectory: at("d") });
    await chmod("d", 0o3770);
    const handle = (await anna.must(opening("d", access.writeAttributes))).open?.handle ?? null;
    await anna.must({ setInfo: { handle, attributes: Attribute.READ_ONLY } });
    assert.equal(await labels("d"), "3770 2001:2001");
    chmodSync(disk.at("d"), 0o777);
    assert.equal(await labels("d"), "3777 2001:2001");
  });

  it("a file's security descriptor shows its mode, and sets it once for each request", async () => {
    const { anna, chmod, labels } = await start();
    await anna.must(put("f"));
    await chmod("f", 0o604, { gid: 3000 });
    const descriptor =
      (await anna.must({ stat: { ...at("f"), descriptor: true } })).stat?.descriptor ?? content;
    const data = (who: Credentials) =>
      grantedBy(decodeDescriptor(descriptor), new Set(sidsOf(who))) & (access.readData | access.writeData);
    assert.deepEqual([IDS.anna, IDS.ben, { uid: 9, gid: 9, gids: [] }].map(data), [3, 0, 1]);
    const handle = (await anna.must(opening("f", access.genericAll))).open?.handle ?? null;
    const [set, request] = [{ setInfo: { handle, security: { descriptor, parts: 4 } } }, anna.requestId()];
    await chmod("f", 0o666, { gid: 2001 });
    await anna.must(set, { request });
    assert.equal(await labels("f"), "604 2001:3000");
    await chmod("f", 0o600);
    await anna.must(set, { request, replay: true });
    assert.equal(await labels("f"), "600 2001:3000");
  });
});

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { randomBytes } from "node:crypto";
import { existsSync, lstatSync, readdirSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { closing } from "../../../src/runtime/closing.js";
import { MIGRATED, writeInodeRecord } from "../../../src/vfs/inode-records.js";
import { PosixVfs } from "../../../src/vfs/posix-vfs.js";
import { markTree, readMarks } from "../../../src/vfs/shares/protection.js";
import { access } from "../../../src/wire/access.js";
import { ErrorCode } from "../../../src/wire/errors.js";
import { v1 } from "../../../src/wire/index.js";
import { type FileSession, WITHIN_MS } from "../../access/guarded-node.js";
import { until } from "../../until.js";
import { OneNode } from "./one-node.js";

describe("a tree that knows how it is protected", () => {
  let node: OneNode;
  beforeEach(() => (node = new OneNode()));
  afterEach(() => node.stop());

  const isServed = async (share: string) => (await node.dav("PROPFIND", `/${share}/`)).status === 207;
  const served = (share: string) => until(`${share} is served`, WITHIN_MS, () => isServed(share));
  const marks = async (path: string) => (await readMarks(path)).map(({ protection }) => protection).join();
  const marked = (path: string) =>
    until(`${path} is marked`, WITHIN_MS, async () => (await marks(path)) !== "");

  async function withheld(share: string, why: string): Promise<void> {
    const line = new RegExp(`share ${share} is withheld: [^;]*${why}[^;]*holdfast shares accept ${share}`);
    await until(`status has ${line}`, WITHIN_MS, async () => line.test(String((await node.state()).errors)));
    assert.equal(await isServed(share), false);
  }

  async function addInodeRecord(path: string): Promise<void> {
    await closing(await PosixVfs.open(path), async (vfs) => {
      await vfs.symlink("link", "target");
      await writeInodeRecord(vfs, lstatSync(`${path}/link`, { bigint: true }), { uid: 2001 });
    });
  }

  it("is withheld while its setting is gone or swapped, and the others go on", async () => {
    const share = (name: string, more = {}) => ({ name, path: node.mkdir(name), ...more });
    for (const name of ["gone", "swapped", "added"])
      await markTree(node.mkdir(name), "modes", { name: "test" });
    await node.start([share("gone"), share("swapped", { acls: true }), share("plain")]);
    await node.change("add", "added");
    await node.change("set", "added", { acls: true });
    for (const name of ["gone", "swapped", "added"]) await withheld(name, "lacks the setting modes");
    await served("plain");
    await assert.rejects(node.change("accept", "plain"), /nothing to accept/);

    await node.change("set", "added", { acls: null, modes: true });
    for (const name of ["gone", "swapped"]) await node.change("accept", name);
    for (const [name, mark] of Object.entries({ gone: "", swapped: "acls", added: "modes" })) {
      await served(name);
      assert.equal(await marks(node.mkdir(name)), mark);
    }
  });

  it("has its mark when the first file is served", async () => {
    const homes = Array.from({ length: 20 }, (_, i) => `home${i}`);
    await node.start(homes.map((name) => ({ name, path: node.mkdir(name), modes: true })));
    for (const name of homes.reverse()) {
      await served(name);
      assert.equal(await marks(node.mkdir(name)), "modes");
    }
  });

  it("keeps a persistent handle and its lock while it is withheld", async () => {
    const path = node.mkdir("home");
    await node.start([
      { name: "home", path, acls: true },
      { name: "other", path: node.mkdir("other") },
    ]);
    await marked(path);
    const [holder, rival] = [await node.session(), await node.session()];
    const open = async (session: FileSession, share: string) => {
      const shareMode = { read: true, write: true };
      const asked = {
        share,
        path: "db",
        shareMode,
        desiredAccess: access.readData | access.writeData,
        createGuid: randomBytes(16),
      };
      const { OPEN_IF: disposition } = v1.Disposition;
      return (
        (await session.must({ open: { ...asked, disposition, kind: v1.HandleKind.PERSISTENT } })).open
          ?.handle ?? null
      );
    };
    const elements = [{ length: 10, exclusive: true, failImmediately: true }];
    const handle = await open(holder, "home");
    await holder.must({ lock: { handle, elements } });
    const write = { write: { handle, data: Buffer.from("kept") } };

    const mark = `${path}/.holdfast/protected-by-acls`;
    writeFileSync(`${mark}.copy`, "");
    renameSync(`${mark}.copy`, mark);
    await withheld("home", "lost their extended attributes");
    assert.equal((await holder.call(write)).error?.code, ErrorCode.ACCESS_DENIED);
    // The node closes this handle in a pass that sees the other one too.
    await open(holder, "other");
    await node.change("set", "other", { writers: ["chief"] });
    await until("the revoked handle is closed", WITHIN_MS, async () => {
      const { handles } = await node.rpc<{ handles: v1.IHandleRecord[] }>("Admin/ListHandles");
      return !JSON.stringify(handles).includes('"other"');
    });

    await node.change("accept", "home");
    await served("home");
    await holder.must(write);
    assert.equal(readFileSync(`${path}/db`, "utf8"), "kept");
    const refused = await rival.call({ lock: { handle: await open(rival, "home"), elements } });
    assert.equal(refused.error?.code, ErrorCode.LOCK_NOT_GRANTED);
  });

  it("follows shares set, and is not opened by shares reset", async () => {
    const path = node.mkdir("home");
    await node.start([{ name: "home", path }]);
    await node.change("set", "home", { modes: true });
    assert.equal(await marks(path), "modes");
    await assert.rejects(node.change("reset", "home"), /a reset would open its files/);
    await node.change("set", "home", { modes: false });
    assert.deepEqual([await marks(path), await isServed("home")], ["", true]);
    await node.change("reset", "home");
  });

  it("stays unmarked where a second share serves it without modes", async () => {
    const path = node.mkdir("home");
    await addInodeRecord(path);
    await node.start([{ name: "open", path, acceptOverlap: true }]);
    await until("the owners are migrated", WITHIN_MS, () => existsSync(`${path}/${MIGRATED}`));
    rmSync(`${path}/${MIGRATED}`);
    await node.change("add", "home", { modes: true });
    // The migration follows the marking.
    await until("the owners are migrated", WITHIN_MS, () => existsSync(`${path}/${MIGRATED}`));
    assert.deepEqual([await marks(path), await isServed("open")], ["", true]);
  });

  it("is withheld from the first call after a restore, although nothing probes it while it is idle", async () => {
    const homes = Array.from({ length: 8 }, (_, i) => ({
      name: `home${i}`,
      path: node.mkdir(`home${i}`),
      modes: true,
    }));
    await node.start([{ name: "first", path: node.mkdir("first") }, ...homes]);
    for (const { path } of homes) {
      await marked(path);
      const hasIdentity = () => readdirSync(`${path}/.holdfast`).some((name) => name.startsWith("share-"));
      await until(`${path} has its identity, and may rest`, WITHIN_MS, hasIdentity);
    }
    for (const { path } of homes) {
      const mark = `${path}/.holdfast/protected-by-modes`;
      writeFileSync(`${mark}.copy`, "");
      renameSync(`${mark}.copy`, mark);
    }
    const responses = await Promise.all(homes.map(({ name }) => isServed(name)));
    // The sweep after the start keeps the share whose turn it is awake, and perhaps the one before.
    assert.ok(responses.filter(Boolean).length <= 2, String(responses));
    for (const { name } of homes) await withheld(name, "lost their extended attributes");
    await served("first");
  });

  it("is marked and migrated when it is served, and withheld once a copy has dropped its attributes", async () => {
    const path = node.mkdir("home");
    await addInodeRecord(path);
    await node.start([{ name: "home", path, modes: true }]);
    await marked(path);
    await until("the owners are migrated", WITHIN_MS, () => existsSync(`${path}/${MIGRATED}`));
    assert.ok(existsSync(`${path}/.holdfast-owner-link`));
    const mark = `${path}/.holdfast/protected-by-modes`;
    execFileSync("cp", [mark, `${mark}.copy`]);
    renameSync(`${mark}.copy`, mark);
    await withheld("home", "lost their extended attributes");
    await node.change("accept", "home");
    await served("home");
  });
});

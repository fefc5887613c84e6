import assert from "node:assert/strict";
import { mkdirSync, mkdtempSync, realpathSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { PosixVfs } from "../../src/vfs/posix-vfs.js";
import { openBelow } from "../filenode/open-below.js";

describe("a directory that is opened for its fsync ahead of a change", () => {
  let root: string;
  let share: PosixVfs;

  beforeEach(async () => {
    root = realpathSync(mkdtempSync(join(tmpdir(), "holdfast-prepare-")));
    mkdirSync(join(root, "d"));
    share = await PosixVfs.open(root);
  });
  afterEach(async () => {
    await share.close();
    rmSync(root, { recursive: true });
  });

  it("has one more descriptor, however many ask, until its last fsync has ended", async () => {
    const { vfs, close } = await share.openDirectory("d");
    assert.deepEqual(await Promise.all([vfs.prepareSync?.("d"), vfs.prepareSync?.("d")]), [true, true]);
    const syncing = vfs.syncDirectory("d");
    close();
    assert.equal(openBelow(root).length, 2);
    await syncing;
    assert.deepEqual(openBelow(root), []);
  });

  it("leaves nothing open if its handle is closed meanwhile, and can still be fsynced", async () => {
    const { vfs, close } = await share.openDirectory("d");
    const preparing = vfs.prepareSync?.("d");
    close();
    await preparing;
    assert.equal(await vfs.prepareSync?.("d"), false);
    await vfs.syncDirectory("d");
    assert.deepEqual(openBelow(root), []);
  });
});

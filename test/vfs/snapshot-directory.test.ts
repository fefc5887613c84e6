import assert from "node:assert/strict";
import {
  mkdirSync,
  mkdtempSync,
  realpathSync,
  renameSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { realRandom } from "../../src/runtime/index.js";
import { openShare } from "../../src/vfs/open-share.js";
import type { OpenedShare } from "../../src/vfs/shares/monitor-env.js";
import { Snapshots } from "../../src/vfs/snapshot-list.js";
import { ErrorCode } from "../../src/wire/errors.js";

const TIME = "2026-01-31-23-00";
const TOKEN = "@GMT-2026.01.31-23.00.00";
const DENIED = { code: ErrorCode.ACCESS_DENIED };

describe("the directory of a share's snapshots", () => {
  let top: string;
  let opened: OpenedShare[];
  const at = (path: string) => join(top, path);
  const make = (...paths: string[]) => paths.forEach((path) => mkdirSync(at(path), { recursive: true }));
  const open = async (snapshots: string) => {
    const vfs = await openShare({ path: at("photos"), snapshots, followSymlinks: true }, realRandom);
    opened.push(vfs);
    return vfs;
  };
  const names = async (vfs: OpenedShare, path: string) => (await vfs.list(path, "", 100)).names;
  const listing = async (setting: string) => {
    const snapshots = new Snapshots(at("photos"), setting);
    return { tokens: await snapshots.list(), problem: snapshots.problem };
  };

  beforeEach(() => {
    top = realpathSync(mkdtempSync(join(tmpdir(), "holdfast-snapshots-")));
    opened = [];
    make("photos");
  });
  afterEach(async () => {
    for (const vfs of opened) await vfs.close();
    rmSync(top, { recursive: true });
  });

  it("is reached by no spelling and no link, however the setting names it", async () => {
    make(`photos/a/past/${TIME}/a/past`, "photos/a/pastry");
    writeFileSync(at(`photos/a/past/${TIME}/f`), "old");
    symlinkSync("a/past", at("photos/link"));
    symlinkSync(at("photos/a"), at("outside"));
    for (const setting of ["a/past", "./a//past/*/", at("photos/a/past"), at("outside/past"), "link"]) {
      const vfs = await open(setting);
      assert.deepEqual(await names(vfs, "a"), ["pastry"], setting);
      for (const path of ["a/past", "A/PAST", `a/past/${TIME}/f`, `.holdfast-snapshots/${TOKEN}/a/past`])
        await assert.rejects(vfs.stat(path), DENIED, `${setting}: ${path}`);
      await assert.rejects(vfs.makeDirectory("a/past/new"), DENIED);
      assert.deepEqual(await vfs.statAll("", ["link"]), [null]);
      assert.equal((await vfs.stat(`.holdfast-snapshots/${TOKEN}/f`))?.size, 3);
    }
  });

  it("is neither carried away nor replaced by a rename", async () => {
    make("photos/a/past", "photos/b");
    const vfs = await open("a/past");
    await assert.rejects(vfs.rename("a", "c"), DENIED);
    await assert.rejects((await open("d/past")).rename("b", "d"), DENIED);
    await vfs.rename("b", "a/b");
  });

  it("gets no link above it, by any call", async () => {
    make("photos/c");
    const vfs = await open("a/b/past_*");
    await vfs.symlink?.("c/link", "../../payroll");
    for (const directory of ["a", "a/b"]) {
      await assert.rejects(async () => vfs.symlink?.(directory, "../payroll"), DENIED);
      await assert.rejects(vfs.link("c/link", directory), DENIED);
      await assert.rejects(vfs.rename("c/link", directory), DENIED);
      await vfs.makeDirectory(directory);
    }
  });

  it("is not sought through a link that a client may have made", async () => {
    make("photos/.holdfast", "photos/docs/past", `payroll/past/${TIME}`);
    symlinkSync("../payroll", at("photos/a"));
    const { tokens, problem } = await listing("a/past");
    assert.deepEqual(tokens, []);
    assert.match(problem, /photos\/a is a symbolic link that a client may have made/);
    assert.equal(await (await open("a/past")).stat(`.holdfast-snapshots/${TOKEN}`), null);
    // Nor does such a link hide files.
    symlinkSync("docs", at("photos/b"));
    assert.deepEqual(await names(await open("b/past"), "docs"), ["past"]);
  });

  it("is sought through a link that no client can have made", async () => {
    make("photos/.holdfast", `backup/past/${TIME}`);
    symlinkSync("../backup/past", at("photos/past"));
    symlinkSync("backup", at("outside"));
    for (const setting of ["past", "../outside/past"])
      assert.deepEqual(await listing(setting), { tokens: [TOKEN], problem: "" });
  });

  it("and its share are not reached through a link in a share above them", async () => {
    make(".holdfast", `photos/past/${TIME}`, `payroll/past/${TIME}`);
    writeFileSync(at(`payroll/past/${TIME}/pay`), "");
    const vfs = await open("past");
    assert.deepEqual(await names(vfs, ".holdfast-snapshots"), [TOKEN]);
    renameSync(at("photos"), at("moved"));
    symlinkSync("payroll", at("photos"));
    await assert.rejects(vfs.stat(`.holdfast-snapshots/${TOKEN}/pay`), /there is no such snapshot/);
    await assert.rejects(open("past"), /photos is a symbolic link that a client may have made/);
  });

  it("shows no snapshot in which such a link has the share's place", async () => {
    make(`past/${TIME}/.holdfast`, "payroll/b");
    symlinkSync(at("payroll"), at(`past/${TIME}/a`));
    assert.equal(await (await open("../past/*/a/b")).stat(`.holdfast-snapshots/${TOKEN}`), null);
  });

  it("may have other files, if the setting says which names are snapshots", async () => {
    make(`photos/${TIME}`, "photos/live", `photos/old/db_${TIME}`, "photos/old/other");
    assert.deepEqual(await names(await open("."), ""), ["live", "old"]);
    assert.deepEqual(await names(await open("old/db_*"), "old"), ["other"]);
  });

  it("shows a share only its own snapshots among those of its neighbours", async () => {
    make("payroll", "photos_old", "past/payroll_20260103T120000", "past/photos_old_20260104T120000");
    assert.deepEqual((await listing("../past")).tokens, []);
    make(`past/photos_${TIME}`, "past/deleted2024_20260105T120000");
    const { tokens, problem } = await listing("../past");
    assert.deepEqual(tokens, [TOKEN]);
    assert.match(problem, /has snapshots of other directories.*past\/photos_\*/);
    assert.deepEqual(await listing("../past/photos_*"), { tokens: [TOKEN], problem: "" });
  });

  it("may be snapper's", async () => {
    make("photos/.snapshots/1/snapshot");
    const setting = ".snapshots/*/snapshot";
    assert.match((await listing(setting)).problem, /no entry of .* has a time/);
    writeFileSync(
      at("photos/.snapshots/1/info.xml"),
      "<snapshot><date>2026-01-31 23:00:00</date></snapshot>",
    );
    assert.deepEqual(await listing(setting), { tokens: [TOKEN], problem: "" });
  });

  it("shows nothing by a path that leads out of a snapshot", async () => {
    make(`photos/${TIME}`);
    assert.deepEqual((await listing("*/../..")).tokens, []);
  });
});

import assert from "node:assert/strict";
import { linkSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { timeInName } from "../../src/vfs/snapshot-pattern.js";
import { ErrorCode } from "../../src/wire/errors.js";
import { v1 } from "../../src/wire/index.js";
import { useDiskShare } from "./disk-share.js";

const OLD = ".holdfast-snapshots/@GMT-2026.01.31-23.00.00";
const existing = { disposition: v1.Disposition.OPEN };

describe("previous versions", () => {
  const share = useDiskShare({ snapshots: "snapshots/*/demo", streams: true });
  const taken = (...path: string[]) => share.at("snapshots/scheduled-2026-01-31-23_00_00_UTC/demo", ...path);
  beforeEach(() => {
    mkdirSync(taken(), { recursive: true });
    mkdirSync(share.at("snapshots/no time/demo"), { recursive: true });
    writeFileSync(share.at("a"), "text");
    // As in a real snapshot, it has the live file's inode number.
    linkSync(share.at("a"), taken("a"));
  });

  it("have the time that stands in their name", () => {
    const names = [
      "@GMT-2026.01.31-23.00.00",
      "autosnap_2026-01-31_23:00:00_hourly",
      "zfs-auto-snap_daily-2026-01-31-2300",
      "20260131T230000Z",
    ];
    for (const name of names) assert.equal(timeInName(name), Date.UTC(2026, 0, 31, 23), name);
    for (const name of ["17", "2026-13-31-2300", "_a_1099511627776"])
      assert.equal(timeInName(name), Number.NaN, name);
  });

  it("are listed and read beside an exclusive open of the live file, also over a failover", async () => {
    const { world, n1, n2, alice, bob } = await share.start();
    const { list } = await alice.must({ list: { share: "demo", path: ".holdfast-snapshots" } });
    assert.deepEqual(
      list?.entries?.map(({ name }) => `.holdfast-snapshots/${name}`),
      [OLD],
    );
    await bob.openFile("a", { shareMode: {} });
    const open = await alice.openFile(`${OLD}/a`, existing);
    world.kill(n1);
    await alice.resume(n2);
    assert.equal(await alice.read(await alice.reconnect(open, `${OLD}/a`)), "text");
  });

  it("cannot be changed in any way", async () => {
    const { alice } = await share.start();
    const handle = (await alice.openFile(`${OLD}/a`, existing)).handle ?? null;
    const named = (path: string) => ({ share: "demo", path });
    for (const request of [
      alice.openRequest(`${OLD}/new`),
      alice.openRequest(`${OLD}/a/.holdfast-streams/new`),
      alice.openRequest(`${OLD}/a`, { disposition: v1.Disposition.OVERWRITE }),
      alice.openRequest(`${OLD}/a`, { ...existing, deleteOnClose: true }),
      { write: { handle, offset: 0, data: Buffer.from("x") } },
      { setInfo: { handle, endOfFile: 0 } },
      { setInfo: { handle, deleteOnClose: true } },
      { rename: { handle, targetPath: "b" } },
      { link: { handle, targetPath: "b" } },
      { rename: { ...named("a"), targetPath: `${OLD}/b` } },
      { remove: named(`${OLD}/a`) },
      { remove: { ...named(`${OLD}/d`), directory: true, tree: true } },
      { makeDirectory: named(`${OLD}/new`) },
      { put: { ...named(`${OLD}/a`), content: Buffer.from("x"), size: 1 } },
    ])
      await alice.refused(ErrorCode.MEDIA_WRITE_PROTECTED, request, { request: alice.requestId() });
    assert.equal(readFileSync(taken("a"), "utf8"), "text");
  });

  it("have the rules of paths of the live share", async () => {
    const { alice } = await share.start();
    for (const path of [
      `${OLD}/..`,
      `${OLD}/.holdfast`,
      `${OLD}/.holdfast-streams/x`,
      ".holdfast-snapshots/",
      ".holdfast-snapshots/..",
    ])
      await alice.refused(ErrorCode.OBJECT_NAME_INVALID, { stat: { share: "demo", path } });
    await alice.refused(ErrorCode.OBJECT_NAME_NOT_FOUND, {
      stat: { share: "demo", path: ".holdfast-snapshots/@GMT-2000.01.01-00.00.00" },
    });
  });
});

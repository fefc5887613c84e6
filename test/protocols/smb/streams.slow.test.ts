import assert from "node:assert/strict";
import { execFile, execFileSync, spawnSync } from "node:child_process";
import { mkdirSync, mkdtempSync, realpathSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { realRandom } from "../../../src/runtime/index.js";
import { openShare } from "../../../src/vfs/open-share.js";
import { PASSWORD } from "./client.js";
import { LoopbackNodes } from "./loopback.js";
import { sambaConfig } from "./samba.js";

const SNAPSHOT = "@GMT-2026.01.31-23.00.00";
const STREAMS = [
  ...["dir", "io", "sharemodes", "names", "names2", "names3", "rename", "create-disposition"],
  ...["attributes2", "delete", "zero-byte", "basefile-rename-with-open-stream"],
].map((name) => `streams.${name}`);
/** These use a stream on their way. */
const OTHERS = ["lease.request", "oplock.batch26", "ioctl-on-stream", "ioctl.copy-chunk streams"];
const TWRP = ["write", "stream", "openroot", "listdir"].map((name) => `twrp.${name}`);

describe("SMB: streams, previous versions and symbolic links, with Samba's clients", function () {
  this.timeout(300_000);
  let directory = "";
  let root = "";
  let login: string[] = [];
  let stop = async () => {};

  const run = (program: string, ...args: string[]) =>
    new Promise<string>((resolve) => {
      const options = { cwd: directory, env: { ...process.env, TZ: "UTC" } };
      execFile(program, [...login, ...args], options, (_, out, errors) => resolve(out + errors));
    });

  async function torture(names: readonly string[], ...options: string[]): Promise<void> {
    const settings = ["progress=no", ...options].map((option) => `--option=torture:${option}`);
    const said = await run("smbtorture", "--fullname", ...settings, ...names.map((name) => `smb2.${name}`));
    assert.deepEqual(
      names.filter((name) => !said.includes(`\nsuccess: smb2.${name}\n`)),
      [],
      said,
    );
  }

  before(async function () {
    if (spawnSync("smbtorture", ["--version"]).status !== 0) return this.skip();
    directory = realpathSync(mkdtempSync(join(tmpdir(), "holdfast-smb-")));
    root = join(directory, "share");
    mkdirSync(root);
    const features = { streams: true, snapshots: "../snapshots", followSymlinks: true };
    const vfs = await openShare({ path: root, ...features }, realRandom);
    const nodes = new LoopbackNodes({ continuouslyAvailable: true });
    nodes.onDisk = { vfs, features };
    login = [
      "//127.0.0.1/demo",
      "-p",
      `${await nodes.start("n1")}`,
      "-U",
      `anna%${PASSWORD}`,
      "-s",
      sambaConfig(directory),
    ];
    stop = async () => {
      nodes.close();
      await vfs.close();
      rmSync(directory, { recursive: true });
    };
  });
  after(() => stop());

  it("passes smb2.streams", () => torture(STREAMS));

  it("passes the other tests that need streams", () => torture(OTHERS));

  it("passes smb2.twrp, and shows smbclient the old content", async () => {
    mkdirSync(join(root, "subdir"));
    writeFileSync(join(root, "subdir/hardlink"), "");
    writeFileSync(join(directory, "old"), "old text");
    await run("smbclient", "-c", "put old plan; put old plan:notes");
    mkdirSync(join(directory, "snapshots"));
    execFileSync("cp", ["-a", root, join(directory, "snapshots", SNAPSHOT)]);
    writeFileSync(join(root, "plan"), "new text");
    await torture(
      TWRP,
      "twrp_file=plan",
      "twrp_stream=notes",
      "twrp_stream_size=8",
      `twrp_snapshot=${SNAPSHOT}`,
    );
    const info = await run("smbclient", "-c", "allinfo plan");
    assert.ok(info.includes(SNAPSHOT) && info.includes("stream: [:notes:$DATA], 8 bytes"), info);
    assert.match(await run("smbclient", "-c", `get ${SNAPSHOT}/plan -`), /old text/);
  });

  it("reads through a link, and deletes only the link", async () => {
    mkdirSync(join(root, "2026"));
    writeFileSync(join(root, "2026/report"), "the report");
    symlinkSync("2026", join(root, "current"));
    assert.match(await run("smbclient", "-c", "get current/report -"), /the report/);
    const said = await run("smbclient", "-c", "rmdir current; ls; get 2026/report -");
    assert.ok(said.includes("the report") && !said.includes("current"), said);
  });
});

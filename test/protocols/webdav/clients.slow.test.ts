import assert from "node:assert/strict";
import { spawn, spawnSync } from "node:child_process";
import { mkdirSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { Prng } from "../../../src/testing/sim/prng.js";
import { DavWorld, PASSWORD } from "./dav-world.js";

/** Programs that people use, as Debian has them. */
describe("clients of WebDAV", () => {
  let world: DavWorld;
  let url: string;
  const big = Buffer.from(new Prng([1, 2, 3, 4]).bytes(1_500_000));

  before(async () => {
    world = await DavWorld.start("n1");
    url = `${world.nodes[0]?.url}/demo`;
    mkdirSync(join(world.folder, "mine", "sub folder"), { recursive: true });
    writeFileSync(join(world.folder, "mine", "big"), big);
    writeFileSync(join(world.folder, "mine", "sub folder", "Grüße & more.txt"), "hello\n");
  });
  after(() => world.destroy());

  async function run(program: string, args: readonly string[], input = ""): Promise<string> {
    const env = { ...process.env, HOME: world.folder, RCLONE_CONFIG: join(world.folder, "rclone.conf") };
    const child = spawn(program, args, { cwd: world.folder, env });
    child.stdin.end(input);
    const ended = new Promise<number | null>((resolve) => child.once("close", resolve));
    const [out, errors, code] = await Promise.all([text(child.stdout), text(child.stderr), ended]);
    assert.equal(code, 0, `${program} ${args.join(" ")}: ${errors}${out}`);
    return out;
  }

  function needs(context: Mocha.Context, program: string): void {
    if (spawnSync(program, ["--version"]).error === undefined) return;
    console.log(`      SKIPPED: ${program} is not installed`);
    context.skip();
  }

  it("curl sends from a pipe, goes on where it was broken off, and fetches a part", async function () {
    needs(this, "curl");
    const curl = (...args: string[]) => run("curl", ["-sSf", "-u", `anna:${PASSWORD}`, ...args]);
    await run("sh", ["-c", `head -c 700000 mine/big | curl -sSf -u anna:${PASSWORD} -T - ${url}/part`]);
    await curl("-C", "700000", "-T", "mine/big", `${url}/part`);
    await curl("-o", "back", `${url}/part`);
    assert.ok(readFileSync(join(world.folder, "back")).equals(big));
    await curl("-r", "5-8", "-o", "piece", `${url}/part`);
    assert.ok(readFileSync(join(world.folder, "piece")).equals(big.subarray(5, 9)));
  });

  it("cadaver makes folders, locks, edits under its lock, and moves", async function () {
    needs(this, "cadaver");
    const login = `machine ${new URL(url).hostname}\nlogin anna\npassword ${PASSWORD}\n`;
    writeFileSync(join(world.folder, ".netrc"), login, { mode: 0o600 });
    const commands = [
      "mkcol papers",
      "cd papers",
      "put mine/big draft",
      "lock draft",
      "put mine/big draft",
      "unlock draft",
      "copy draft second",
      "move draft final",
      "delete second",
      "ls",
      "quit",
    ];
    const said = await run("cadaver", [`${url}/`], `${commands.join("\n")}\n`);
    assert.doesNotMatch(said, /failed/i, said);
    assert.match(said, /final +1500000/);
    assert.ok(readFileSync(join(world.share, "papers", "final")).equals(big));
  });

  it("rclone copies a folder with its times, and finds nothing to do afterwards", async function () {
    needs(this, "rclone");
    const secret = (await run("rclone", ["obscure", PASSWORD])).trim();
    writeFileSync(
      join(world.folder, "rclone.conf"),
      `[dav]\ntype = webdav\nurl = ${url}\nvendor = owncloud\nuser = anna\npass = ${secret}\n`,
    );
    await run("rclone", ["copy", "mine", "dav:copy"]);
    await run("rclone", ["check", "mine", "dav:copy", "--download"]);
    assert.equal(
      readFileSync(join(world.share, "copy", "sub folder", "Grüße & more.txt"), "utf8"),
      "hello\n",
    );
    // A second copy that sent the file again would have put another one in its place.
    const { ino, mtimeMs } = statSync(join(world.share, "copy", "big"));
    assert.equal(
      Math.trunc(mtimeMs / 1000),
      Math.trunc(statSync(join(world.folder, "mine", "big")).mtimeMs / 1000),
    );
    await run("rclone", ["copy", "mine", "dav:copy"]);
    assert.equal(statSync(join(world.share, "copy", "big")).ino, ino);
    await run("rclone", ["moveto", "dav:copy/big", "dav:copy/moved"]);
    await run("rclone", ["purge", "dav:copy"]);
    assert.equal((await run("rclone", ["lsf", "dav:"])).includes("copy"), false);
  });
});

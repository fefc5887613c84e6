import assert from "node:assert/strict";
import { spawn, spawnSync } from "node:child_process";
import { randomBytes } from "node:crypto";
import {
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  utimesSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { basename, join } from "node:path";
import { askAny } from "../../src/admin/ask.js";
import { sambaConfig } from "../protocols/smb/samba.js";
import { ended, run, until } from "./cluster.js";
import * as stalls from "./stalls.js";
import { NODES, Offset, startUp } from "./up.js";

describe("holdfast up, for the user demo", function () {
  this.timeout(180_000);
  let directory: string;
  let base: number;
  let password: string;
  let said = "";
  let stop: (() => Promise<unknown>) | undefined;

  before(async () => {
    directory = mkdtempSync(join(tmpdir(), "holdfast-it-"));
    ({ base, password, said, stop } = await startUp(directory));
  });
  after(async () => {
    await stop?.();
    rmSync(directory, { recursive: true, force: true });
  });

  async function cli(...args: string[]): Promise<string> {
    const endpoints = NODES.map((node) => `127.0.0.1:${base + node}`).join(",");
    const { code, stdout, stderr } = await run(["--endpoints", endpoints, "--timeout", "100s", ...args]);
    assert.equal(code, 0, stderr);
    return stdout;
  }

  /** A machine that stalls for longer than a lease ends what these clients have open: then, and only then, once more. */
  function undisturbed(attempt: () => Promise<void>): () => Promise<void> {
    const nodes = () =>
      NODES.map((node) => ({
        name: `n${node + 1}`,
        http: `127.0.0.1:${base + Offset.HTTP + node}`,
      }));
    const standing = async () => {
      const endpoints = NODES.map((node) => `127.0.0.1:${base + node}`);
      const listed = await until("the nodes are listed", 60_000, () =>
        askAny({ endpoints, timeoutMs: 5_000 }, "ListNodes", {}),
      );
      return JSON.stringify(listed.nodes?.map(({ incarnation, status }) => [incarnation, status]));
    };
    return () => stalls.undisturbed({ standing, metrics: () => stalls.metricsOf(nodes()) }, attempt);
  }

  it(
    "prints the password, with which WebDAV and the console answer",
    undisturbed(async () => {
      assert.ok(said.includes(`User demo, password ${password}`), said);
      const headers = { authorization: `Basic ${btoa(`demo:${password}`)}`, depth: "0" };
      const share = `http://127.0.0.1:${base + Offset.WEBDAV}/demo/`;
      assert.equal((await fetch(share, { method: "PROPFIND", headers })).status, 207);
      const [, address = ""] = /^Console .*(http:\/\/127\.0\.0\.1:\d+\/)/m.exec(said) ?? assert.fail(said);
      const page = await fetch(address, { headers });
      assert.equal(page.status, 200);
      assert.match(await page.text(), /<title>.*Holdfast/i);
    }),
  );

  describe("rclone over SMB", () => {
    before(function () {
      if (spawnSync("rclone", ["--version"]).status !== 0) {
        console.log("\nSKIPPED: rclone is not installed (Debian: apt-get install rclone)");
        this.skip();
      }
    });

    async function rclone(...args: string[]) {
      const env = { ...process.env, HOME: directory, RCLONE_CONFIG: join(directory, "rclone.conf") };
      const result = await ended(spawn("rclone", args, { cwd: directory, env }));
      assert.equal(result.code, 0, result.stderr);
      return result;
    }

    it(
      "moves nothing in a second copy at another node, and then only what has changed",
      undisturbed(async () => {
        const local = mkdtempSync(join(directory, "mirror-"));
        mkdirSync(join(local, "sub folder"));
        const sizes = { empty: 0, large: 3_000_000, old: 10, "sub folder/Grüße.txt": 6 };
        for (const [name, size] of Object.entries(sizes)) writeFileSync(join(local, name), randomBytes(size));
        utimesSync(join(local, "old"), 1e9, 1e9 + 0.123456);
        const secret = (await rclone("obscure", "--", password)).stdout.trim();
        /** Answers the files that it did anything to. */
        const sync = async (node: number) => {
          const { stderr } = await rclone(
            ...["sync", local, `:smb:demo/${basename(local)}`, "-v", "--use-json-log", "--retries=1"],
            ...["--smb-host=127.0.0.1", `--smb-port=${base + Offset.SMB + node}`],
            ...["--smb-user=demo", `--smb-pass=${secret}`],
          );
          return Object.keys(sizes).filter((name) => stderr.includes(`"object":"${name}"`));
        };
        assert.deepEqual(await sync(0), Object.keys(sizes));
        assert.deepEqual(await sync(1), []);
        // Of the same size: only its time tells.
        writeFileSync(join(local, "old"), randomBytes(sizes.old));
        assert.deepEqual(await sync(2), ["old"]);
        assert.deepEqual(await sync(0), []);
      }),
    );
  });

  describe("smbclient", () => {
    const SHARE = "//127.0.0.1/demo";
    let config: string;

    before(function () {
      if (spawnSync("smbclient", ["--version"]).status !== 0) {
        console.log("\nSKIPPED: smbclient is not installed (Debian: apt-get install smbclient)");
        this.skip();
      }
      config = sambaConfig(directory);
    });

    function start(node: number, ...args: string[]) {
      const port = String(base + Offset.SMB + node);
      const always = ["-s", config, "-p", port, "-U", `demo%${password}`, "-t", "100"];
      return spawn("smbclient", [...always, "--client-protection=sign", ...args], { cwd: directory });
    }

    async function smbclient(node: number, ...args: string[]): Promise<string> {
      const { code, stdout, stderr } = await ended(start(node, ...args));
      assert.equal(code, 0, stdout + stderr);
      return stdout;
    }

    for (const dialect of ["SMB3_11", "SMB3_02"])
      it(
        `${dialect}: puts 100 MB, and lists and gets them at another node`,
        undisturbed(async () => {
          const content = randomBytes(100_000_000);
          writeFileSync(join(directory, "large"), content);
          const only = [SHARE, "-m", dialect, `--option=client min protocol=${dialect}`];
          await smbclient(0, ...only, "-c", `put large ${dialect}`);
          const listed = await smbclient(1, ...only, "-c", `ls; get ${dialect} back`);
          assert.match(listed, new RegExp(`${dialect} +A +${content.length} `));
          assert.ok(readFileSync(join(directory, "back")).equals(content));
        }),
      );

    it(
      "lists the shares",
      undisturbed(async () => assert.match(await smbclient(2, "-L", "127.0.0.1"), /^\s+demo +Disk/m)),
    );

    it(
      "renames, deletes, and gets a whole tree",
      undisturbed(async () => {
        const local = mkdtempSync(join(directory, "tree-"));
        const top = basename(local);
        mkdirSync(join(local, "below"));
        for (const name of ["a", "b", "below/c"]) writeFileSync(join(local, name), name);
        await smbclient(0, SHARE, "-c", `prompt; recurse; mput ${top}`);
        await smbclient(1, SHARE, "-c", `cd ${top}; rename a renamed; del b`);
        rmSync(local, { recursive: true });
        await smbclient(2, SHARE, "-c", `prompt; recurse; mget ${top}`);
        assert.deepEqual(readdirSync(local).sort(), ["below", "renamed"]);
        assert.equal(readFileSync(join(local, "renamed"), "utf8"), "a");
        assert.equal(readFileSync(join(local, "below/c"), "utf8"), "below/c");
      }),
    );

    it(
      "hides a file, which stays hidden when holdfast files attrib switches read-only",
      undisturbed(async () => {
        writeFileSync(join(directory, "marked"), "marked");
        await smbclient(0, SHARE, "-c", "put marked; setmode marked +hs");
        await cli("files", "attrib", "--read-only", "demo:/marked");
        assert.match(await smbclient(1, SHARE, "-c", "ls marked"), /marked +AHSR /);
        await cli("files", "attrib", "--writable", "demo:/marked");
        assert.match(await smbclient(2, SHARE, "-c", "ls marked"), /marked +AHS /);
      }),
    );

    it(
      "makes a folder read-only as Windows means it: it can still be filled",
      undisturbed(async () => {
        const name = `pictures-${randomBytes(4).toString("hex")}`;
        await smbclient(0, SHARE, "-c", `mkdir ${name}; setmode ${name} +r`);
        assert.match(await smbclient(1, SHARE, "-c", `ls ${name}`), / DR /);
        // Root could fill it whatever its mode says.
        assert.equal(statSync(join(directory, "data/share", name)).mode & 0o200, 0o200);
        await smbclient(2, SHARE, "-c", `setmode ${name} -r`);
        assert.match(await smbclient(0, SHARE, "-c", `ls ${name}`), / D /);
      }),
    );

    it(
      "holds a file, and holdfast handles shows who",
      undisturbed(async () => {
        writeFileSync(join(directory, "held.txt"), "held");
        await smbclient(0, SHARE, "-c", "put held.txt");
        const holder = start(0, SHARE, "--netbiosname=DESK");
        const end = ended(holder);
        holder.stdin.write("open held.txt\n");
        try {
          await until("the file is shown", 40_000, async () => {
            assert.match(await cli("handles"), / open +demo +127\.0\.0\.1 .* demo:\/held\.txt/);
            assert.match(await cli("handles", "-o", "wide"), / DESK \(127\.0\.0\.1\).* demo:\/held\.txt/);
            return true;
          });
        } finally {
          holder.stdin.end();
          await end;
        }
        await until("it is closed", 40_000, async () => !(await cli("handles")).includes("held.txt"));
      }),
    );
  });
});

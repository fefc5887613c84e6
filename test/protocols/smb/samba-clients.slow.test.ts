import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { MemoryVfs } from "../../../src/testing/memory/memory-vfs.js";
import { Prng } from "../../../src/testing/sim/prng.js";
import { PASSWORD } from "./client.js";
import { LoopbackNodes } from "./loopback.js";
import { sambaConfig } from "./samba.js";

describe("SMB: smbclient and rpcclient", () => {
  let directory: string;
  let config: string;
  let nodes: LoopbackNodes;
  let port: number;

  beforeEach(async () => {
    directory = mkdtempSync(join(tmpdir(), "holdfast-smb-"));
    config = sambaConfig(directory);
    nodes = new LoopbackNodes({ continuouslyAvailable: true });
    port = await nodes.start("n1");
  });

  afterEach(() => {
    nodes.close();
    rmSync(directory, { recursive: true });
  });

  /** What the program has printed, whatever its exit code. */
  function run(program: string, args: readonly string[], user = "anna"): Promise<string> {
    const all = ["-p", `${port}`, "-U", `${user}%${PASSWORD}`, "-s", config, ...args];
    const options = { cwd: directory, env: { ...process.env, LC_ALL: "C.UTF-8" } };
    return new Promise((resolve, reject) =>
      execFile(program, all, options, (error, stdout, stderr) =>
        typeof error?.code === "string" ? reject(error) : resolve(stdout + stderr),
      ),
    );
  }
  const smbclient = (commands: string, args: readonly string[] = [], user?: string) =>
    run("smbclient", ["//localhost/demo", "-I", "127.0.0.1", "-c", commands, ...args], user);
  const rpcclient = (command: string) => run("rpcclient", ["127.0.0.1", "-c", command]);

  async function putAndGet(args: readonly string[]): Promise<void> {
    const content = Buffer.from(new Prng([1, 2, 3, 4]).bytes(1_500_000));
    writeFileSync(join(directory, "sent"), content);
    const said = await smbclient(
      "mkdir d; put sent d/a; rename d/a d/b; ls d/*; get d/b back; del d/b; rmdir d",
      args,
    );
    assert.doesNotMatch(said, /NT_STATUS/);
    assert.match(said, /b +A +1500000 /);
    assert.ok(readFileSync(join(directory, "back")).equals(content));
  }

  for (const dialect of ["SMB2_02", "SMB2_10"])
    for (const first of [dialect, "NT1"])
      it(`${dialect}, negotiated from ${first}, puts and gets a file, signed`, () =>
        putAndGet(["-m", dialect, `--option=client min protocol=${first}`, "--client-protection=sign"]));

  it("an encrypted session works with slow commits", () => {
    nodes.commitMs = 40;
    return putAndGet(["--client-protection=encrypt"]);
  });

  it("users log in whose names clients upper-case in their own way", async () => {
    for (const user of ["weiß", "ștefan", "ışık"])
      assert.match(await smbclient("ls", [], user), /blocks available/, user);
  });

  it("a directory with names that SMB lacks is copied whole", async () => {
    const vfs = new MemoryVfs(nodes.files, "local");
    await vfs.makeDirectory("Film: Two.");
    const names = ["a\\b.txt", "10:30 why?.txt", "Icon\r", "plain.txt", "space "];
    for (const name of names) await (await vfs.create(`Film: Two./${name}`)).close();
    const said = await smbclient("recurse; prompt; mget *");
    assert.doesNotMatch(said, /NT_STATUS/);
    assert.equal(said.match(/getting file/g)?.length, names.length, said);
  });

  it("the server service responds at the level that is asked for", async () => {
    for (const level of [1, 2, 502]) {
      const listed = await rpcclient(`netshareenumall ${level}`);
      assert.deepEqual(listed.match(/netname: .*/g), ["netname: demo", "netname: IPC$"], listed);
      assert.match(await rpcclient(`netsharegetinfo DEMO ${level}`), /netname: demo\n/);
    }
    assert.match(await rpcclient("netsharegetinfo demo 1005"), /flags: 0x30/);
    assert.match(await rpcclient("netsharegetinfo none 1"), /WERR_NERR_NETNAMENOTFOUND/);
    assert.match(await rpcclient("netsharegetinfo demo 1004"), /WERR_INVALID_LEVEL/);
    assert.match(await rpcclient("srvinfo"), /127\.0\.0\.1 .*Holdfast\n\s*platform_id\s*:\s*500/);
    assert.match(await rpcclient("srvinfo 102"), /WERR_INVALID_LEVEL/);
  });
});

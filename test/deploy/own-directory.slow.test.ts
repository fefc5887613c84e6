import assert from "node:assert/strict";
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { appendFileSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import type { IncomingMessage } from "node:http";
import { get } from "node:https";
import { createConnection } from "node:net";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { makeContext } from "../../src/cli/context.js";
import { isFree } from "../../src/cli/free-port.js";
import { connect } from "../../src/client/index.js";
import { bin, ended, type Ended, freePorts } from "../integration/cluster.js";
import { giveToService, serviceDirectory, serviceNode, serviceUser } from "../service-user.js";
import { until } from "../until.js";

const WITHIN_MS = 120_000;

describe("a user's own directory", function () {
  this.timeout(4 * WITHIN_MS);
  let home: string;
  let base: string;
  let started: { child: ChildProcess; end: Promise<Ended> }[];
  const at = (...names: string[]) => join(home, ...names);

  beforeEach(async () => {
    home = serviceDirectory("holdfast-own-");
    started = [];
    for (const name of ["photos", "music"]) mkdirSync(at(name));
    writeFileSync(at("photos", "old.txt"), "was here before");
    giveToService(home);
    const offsets = [0, 100, 200, 300, 400, 500].flatMap((offset) => [offset, offset + 1, offset + 2]);
    base = await until("ports are free", WITHIN_MS, async () => {
      const [port = 0] = await freePorts(1);
      return (await Promise.all(offsets.map((offset) => isFree(port + offset)))).every(Boolean)
        ? String(port)
        : "";
    });
  });
  afterEach(async () => {
    for (const { child } of started) child.kill("SIGTERM");
    await Promise.all(started.map(({ end }) => end));
    rmSync(home, { recursive: true });
  });

  /** Without a PATH, so without openssl. */
  function start(...args: string[]) {
    const child = spawn(...serviceNode([bin, ...args]), {
      ...serviceUser,
      cwd: home,
      env: { HOME: home, PATH: "" },
    });
    let output = "";
    for (const stream of [child.stdout, child.stderr]) stream.on("data", (more) => (output += String(more)));
    const process = { child, end: ended(child), output: () => output };
    started.push(process);
    return process;
  }

  const run = (...args: string[]) => start(...args).end;

  async function serving(...args: string[]) {
    const { child, end, output } = start(...args);
    await until(
      "it serves or ends",
      WITHIN_MS,
      () => output().includes("Ctrl-C stops") || child.exitCode !== null,
    );
    assert.equal(child.exitCode, null, output());
    return { output: output(), stop: () => (child.kill("SIGTERM"), end) };
  }

  /** The mount command is printed, and its port answers the NULL procedure of NFS 4. */
  async function assertServesNfs(output: string, host: string, share: string): Promise<void> {
    const port = Number(base) + 500;
    assert.ok(
      output.includes(`mount -t nfs -o vers=4.1,nosuid,nodev,port=${port} ${host}:/${share} /mnt`),
      output,
    );
    const call = Buffer.alloc(44);
    [0x8000_0028, 7, 0, 2, 100_003, 4].forEach((word, i) => call.writeUInt32BE(word, 4 * i));
    const socket = createConnection(port, host);
    socket.write(call);
    const [reply] = (await once(socket, "data")) as [Buffer];
    socket.destroy();
    assert.deepEqual([reply.readUInt32BE(4), reply.readUInt32BE(8), reply.readUInt32BE(12)], [7, 1, 0]);
  }

  it("is served by up, also a second time, and by another cluster only with --adopt", async () => {
    const up = ["up", "--base-port", base, "--share", "pictures=./photos"];
    const cat = async () =>
      (await run("--endpoints", `127.0.0.1:${base}`, "files", "cat", "pictures:/old.txt")).stdout;
    const first = await serving(...up, "--share", "music", "--nfs");
    await assertServesNfs(first.output, "127.0.0.1", "music");
    assert.match(
      first.output,
      /^share pictures: .*photos\n.*adds hidden[^]*mount -t cifs \/\/127.0.0.1\/music /,
    );
    assert.equal(await cat(), "was here before");
    await until("the cluster has marked it", WITHIN_MS, () =>
      readdirSync(at("photos", ".holdfast")).some((name) => name.startsWith("share-")),
    );
    await first.stop();

    const other = await run(...up, "--data", "other");
    assert.match(other.stderr, /^holdfast: .*share of another cluster.* add --adopt\n$/);
    for (const more of [[], ["--data", "other", "--adopt"]]) {
      const again = await serving(...up, ...more);
      assert.doesNotMatch(again.output, /mount -t nfs/);
      assert.equal(await cat(), "was here before");
      await again.stop();
    }
  });

  async function download(host: string, path: string, offset = 300): Promise<string> {
    const password = readFileSync(at("state", "first-password"), "utf8").trim();
    const ca = readFileSync(at("state", "certs", "ca.crt"));
    const request = get(`https://${host}:${Number(base) + offset}/${path}`, {
      ca,
      auth: `admin:${password}`,
      agent: false,
    });
    const [response] = (await once(request, "response")) as [IncomingMessage];
    return text(response);
  }

  it("is served by serve at a new address and beside a second one, with its users and edits", async () => {
    const serve = (name: string, address: string) => [
      "serve",
      name,
      "--address",
      address,
      "--base-port",
      base,
      "--data",
      "state",
    ];
    const first = await serving(...serve("photos", "127.0.0.2"));
    assert.doesNotMatch(first.output, /no watchdog/);
    await first.stop();
    appendFileSync(at("state", "n1", "node.yaml"), "# mine\n");
    writeFileSync(at("music", "song.txt"), "la");
    giveToService(home);

    const second = await serving(...serve("music", "127.0.0.3"), "--nfs", "127.0.0.0/8=user:admin");
    await assertServesNfs(second.output, "127.0.0.3", "music");
    assert.match(second.output, /the address is now 127.0.0.3; it was 127.0.0.2/);
    assert.equal(await download("127.0.0.3", "photos/old.txt"), "was here before");
    assert.equal(await download("127.0.0.3", "music/song.txt"), "la");
    const { advice } = JSON.parse(await download("127.0.0.3", "directories", 400)) as { advice: string };
    assert.match(advice, /holdfast serve DIRECTORY --data .*state$/);
    assert.ok(second.output.includes(advice));
    assert.match(readFileSync(at("state", "n1", "node.yaml"), "utf8"), /# mine\n/);
  });

  it("is served with TLS and a first user, and keeps a handle and its lock while that grows into a cluster", async () => {
    const serve = ["serve", "photos", "--address", "127.0.0.1", "--base-port", base, "--data", "state"];
    await (await serving(...serve)).stop();
    const first = await serving(...serve);
    assert.match((await run(...serve)).stderr, /is being served already/);
    assert.equal(await download("127.0.0.1", "photos/old.txt"), "was here before");

    const { tls } = makeContext({}, {}, at("state", "context.yaml"));
    assert.ok(tls);
    const nodes = [1, 2, 3].map((i) => `127.0.0.${i}:${base}`);
    const session = await connect({ nodes, tls, deadlineMs: WITHIN_MS });
    try {
      const handle = await session.open("photos:/new.txt", { disposition: "create", access: "all" });
      await handle.lock({ offset: 0, length: 3 });
      await handle.write(0, Buffer.from("one"));
      const files = [
        "--tls-ca=state/certs/ca.crt",
        "--tls-cert=state/certs/admin.crt",
        "--tls-key=state/certs/admin.key",
      ];
      let third: ReturnType<typeof start> | undefined;
      for (const i of [2, 3]) {
        const added = await run("add-host", `n${i}=127.0.0.${i}`, "--dir", "state");
        assert.equal(added.code, 0, added.stderr);
        // In place of install, which only the lab may run.
        third = start("node", "--config", `state/n${i}/node.yaml`, "--set", `data=${at(`n${i}`)}`);
        await until(
          `n${i} is ready`,
          WITHIN_MS,
          async () => (await fetch(`http://127.0.0.${i}:${Number(base) + 100}/readyz`)).ok,
        );
        await until(`n${i} votes`, WITHIN_MS, async () => {
          const { code } = await run("--endpoints", nodes.join(","), ...files, "members", "promote", `n${i}`);
          return code === 0 || code === 6;
        });
      }
      // n3 loses its data. The bundles keep the id that its configuration has.
      const members = (...args: string[]) =>
        run("--endpoints", nodes.join(","), ...files, "members", ...args);
      third?.child.kill("SIGKILL");
      await until("n3 is replaced", WITHIN_MS, async () => (await members("replace", "n3")).code === 0);
      start("node", "--config", "state/n3/node.yaml", "--set", `data=${at("n3-again")}`);
      await until("n3 votes again", WITHIN_MS, async () =>
        /^n3 +4 +\S+ +yes/m.test((await members()).stdout),
      );
      assert.equal((await run("add-host", "n4=127.0.0.4", "--dir", "state")).code, 0);
      assert.match(readFileSync(at("state", "n4", "node.yaml"), "utf8"), /name: n3,?\s+raftId: 3\b/);
      await first.stop();
      await handle.write(3, Buffer.from("two"));
      assert.notEqual(session.owner, "n1");
      await handle.unlock({ offset: 0, length: 3 });
      await handle.close();
      assert.equal(readFileSync(at("photos", "new.txt"), "utf8"), "onetwo");
    } finally {
      session.abandon();
    }
  });
});

import assert from "node:assert/strict";
import { type ChildProcess, execFileSync, spawn, spawnSync } from "node:child_process";
import { X509Certificate } from "node:crypto";
import { once } from "node:events";
import { appendFileSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { connect as connectTls } from "node:tls";
import { demoPassword, USERS_FILE } from "../../src/cli/demo-user.js";
import { connect } from "../../src/client/index.js";
import { bin, ended, freePorts, TestCluster, until } from "./cluster.js";

const WITHIN_MS = 90_000;
const SECRET = "open-sesame";

/** The commands of docs/operating/operations.md, in the order of a cluster's life. Those of its worst days: disasters.test.ts. */
describe("an operator's commands on three nodes", function () {
  this.timeout(300_000);
  let cluster: TestCluster;
  let davPort = 0;
  let tlsFlags: string[] = [];
  const children: ChildProcess[] = [];
  const at = (...names: string[]) => join(cluster.folder, ...names);
  const pem = (name: string) => readFileSync(at("certs", name));
  const readyz = async () => (await fetch(`http://${cluster.node("n1").http}/readyz`)).text();

  /** Begins a command; `says` waits for its output. */
  function begin(...args: string[]) {
    const flags = ["--endpoints", cluster.endpoints, "--timeout", "100s", ...tlsFlags];
    const child = spawn(process.execPath, [bin, ...flags, ...args], { cwd: cluster.folder });
    children.push(child);
    const end = ended(child);
    let said = "";
    child.stdout.on("data", (text: string) => (said += text));
    const says = (what: RegExp) => until(`${args[0]} says ${what}`, WITHIN_MS, () => what.exec(said));
    return { child, end, says };
  }

  /** What a command prints that ends well. */
  async function done(...args: string[]): Promise<string> {
    const { code, stdout, stderr } = await begin(...args).end;
    assert.equal(code, 0, `${args.join(" ")}: ${stdout}${stderr}`);
    return stdout;
  }

  async function items(...args: string[]): Promise<Record<string, string>[]> {
    const { stdout, stderr } = await begin(...args, "-o", "json").end;
    assert.notEqual(stdout, "", stderr);
    return JSON.parse(stdout).items;
  }

  /** Gives a node other ports, in the configurations of `told`. */
  async function move(name: string, told: readonly string[]): Promise<void> {
    const node = cluster.node(name);
    const [grpc = "", http = ""] = (await freePorts(2)).map((port) => `127.0.0.1:${port}`);
    const entry = new RegExp(`(raftId: ${node.raftId}\\s+grpc: )\\S+(\\s+http: )\\S+`);
    for (const { config } of told.map((each) => cluster.node(each)))
      writeFileSync(
        config,
        readFileSync(config, "utf8").replace(entry, (_, a, b) => a + grpc + b + http),
      );
    Object.assign(node, { grpc, http });
  }

  before(async function () {
    if (spawnSync("openssl", ["version"]).status !== 0) {
      console.error("SKIPPED: an operator's commands, because openssl is not installed");
      this.skip();
    }
    cluster = await TestCluster.create();
    await demoPassword(cluster.folder);
    [davPort = 0] = await freePorts(1);
  });
  after(async () => {
    for (const child of children) child.kill("SIGKILL");
    await cluster?.destroy();
  });

  it("certs makes all that a first cluster needs", async () => {
    assert.match(await done("certs", "authority"), /ca\.crt, good until/);
    await Promise.all([
      ...["n1", "n2", "n3", "dav"].map((name) => done("certs", "node", name, "127.0.0.1")),
      done("certs", "operator", "alice"),
      done("certs", "user", "billing"),
    ]);
    assert.match(await done("certs"), /^n1 +[\d-]+ +39\d +127\.0\.0\.1/m);
    const ca = at("certs", "ca.crt");
    const of = (name: string) => ({ cert: at("certs", `${name}.crt`), key: at("certs", `${name}.key`) });
    // It fails every other time, which puts its arguments into the log.
    const script = `rmdir ${at("fenced")} || ! mkdir ${at("fenced")}`;
    for (const { name, config } of cluster.nodes) {
      const dav = { listen: `127.0.0.1:${davPort}`, certificate: of("dav").cert, key: of("dav").key };
      const settings = {
        tls: { ca, ...of(name), operators: ["alice"] },
        users: at(USERS_FILE),
        fence: { command: ["sh", "-c", script, `admin:${SECRET}@{node}`] },
        ...(name === "n1" ? { dav } : {}),
      };
      for (const [key, value] of Object.entries(settings))
        appendFileSync(config, `${key}: ${JSON.stringify(value)}\n`);
    }
    tlsFlags = ["--tls-ca", ca, "--tls-cert", of("alice").cert, "--tls-key", of("alice").key];
  });

  it("check host sees the share of the others, their clocks, and ports that are taken", async () => {
    const check = async (name: string) => {
      const rows = await items("check", "host", "--config", cluster.node(name).config);
      return rows.map((row) => `${row["check"]}: ${row["result"]}: ${row["text"]}`).join("\n");
    };
    assert.match(await check("n1"), /share demo: warn: no probe file of n2 and n3 is visible here/);
    assert.match(await check("n2"), /fsync takes [\d.]+ ms.*\nport for grpc: ok/);
    assert.match(await check("n3"), /share demo: ok: all members have the same share/);
    cluster.startAll();
    await cluster.untilReady();
    await until("it finds that the nodes run", WITHIN_MS, async () => {
      const found = await check("n1");
      for (const kind of ["grpc", "http", "dav"])
        assert.match(found, new RegExp(`${kind}: fail: .* is in use`));
      assert.match(found, /member n2: ok: .*the clocks agree/);
      return true;
    });
  });

  it("SIGHUP reads users and certificates anew, and /readyz tells of one that ends", async () => {
    await until("nothing is wrong", WITHIN_MS, async () => (await readyz()) === "ok\n");
    // No file has changed, so it is not the regular look that reads them.
    cluster.signal("n1", "SIGHUP");
    for (const what of ["the users file was read again", "the WebDAV certificate was reloaded"])
      await until(what, WITHIN_MS, () => cluster.log("n1").includes(what));

    const authority = pem("ca.crt");
    const shorten = ["x509", "-signkey", at("certs", "ca.key"), "-days", "3"];
    writeFileSync(
      at("certs", "ca.crt"),
      execFileSync("openssl", shorten, { input: authority, stdio: "pipe" }),
    );
    cluster.signal("n1", "SIGHUP");
    await until("it warns", WITHIN_MS, async () =>
      /^ok\nwarning: the certificate expires at/.test(await readyz()),
    );

    writeFileSync(at("certs", "ca.crt"), authority);
    await done("certs", "node", "dav");
    for (const { name } of cluster.nodes) cluster.signal(name, "SIGHUP");
    await until("it warns no more", WITHIN_MS, async () => (await readyz()) === "ok\n");
    await until("WebDAV shows the new one", WITHIN_MS, async () => {
      const socket = connectTls({ host: "127.0.0.1", port: davPort, ca: authority });
      await once(socket, "secureConnect");
      const { raw } = socket.getPeerCertificate();
      socket.destroy();
      return raw.equals(new X509Certificate(pem("dav.crt")).raw);
    });
  });

  it("status --watch ends at Ctrl-C, however long it meant to wait", async () => {
    const watch = begin("status", "--watch", "3600");
    await watch.says(/^n3 /m);
    watch.child.kill("SIGINT");
    await until("it has ended", WITHIN_MS, () => watch.child.exitCode !== null);
    assert.match(String(watch.child.exitCode), /^[034]$/);
  });

  // It holds its lock through the next tests.
  let holder: ReturnType<typeof begin>;
  let token = 0;
  const owner = async () =>
    (await items("sessions")).find((row) => /pid/.test(row["client"] ?? ""))?.["owner"] ?? "";

  it("lock runs a command, with a token in its environment", async () => {
    holder = begin(
      "lock",
      "--life",
      "5m",
      "nightly",
      "--",
      "sh",
      "-c",
      "echo $HOLDFAST_TOKEN; read line; exit 42",
      SECRET,
    );
    token = Number((await holder.says(/^\d+\n/))[0]);
  });

  it("pause keeps its session at a node that is away, until resume; status --watch shows it", async () => {
    const watch = begin("status", "--watch", "1");
    assert.match(await done("pause", "--for", "1h", "--reason", "rack 2"), /^failovers are paused until 20/);
    await watch.says(/failovers are paused for .*rack 2/);
    const away = await owner();
    await cluster.kill(away);
    // Three tables span two leases.
    await watch.says(new RegExp(`(^${away} .*unreachable[^]*?){3}`, "m"));
    watch.child.kill("SIGINT");
    assert.equal(await owner(), away);
    assert.equal(await done("resume"), "failovers are resumed\n");
    await until("the session has moved", WITHIN_MS, async () => (await owner()) !== away);
    assert.match(String((await watch.end).code), /^[34]$/);
  });

  it("members update lets the others find that node at another address", async () => {
    const node = cluster.nodes.find(({ name }) => !cluster.isRunning(name));
    assert.ok(node);
    await move(node.name, [node.name]);
    const said = await done("members", "update", node.name, "--grpc", node.grpc, "--http", node.http);
    assert.ok(said.startsWith(`${node.name} now has the address ${node.grpc}`), said);
    assert.ok(JSON.stringify(await items("members")).includes(node.grpc));
    cluster.startNode(node.name);
    await cluster.untilReady();
  });

  it("debug bundle has state, metrics and logs, and no secret", async () => {
    const tls = { ca: pem("ca.crt"), cert: pem("billing.crt"), key: pem("billing.key") };
    const session = await connect({ nodes: cluster.endpoints.split(","), tls, deadlineMs: WITHIN_MS });
    await session.writeFile("demo:/private", SECRET);
    await session.close();
    const node = cluster.nodes.find(({ name }) => cluster.log(name).includes("the fence command did not"));
    assert.ok(node);
    assert.match(await done("debug", "bundle", "b.tgz", "--config", node.config), /^b\.tgz: \d+ files/);
    const all = execFileSync("tar", ["-xzOf", at("b.tgz")], { encoding: "utf8", maxBuffer: 2 ** 26 });
    for (const wanted of ["holdfast_raft_term", "the fence command did not", '"principal": "alice"'])
      assert.ok(all.includes(wanted), wanted);
    const hashes = readFileSync(at(USERS_FILE), "utf8").match(/[\w+/]{32,}/g);
    assert.ok(hashes);
    assert.match(all, /"clientName": ".*: sh"/, "the command of a lock, without its arguments");
    const secrets = [SECRET, "PRIVATE KEY", ...hashes];
    const tells = (line: string) =>
      /"resumeToken": "[^"]/.test(line) || secrets.some((each) => line.includes(each));
    assert.deepEqual(all.split("\n").filter(tells), []);
  });

  it("lock runs no second one, passes the exit code on, and ends a command whose lock is lost", async () => {
    const rejected = await begin("lock", "--wait", "0", "nightly", "--", "echo", "ran").end;
    assert.match(rejected.stderr, /nightly is held by another client; nothing was run/);
    assert.deepEqual([rejected.code, rejected.stdout], [124, ""]);
    const next = begin("lock", "nightly", "--", "sh", "-c", "echo $HOLDFAST_TOKEN; read line");
    holder.child.stdin.end("\n");
    assert.equal((await holder.end).code, 42);
    assert.ok(Number((await next.says(/^\d+\n/))[0]) > token);
    const [lock] = await items("locks");
    await done("handles", "close", lock?.["handle"] ?? "", "--reason", "test");
    const lost = await next.end;
    assert.match(lost.stderr, /lock nightly was lost, and sh was terminated/);
    assert.equal(lost.code, 4);
  });

  it("all hosts move at once, and come up with the new addresses in their files", async () => {
    const names = cluster.nodes.map(({ name }) => name);
    await Promise.all(names.map((name) => cluster.kill(name, "SIGTERM")));
    for (const name of names) await move(name, names);
    cluster.startAll();
    await cluster.untilReady();
    await until("the cluster knows where they are", WITHIN_MS, async () => {
      const members = JSON.stringify(await items("members"));
      return cluster.nodes.every(({ grpc }) => members.includes(grpc));
    });
    assert.match(await done("files", "ls", "demo:/"), /private/);
  });

  it("no line in the logs of all this has a field twice", () => {
    for (const { name } of cluster.nodes)
      for (const line of cluster.log(name).split("\n").slice(0, -1))
        assert.equal(JSON.stringify(JSON.parse(line)), line);
  });
});

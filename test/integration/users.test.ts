import assert from "node:assert/strict";
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, mkdirSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { request } from "node:http";
import { connect as connectTcp } from "node:net";
import { join } from "node:path";
import { askAny, askOne } from "../../src/admin/ask.js";
import { useTls } from "../../src/admin/endpoint.js";
import { connect } from "../../src/client/index.js";
import { frameOf, Framer } from "../../src/protocols/smb/wire/frames.js";
import { STATUS_USER_SESSION_DELETED } from "../../src/protocols/smb/wire/status.js";
import { formatHash, hashPassword, ntHash, tokenDigest } from "../../src/auth/users/passwords.js";
import { SmbTalker } from "../../src/testing/smb/talker.js";
import { ask, lock } from "../protocols/webdav/ask.js";
import { type CertificateFiles, TestAuthority } from "./certificates.js";
import { bin, ended, freePorts, TestCluster, until } from "./cluster.js";

/** A mere bound. test/protocols/users/revocation.test.ts holds the promise of 5 s, on a clock of its own. */
const WITHIN_MS = 60_000;
/** No failover shall end a session in place of the revocation, however loaded the machine is. */
const LONG_LEASE = { leaseMs: 10_000 };

const pem = ({ ca, cert, key }: CertificateFiles) => ({
  ca: readFileSync(ca),
  cert: readFileSync(cert),
  key: readFileSync(key),
});

describe("users and rights of a cluster with TLS and no users file", function () {
  this.timeout(300_000);
  let cluster: TestCluster;
  let certificate: Record<string, CertificateFiles>;
  let ports: number[];
  let hashes: string[] = [];
  const closers: (() => unknown)[] = [];
  const plain = new Map<string, string>();
  const files = (name: string) => certificate[name] ?? assert.fail(name);
  const dav = (node: number, path = "") => `http://127.0.0.1:${ports[3 + node]}/demo/${path}`;
  const asked = () => ({ endpoints: cluster.endpoints.split(","), timeoutMs: WITHIN_MS });

  /** Writes the configuration of every node. */
  function configure(operators = "ops", ofShare = ""): void {
    cluster.nodes.forEach(({ name, config }, i) => {
      const { ca, cert, key } = files(name);
      if (!plain.has(name)) plain.set(name, readFileSync(config, "utf8"));
      const lines = [
        plain.get(name)?.replace("adopt: always", `adopt: always\n    ${ofShare}`),
        `tls: { ca: ${ca}, cert: ${cert}, key: ${key}, operators: [${operators}] }`,
        `smb: { listen: "127.0.0.1:${ports[i]}" }`,
        `dav: { listen: "127.0.0.1:${ports[3 + i]}" }\n`,
      ];
      writeFileSync(config, lines.join("\n"));
    });
  }

  /** A command of the operator against n1 alone; answers its output. */
  async function holdfast(args: readonly string[], input = ""): Promise<string> {
    const { ca, cert, key } = files("ops");
    const flags = ["--tls-ca", ca, "--tls-cert", cert, "--tls-key", key, "--timeout", "100s"];
    const child = spawn(process.execPath, [bin, "--endpoints", cluster.node("n1").grpc, ...flags, ...args]);
    child.stdin.end(input);
    const { code, stdout, stderr } = await ended(child);
    assert.equal(code, 0, stderr);
    return stdout;
  }

  function loggedOn(node: number, user: string, password: string): Promise<SmbTalker> {
    return until(`${user} logs on`, WITHIN_MS, async () => {
      const socket = connectTcp(ports[node] ?? 0, "127.0.0.1");
      closers.push(() => socket.destroy());
      await once(socket, "connect");
      const smb = new SmbTalker((message) => void socket.write(Buffer.concat([frameOf([message]), message])));
      const framer = new Framer((message) => smb.receive(message));
      socket.on("data", (bytes) => framer.take(bytes));
      for (const event of ["error", "close"]) socket.on(event, () => smb.end());
      await smb.negotiate();
      return (await smb.logon(user, password)) === 0 && (await smb.connectTree()).status === 0 ? smb : null;
    });
  }

  const responses = (status: number, ...args: Parameters<typeof ask>) =>
    until(
      `${args[0]} ${args[1]} gets ${status}`,
      WITHIN_MS,
      async () => (await ask(...args)).status === status,
    );
  const BEN = { user: "ben", password: "of ben", body: "new" };

  before(async () => {
    cluster = await TestCluster.create(3, LONG_LEASE);
    ports = await freePorts(6);
    mkdirSync(join(cluster.folder, "certificates"));
    const authority = new TestAuthority(join(cluster.folder, "certificates"));
    certificate = Object.fromEntries(
      ["n1", "n2", "n3", "ops", "app"].map((name) => [name, authority.issue(name)]),
    );
    configure();
    cluster.startAll();
    await cluster.untilReady();
    useTls(pem(files("ops")));
    await until(
      "the cluster has level 4",
      WITHIN_MS,
      async () => (await askAny(asked(), "GetStatus")).clusterLevel >= 4,
    );
    const password = formatHash(await hashPassword(BEN.password, new Uint8Array(16).fill(7)));
    hashes = [
      ntHash(BEN.password).toString("hex"),
      ntHash(BEN.password).toString("base64"),
      password.slice(-43),
    ];
    writeFileSync(join(cluster.folder, "users"), `ben:${hashes[0]}:${password}\n`, { mode: 0o600 });
    assert.match(
      await holdfast(["users", "import", join(cluster.folder, "users")]),
      /^1 of 1 users imported/,
    );
    await holdfast(["users", "passwd", "anna"], "right\n");
  });
  after(async () => {
    useTls(undefined);
    for (const close of closers) await close();
    await cluster?.destroy();
  });

  it("end the lock and the upload of a withdrawn token, and the rest with the password", async () => {
    const password = (await holdfast(["users", "token", "anna", "phone"])).trim();
    hashes.push(tokenDigest(password));
    await responses(200, "HEAD", dav(1), { password });
    await lock(dav(1, "phone.txt"), { password });
    await lock(dav(1, "desk.txt"));
    const headers = { "content-length": "2", expect: "100-continue" };
    const upload = request(dav(1, "upload.txt"), {
      method: "PUT",
      auth: `anna:${password}`,
      headers,
      agent: false,
    });
    const cut = once(upload, "error");
    await once(upload, "continue");
    upload.write("a");
    const smb = await loggedOn(2, "anna", "right");
    assert.equal((await smb.create("mounted.txt", { sharing: 0 })).status, 0);

    await holdfast(["users", "token", "anna", "phone", "--remove"]);
    await cut;
    await responses(204, "PUT", dav(0, "phone.txt"), BEN);
    for (const name of ["desk.txt", "mounted.txt"])
      assert.equal((await ask("PUT", dav(0, name), BEN)).status, 423, name);
    assert.equal(existsSync(join(cluster.share, "upload.txt")), false);

    await holdfast(["users", "passwd", "anna"], "another\n");
    for (const name of ["desk.txt", "mounted.txt"]) await responses(204, "PUT", dav(0, name), BEN);
    assert.equal((await smb.connectTree()).status, STATUS_USER_SESSION_DELETED);
    assert.equal((await ask("HEAD", dav(1))).status, 401);
  });

  it("follow the configuration file: shares and operators", async () => {
    const session = await connect({
      nodes: asked().endpoints,
      tls: pem(files("app")),
      deadlineMs: WITHIN_MS,
    });
    closers.push(() => session.close().catch(() => {}));
    const handle = await session.open("demo:/app.txt", { disposition: "open-if", shareMode: {} });
    await responses(423, "PUT", dav(0, "app.txt"), BEN);
    useTls(pem(files("app")));
    await assert.rejects(askAny(asked(), "ListUsers"), /operator/);
    await assert.rejects(askAny(asked(), "ChangeUser", { name: "ben", action: "remove" }), /operator/);
    await assert.rejects(askAny(asked(), "ImportUsers"), /operator/);

    configure("ops, app", "users: [user:ben]");
    await responses(204, "PUT", dav(0, "app.txt"), BEN);
    await assert.rejects(handle.write(0, Buffer.from("late")));
    for (const { grpc } of cluster.nodes)
      await until("app is an operator", WITHIN_MS, () => askOne(grpc, "ListUsers", {}, WITHIN_MS));

    const { config, grpc } = cluster.node("n1");
    writeFileSync(config, "shares: [");
    cluster.signal("n1", "SIGHUP");
    await until("status tells", WITHIN_MS, async () =>
      /node\.yaml, line 1.*previous permissions remain/.test(
        (await askOne(grpc, "GetStatus", {}, WITHIN_MS)).errors.join(),
      ),
    );
    assert.equal((await ask("PUT", dav(0, "anna.txt"), { password: "another", body: "" })).status, 403);
    configure();
  });

  it("show no hash in a bundle, in a log or to other users of the host", async () => {
    const bundle = join(cluster.folder, "bundle.tgz");
    await holdfast(["debug", "bundle", bundle, "--config", cluster.node("n1").config]);
    const text =
      execFileSync("tar", ["-xzOf", bundle], { encoding: "utf8" }) + cluster.log("n2") + cluster.log("n3");
    assert.match(text, /user ben imported/);
    assert.equal(statSync(join(cluster.node("n1").data, "db")).mode & 0o007, 0);
    for (const hash of hashes) assert.ok(!text.includes(hash), hash);
  });

  it("come back with a snapshot, also at a member that gets the state from the others", async () => {
    const snapshot = join(cluster.folder, "snapshot");
    await holdfast(["snapshot", "save", snapshot]);
    for (const { name, data } of cluster.nodes) {
      await cluster.kill(name);
      rmSync(join(data, "db"), { recursive: true });
    }
    await Promise.all(
      ["n1", "n2"].map((name) =>
        holdfast(["snapshot", "restore", snapshot, "--config", cluster.node(name).config, "--yes"]),
      ),
    );
    configure();
    cluster.startAll();
    await cluster.untilReady();
    for (const node of [0, 2]) await loggedOn(node, "anna", "another");
    await holdfast(["users", "remove", "anna"]);
    assert.match(await holdfast(["users", "list"]), /^NAME.*SOURCE\nben +user:ben +yes +yes .*cluster\n$/);
  });
});

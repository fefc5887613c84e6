import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import type { IncomingMessage } from "node:http";
import { request as httpsRequest } from "node:https";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { Client, credentials, Metadata, type ServiceError } from "@grpc/grpc-js";
import { demoPassword, USERS_FILE } from "../../src/cli/demo-user.js";
import { clientSecurity } from "../../src/client/connection/grpc-network.js";
import { FORWARDED, ON_BEHALF_OF } from "../../src/protocols/grpc/forward.js";
import { fromServiceError } from "../../src/wire/grpc-errors.js";
import type { v1 } from "../../src/wire/index.js";
import { services } from "../../src/wire/services.js";
import {
  connect,
  connectKeys,
  ErrorCode,
  GrpcClientNetwork,
  HoldfastError,
  processRuntime,
  type ResumeKeys,
} from "../../src/client/index.js";
import { type CertificateFiles, TestAuthority } from "./certificates.js";
import { freePorts, run, TestCluster, until } from "./cluster.js";

const pem = (files: CertificateFiles) => ({
  ca: readFileSync(files.ca),
  cert: readFileSync(files.cert),
  key: readFileSync(files.key),
});

const flags = (files: CertificateFiles) => [
  "--tls-ca",
  files.ca,
  "--tls-cert",
  files.cert,
  "--tls-key",
  files.key,
];

/** One unary call of a thin client; `claim`: says besides in whose name it was passed on. */
function fileCall<Reply>(
  address: string,
  files: CertificateFiles,
  method: string,
  request: object,
  claim?: string,
): Promise<Reply> {
  const definition = services.FileService[method];
  assert.ok(definition);
  const { ca, cert, key } = pem(files);
  const client = new Client(address, credentials.createSsl(ca, key, cert));
  const metadata = new Metadata();
  if (claim !== undefined) {
    metadata.set(FORWARDED, claim);
    metadata.set(ON_BEHALF_OF, Buffer.from(claim));
  }
  return new Promise<Reply>((resolve, reject) => {
    client.makeUnaryRequest(
      definition.path,
      definition.requestSerialize,
      definition.responseDeserialize,
      request,
      metadata,
      { deadline: Date.now() + 60_000 },
      (error: ServiceError | null, reply: unknown) =>
        error === null ? resolve(reply as Reply) : reject(fromServiceError(error)),
    );
  }).finally(() => client.close());
}

/** A session of single calls at one node. */
async function thinSession(address: string, files: CertificateFiles): Promise<v1.ICallContext> {
  const clientGuid = new Uint8Array(16).fill(7);
  const request = { clientGuid, clientName: "thin", protocolVersion: 1 };
  const info = await fileCall<v1.ISessionInfo>(address, files, "OpenSession", request);
  const { sessionId, resumeToken } = info;
  return { sessionId: sessionId ?? 0, clientGuid, resumeToken: resumeToken ?? null, protocolVersion: 1 };
}

describe("a cluster with TLS", function () {
  this.timeout(300_000);
  let cluster: TestCluster;
  let authority: TestAuthority;
  let alice: CertificateFiles;
  let operator: CertificateFiles;
  let consolePort = 0;
  let password = "";
  /** The certificates of the nodes hold no IP address, so everything goes by name. */
  const byName = (addresses: string) => addresses.replaceAll("127.0.0.1", "localhost");

  before(async function () {
    if (spawnSync("openssl", ["version"]).status !== 0) {
      console.error("SKIPPED: TLS of a cluster, because openssl is not installed");
      this.skip();
    }
    cluster = await TestCluster.create();
    const directory = join(cluster.folder, "certificates");
    mkdirSync(directory);
    authority = new TestAuthority(directory);
    alice = authority.issue("alice");
    operator = authority.issue("ops");
    [consolePort = 0] = await freePorts(1);
    password = (await demoPassword(cluster.folder)) ?? "";
    const users = join(cluster.folder, USERS_FILE);
    const settings = `users: ${users}\nconsole: { listen: "localhost:${consolePort}", operators: [demo] }\n`;
    for (const node of cluster.nodes) {
      const { ca, cert, key } = authority.issue(node.name, "DNS:localhost");
      const plain = readFileSync(node.config, "utf8").replaceAll("127.0.0.1", "localhost");
      const tls = `tls: { ca: ${ca}, cert: ${cert}, key: ${key}, operators: [ops, root], keyGroups: { mail: [mail-a, mail-b] } }\n`;
      writeFileSync(node.config, plain + tls + (node.name === "n1" ? settings : ""));
    }
    cluster.startAll();
    await cluster.untilReady();
  });

  after(() => cluster?.destroy());

  it("keeps the resume keys of a private group from every other certificate but an operator's", async () => {
    const nodes = byName(cluster.endpoints).split(",");
    const opened: ResumeKeys[] = [];
    // openssl blocks this process, and a node closes the connections of a client that does not respond to its pings.
    const issued = new Map(
      ["mail-a", "mail-b", "web", "intruder"].map((name) => [name, authority.issue(name)]),
    );
    const filesOf = (name: string) => issued.get(name) ?? assert.fail(name);
    const server = (name: string, group: string) => {
      const tls = pem(filesOf(name));
      opened.push(
        connectKeys({ nodes, tls, server: name, group, leaseMs: 10_000, onRecall: () => undefined }),
      );
      return opened.at(-1) as ResumeKeys;
    };
    const cli = async (files: CertificateFiles, ...args: string[]) => {
      const { stdout, stderr } = await run(["--endpoints", nodes.join(), ...flags(files), ...args]);
      return stdout + stderr;
    };
    const denied = (error: HoldfastError) => error.code === ErrorCode.PERMISSION_DENIED;
    const network = new GrpcClientNetwork(processRuntime().clock, clientSecurity(pem(alice)));
    const watched: string[] = [];
    try {
      let fromRevision = 0;
      const onMessage = ({ events, progressRevision }: v1.IWatchResponse) => {
        fromRevision = progressRevision || fromRevision;
        watched.push(
          ...(events ?? []).map(
            (event) => `${event.kind} ${event.text} ${event.effect?.key} ${event.operation?.items?.[0]?.key}`,
          ),
        );
      };
      let ended = "";
      // A node ends its watches during a long election, and a watcher then goes on from its revision.
      const watch = () => network.openWatch(nodes[0] ?? "", { fromRevision }, { onMessage, onClosed });
      const onClosed = (reason: string): unknown =>
        reason.includes("NO_QUORUM") ? watch() : (ended = reason);
      watch();
      await until("the watch stands", 60_000, () => fromRevision > 0);
      const [owner, peer, stranger] = [
        server("mail-a", "mail"),
        server("mail-b", "mail"),
        server("web", "web"),
      ];
      await Promise.all([owner.claim("secret-name", Buffer.from("secret-state")), peer.register()]);
      assert.match(await cli(operator, "transfer", "--key", "secret-name"), /is done/);
      const { epoch, state } = (await owner.get("secret-name")) ?? {};
      assert.equal(Buffer.from(state ?? []).toString(), "secret-state");
      await assert.rejects(stranger.get("secret-name"), denied);
      await assert.rejects(stranger.claim("secret-name", Buffer.of(), { expectEpoch: epoch ?? 0 }), denied);
      await assert.rejects(server("intruder", "mail").register(), denied);
      await assert.rejects(server("mail-a", "web").register(), denied);
      await stranger.claim("public-name", Buffer.of());
      await stranger.leave();
      await until("the watch has the last event", 60_000, () => {
        assert.equal(ended, "");
        return watched.some((text) => /^node-down .*\bweb\b/.test(text));
      });
      assert.deepEqual(
        watched.filter((text) => /secret|public-name/.test(text)),
        [],
      );
      assert.match(await cli(operator, "keys", "--show-state"), /secret-state/);
      assert.match(await cli(filesOf("web"), "keys", "--show-state"), /public-name/);
      assert.doesNotMatch(await cli(alice, "keys"), /public-name/);
      for (const args of [["keys", "--show-state"], ["events"], ["ops", "list", "-o", "json"]])
        assert.doesNotMatch(await cli(alice, ...args), /secret/);
      for (const args of [
        ["explain", "key", "secret-name"],
        ["transfer", "--key", "secret-name", "--dry-run"],
      ])
        assert.match(await cli(alice, ...args), /PERMISSION_DENIED/);
      for (const keys of [owner, peer, stranger]) await keys.leave();
      // Without their servers, these keys would leave the cluster degraded.
      for (const key of ["secret-name", "public-name"])
        assert.match(await cli(operator, "keys", "remove", key, "--yes"), /removed 1 resume key/);
    } finally {
      network.close();
      for (const keys of opened) keys.close();
    }
  });

  it("serves the command line and the library with a certificate, through the death of an owner", async () => {
    await until("all are well", 60_000, async () => {
      const status = await run(["--endpoints", byName(cluster.endpoints), ...flags(alice), "status"]);
      assert.equal(status.code, 0, status.stderr);
      return true;
    });
    const source = join(cluster.folder, "source");
    writeFileSync(source, "carried over TLS");
    const put = await run([
      "--endpoints",
      byName(cluster.endpoints),
      ...flags(alice),
      "files",
      "put",
      source,
      "demo:/tls",
    ]);
    assert.equal(put.code, 0, put.stderr);

    const session = await connect({
      nodes: byName(cluster.endpoints).split(","),
      tls: pem(alice),
      deadlineMs: 60_000,
    });
    const handle = await session.open("demo:/tls");
    const list = await run([
      "--endpoints",
      byName(cluster.endpoints),
      ...flags(alice),
      "sessions",
      "-o",
      "json",
    ]);
    const { items } = JSON.parse(list.stdout) as {
      items: { session: string; owner: string; principal: string }[];
    };
    const own = items.find((item) => item.session === String(session.id));
    assert.equal(own?.principal, "alice");
    await cluster.kill(own?.owner ?? "");
    assert.equal(new TextDecoder().decode(await handle.read(0, 64)), "carried over TLS");
    await handle.close();
    await session.close();
    cluster.startNode(own?.owner ?? "");
    await cluster.untilReady();
  });

  it("refuses who has no certificate, or another authority's", async () => {
    const none = await run(["--endpoints", byName(cluster.endpoints), "--timeout", "2s", "nodes"]);
    assert.notEqual(none.code, 0);
    const directory = join(cluster.folder, "strangers");
    mkdirSync(directory);
    const stranger = new TestAuthority(directory).issue("alice");
    const tls = { ...pem(stranger), ca: readFileSync(alice.ca) };
    await assert.rejects(connect({ nodes: byName(cluster.endpoints).split(","), tls, deadlineMs: 2_000 }));
  });

  it("says so if the nodes have another CA than the caller", async () => {
    const directory = join(cluster.folder, "former");
    mkdirSync(directory);
    const former = flags(new TestAuthority(directory).issue("alice"));
    const caller = ["--endpoints", byName(cluster.endpoints), "--timeout", "2s", ...former];
    for (const command of [["nodes"], ["lock", "job", "--", "true"]])
      assert.match((await run([...caller, ...command])).stderr, /certificate is from another CA/);
  });

  it("says which flag is missing or cannot be read", async () => {
    const part = await run(["--tls-ca", alice.ca, "status"]);
    assert.equal(part.code, 2);
    assert.match(part.stderr, /--tls-cert/);
    const lost = await run(["--tls-ca", "/none", "--tls-cert", alice.cert, "--tls-key", alice.key, "status"]);
    assert.equal(lost.code, 2);
    assert.match(lost.stderr, /--tls-ca \/none cannot be read/);
  });

  it("lets a file server speak for itself alone", async () => {
    const nodes = byName(cluster.endpoints).split(",");
    const own = connectKeys({ nodes, server: "alice", incarnation: 1, tls: pem(alice), deadlineMs: 60_000 });
    const record = await own.claim("tls/key", new Uint8Array([1]));
    assert.equal(record.owner, "alice");
    const other = connectKeys({ nodes, server: "n1", incarnation: 9, tls: pem(alice), deadlineMs: 60_000 });
    await assert.rejects(
      other.claim("tls/other", new Uint8Array([1])),
      (error: HoldfastError) => error.code === ErrorCode.ACCESS_DENIED && /alice/.test(error.message),
    );
    other.close();
    own.close();
  });

  it("lets operators alone change the cluster, and everybody look at it", async () => {
    const as = (files: CertificateFiles, ...args: string[]) =>
      run(["--endpoints", byName(cluster.endpoints), ...flags(files), ...args]);
    const scheduled = async () => {
      const { stdout } = await as(alice, "nodes", "-o", "json");
      const { items } = JSON.parse(stdout) as {
        items: { node: string; cordoned: boolean; draining: boolean }[];
      };
      assert.ok(items.length >= 3, stdout);
      return items.filter(({ cordoned, draining }) => cordoned || draining).map(({ node }) => node);
    };
    assert.deepEqual(await scheduled(), []);
    const changes = [
      ["cordon", "n2", "--reason", "test"],
      ["drain", "n2", "--reason", "test"],
      ["leader", "move"],
      ["members", "remove", "n3"],
      ["ops", "cancel", "nothing"],
    ];
    for (const args of changes) {
      const rejected = await as(alice, ...args);
      assert.equal(rejected.code, 1, `${args.join(" ")}: ${rejected.stdout}${rejected.stderr}`);
      assert.match(rejected.stderr, /"alice" is not an operator's/);
      assert.match(rejected.stderr, /--tls-cert/);
    }
    assert.deepEqual(await scheduled(), []);
    for (const args of [["nodes"], ["failovers"], ["events"], ["members"], ["explain", "leader"]]) {
      const read = await as(alice, ...args);
      assert.equal(read.code, 0, `${args.join(" ")}: ${read.stderr}`);
    }
    const plan = await as(alice, "drain", "n2", "--dry-run");
    assert.doesNotMatch(plan.stderr, /operator/);

    const cordoned = await as(operator, "cordon", "n2", "--reason", "test");
    assert.equal(cordoned.code, 0, cordoned.stderr);
    assert.deepEqual(await scheduled(), ["n2"]);
    const uncordoned = await as(operator, "uncordon", "n2");
    assert.equal(uncordoned.code, 0, uncordoned.stderr);
  });

  it("serves its console over HTTPS, where an operator signs in and acts in the own name", async () => {
    const ask = async (method: string, path: string, body: string) => {
      const headers = { "x-holdfast-console": "1", "content-length": Buffer.byteLength(body) };
      const options = { method, headers, auth: `demo:${password}`, ca: readFileSync(alice.ca) };
      const sent = httpsRequest(`https://localhost:${consolePort}${path}`, options);
      const responded = new Promise<IncomingMessage>((resolve, reject) => {
        sent.on("response", resolve).on("error", reject);
      });
      sent.end(body);
      const response = await responded;
      return `${response.statusCode} ${await text(response)}`;
    };
    assert.equal(await ask("PUT", "/file?path=demo%3A%2Fby-console&replace=1", "hello"), "200 {}");
    const as = ["--endpoints", byName(cluster.endpoints), ...flags(alice), "-o", "json"];
    const { items } = JSON.parse((await run([...as, "sessions"])).stdout) as {
      items: { client: string; principal: string }[];
    };
    assert.equal(items.find(({ client }) => client === "console")?.principal, "user:demo");
    // Past the question whether an operator asks.
    const change = { kind: "take-back", target: "n2" };
    assert.match(await ask("POST", "/change", JSON.stringify(change)), /n2 is not cordoned/);
  });

  it("holds a call that a node passes on to the name of its caller, and believes nobody but nodes", async () => {
    const session = await until("a session is opened", 60_000, () =>
      thinSession(byName(cluster.node("n1").grpc), alice),
    );
    const request = { context: session, share: "demo", path: "tls" };
    const elsewhere = byName(cluster.node("n2").grpc);
    // A node that has stalled past its lease rejects until it holds the next.
    await until("a call is passed on", 60_000, async () => {
      const stat = await fileCall<v1.IStatReply>(elsewhere, alice, "Stat", request);
      return stat.info?.size === 16;
    });
    // A session's number, guid and token are not enough: with another certificate it is not theirs, wherever they ask.
    const mallory = authority.issue("mallory");
    for (const address of [byName(cluster.node("n1").grpc), elsewhere])
      for (const claim of [undefined, "alice"])
        await assert.rejects(
          fileCall(address, mallory, "Stat", request, claim),
          (error: HoldfastError) =>
            error.code === ErrorCode.PERMISSION_DENIED || error.code === ErrorCode.ACCESS_DENIED,
        );
  });

  it("does not link with a peer whose certificate is not its name's", async () => {
    const node = cluster.node("n3");
    await cluster.kill("n3", "SIGTERM");
    const { cert, key } = alice;
    cluster.startNode("n3", "--set", `tls.cert=${cert}`, "--set", `tls.key=${key}`);
    await until("the refusal is logged by a peer", 60_000, () =>
      ["n1", "n2"].some((name) =>
        /alice.*rejected a peer link/.test(readFileSync(join(cluster.node(name).data, "log"), "utf8")),
      ),
    );
    await until("it has heard of the refusal", 60_000, () =>
      /ACCESS_DENIED.*alice.*peer link is down/.test(readFileSync(join(node.data, "log"), "utf8")),
    );
    const ready = await until("it responds", 60_000, () => fetch(`http://${node.http}/readyz`));
    assert.equal(ready.ok, false);
    assert.ok(cluster.isRunning("n3"));
    await cluster.kill("n3");
    cluster.startNode("n3");
    await cluster.untilReady(["n3"]);
  });
});

import assert from "node:assert/strict";
import { type ChildProcess, execFileSync, spawn } from "node:child_process";
import { X509Certificate } from "node:crypto";
import { existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { parse, parseAllDocuments } from "yaml";
import { connect, connectKeys } from "../../src/client/index.js";
import { end, isAlive, isInstalled } from "../lab/processes.js";
import { giveToService, serviceDirectory, serviceNode, serviceUser } from "../service-user.js";
import { itInSoak } from "../soak.js";
import { bin, type Ended, freePorts, run, until } from "./cluster.js";

const root = fileURLToPath(new URL("../../..", import.meta.url));
const CHART = join(root, "deploy", "helm");
const WITHIN_MS = 60_000;

const helm = (...args: string[]) => execFileSync("helm", args, { encoding: "utf8", stdio: "pipe" });

/** The chart's first object of each kind. */
function render(...values: string[]) {
  const text = helm(
    "template",
    "hf",
    CHART,
    "--skip-tests",
    `--set=${["image=holdfast:1", ...values].join()}`,
  );
  const objects = parseAllDocuments(text).map((document) => document.toJS());
  return Object.fromEntries(objects.toReversed().map((object) => [object.kind, object]));
}

describe("the Helm chart", function () {
  this.timeout(3 * WITHIN_MS);
  let directory: string;
  let ports: number[];
  const nodes = new Map<number, { child: ChildProcess; said: string }>();

  const file = (...names: string[]) => join(directory, ...names);
  const endpoint = (ordinal: number) => `localhost:${ports[2 * ordinal]}`;
  const tlsOf = (secret: string) => ({
    caFile: file(secret, "ca.crt"),
    certFile: file(secret, "tls.crt"),
    keyFile: file(secret, "tls.key"),
  });
  const certs = (...args: string[]) => run(["certs", ...args], { cwd: directory });

  /** Writes the ConfigMap's file, with ports of loopback for the Services. */
  function configure(replicas: number): void {
    const text = (render(`replicas=${replicas}`)["ConfigMap"].data["node.yaml"] as string)
      .replaceAll(
        /hf-(\d)\.default\.svc\.cluster\.local:7([45])01/g,
        (_, ordinal, kind) => `localhost:${ports[2 * Number(ordinal) + Number(kind) - 4]}`,
      )
      .replaceAll("/tls/", `${file("hf-tls")}/`);
    writeFileSync(file("node.yaml"), text);
  }

  function start(...ordinals: number[]): void {
    for (const ordinal of ordinals) {
      const env = {
        HOLDFAST_NODE_NAME: `hf-${ordinal}`,
        HOLDFAST_NODE_DATA: file(`data-${ordinal}`),
        HOLDFAST_NODE_LISTEN_GRPC: `127.0.0.1:${ports[2 * ordinal]}`,
        HOLDFAST_NODE_LISTEN_HTTP: `127.0.0.1:${ports[2 * ordinal + 1]}`,
      };
      const child = spawn(...serviceNode([bin, "node", "--config", file("node.yaml")]), {
        ...serviceUser,
        env: { ...process.env, ...env },
        stdio: ["ignore", "ignore", "pipe"],
      });
      const node = { child, said: "" };
      child.stderr.on("data", (text) => (node.said += String(text)));
      nodes.set(ordinal, node);
    }
  }

  const stop = (...ordinals: number[]) =>
    Promise.all(ordinals.map((each) => end(nodes.get(each)?.child, "SIGKILL")));
  const wipe = (ordinal: number) => rmSync(file(`data-${ordinal}`), { recursive: true });

  const untilSaid = (ordinal: number, words: RegExp) =>
    until(`hf-${ordinal} says ${words}`, WITHIN_MS, () => {
      assert.match(nodes.get(ordinal)?.said ?? "", words);
      return true;
    });

  async function exitCodeOf(ordinal: number): Promise<number | null> {
    const { child } = nodes.get(ordinal) ?? assert.fail();
    await until(`hf-${ordinal} ends`, WITHIN_MS, () => !isAlive(child));
    return child.exitCode;
  }

  function holdfast(secret: string, ...args: string[]): Promise<Ended> {
    const env = {
      HOLDFAST_ENDPOINTS: [0, 1, 2].map(endpoint).join(),
      HOLDFAST_TLS_CA: file(secret, "ca.crt"),
      HOLDFAST_TLS_CERT: file(secret, "tls.crt"),
      HOLDFAST_TLS_KEY: file(secret, "tls.key"),
    };
    return run(args, { env });
  }

  /** Waits until the members with these ordinals vote and no others exist; returns their ids. */
  const untilVoters = (...ordinals: number[]) =>
    until(
      `the voters are ${ordinals.join()}`,
      WITHIN_MS,
      async () => {
        const { stdout } = await holdfast("hf-tls", "members", "-o", "json");
        const members: { member: string; raftId: number; voter: boolean; active: boolean }[] =
          JSON.parse(stdout).items;
        members.sort((a, b) => a.member.localeCompare(b.member));
        assert.deepEqual(
          members.map(({ member, voter, active }) => [member, voter, active]),
          ordinals.map((ordinal) => [`hf-${ordinal}`, true, true]),
        );
        return members.map(({ raftId }) => raftId);
      },
      1_000,
    );

  before(async function () {
    if (!isInstalled("helm")) {
      console.log("      SKIPPED: helm is not installed");
      this.skip();
    }
    directory = serviceDirectory("holdfast-chart-");
    ports = await freePorts(10);
    const { stdout } = await certs("kubernetes", "hf", "--new-ca", "--user=app", "--user=other/hf-1");
    for (const { metadata, stringData } of parse(stdout).items) {
      mkdirSync(file(metadata.name));
      for (const [name, text] of Object.entries(stringData))
        writeFileSync(file(metadata.name, name), String(text));
    }
    giveToService(directory);
  });
  afterEach(function () {
    if (this.currentTest?.state === "failed")
      for (const [ordinal, { said }] of nodes) console.log(ordinal, said);
  });
  after(async () => {
    await stop(...nodes.keys());
    if (directory) rmSync(directory, { recursive: true });
  });

  it("passes the lint, has the package's version, and rejects wrong values", () => {
    helm("lint", "--strict", CHART, "--set=image=holdfast:1,podMonitor.enabled=true,tls.issuerRef.name=ca");
    const { version, appVersion } = parse(readFileSync(join(CHART, "Chart.yaml"), "utf8"));
    const ofPackage = JSON.parse(readFileSync(join(root, "package.json"), "utf8")).version;
    assert.deepEqual([version, appVersion], [ofPackage, ofPackage]);
    assert.throws(() => render("replicas=4"), /replicas/);
    assert.throws(() => render("replica=5"), /replica/);
    assert.throws(() => render("image="), /image is not set/);
  });

  it("restarts pods for a change of the configuration, and none for scaling", () => {
    const podOf = (...values: string[]) => render(...values)["StatefulSet"].spec.template;
    const pod = podOf();
    assert.deepEqual(podOf("replicas=7"), pod);
    assert.notDeepEqual(podOf("config.logLevel=warn"), pod);
  });

  it("asks cert-manager for the certificate that holdfast makes", () => {
    const { spec } = render("tls.issuerRef.name=ca")["Certificate"];
    const made = new X509Certificate(readFileSync(file(spec.secretName, "tls.crt")));
    assert.equal(made.subject, `CN=${spec.commonName}`);
    assert.equal(made.subjectAltName, spec.dnsNames.map((name: string) => `DNS:${name}`).join(", "));
  });

  it("gets no second CA by accident, and no client gets the members' certificate", async () => {
    assert.match(
      (await certs("kubernetes", "hf", "--new-ca")).stderr,
      /already has a CA.*leave out --new-ca/,
    );
    assert.match((await certs("kubernetes", "hf", "--folder=elsewhere")).stderr, /has no CA.*--new-ca/);
    const ofLaterRelease = await certs("kubernetes", "hf", "--user=g-members", "--new-ca", "--folder=unmade");
    assert.match(ofLaterRelease.stderr, /g-members is reserved/);
    assert.equal(existsSync(file("unmade")), false);
    assert.match((await certs("node", "app", "localhost")).stderr, /app is a client's certificate/);
    assert.match((await certs("user", "hf-members")).stderr, /is a node's certificate/);
  });

  it("rejects the release names that Kubernetes would reject later", async () => {
    for (const release of ["1h", "a.b", "a".repeat(53)]) {
      assert.match((await certs("kubernetes", release)).stderr, /cannot be the name of a release/);
      assert.throws(
        () => helm("template", release, CHART, "--set=image=x:1"),
        /cannot be the name of a release/,
      );
    }
  });

  it("configures three nodes that share a certificate and grant a lock", async () => {
    configure(3);
    start(0, 1, 2);
    assert.deepEqual(await untilVoters(0, 1, 2), [1, 2, 3]);
    const { stdout, stderr } = await holdfast(
      "hf-user-app",
      "lock",
      "--timeout=60s",
      "job",
      "--",
      "echo",
      "held",
    );
    assert.equal(stdout, "held\n", stderr);
  });

  it("takes no client's certificate for a member's, although it has a member's name", async () => {
    const { stderr } = await holdfast("hf-user-hf-1", "members", "demote", "hf-2");
    assert.match(stderr, /is for operators/);
    const keys = connectKeys({ nodes: [endpoint(0)], server: "hf-1", tls: tlsOf("hf-user-hf-1") });
    await assert.rejects(
      keys.register().finally(() => keys.close()),
      /the call is made as "hf-1"/,
    );
  });

  it("grows to five voters, shrinks by its Job, and grows again on an old volume and a new one", async () => {
    configure(5);
    start(3, 4);
    assert.deepEqual(
      (await untilVoters(0, 1, 2, 3, 4)).toSorted((a, b) => a - b),
      [1, 2, 3, 4, 5],
    );

    // A program whose session is at a member that goes.
    const session = await connect({ nodes: [0, 4].map(endpoint), tls: tlsOf("hf-user-app") });
    try {
      const lock = await session.lock("kept");
      const holder = async () =>
        JSON.parse((await holdfast("hf-tls", "locks", "-o", "json")).stdout).items[0];
      const { session: id, handle } = await holder();
      await holdfast("hf-tls", "transfer", "--session", id, "--to", "hf-4");
      assert.equal((await holder()).owner, "hf-4");

      const { args } = render()["Job"].spec.template.spec.containers[0];
      const { code, stderr } = await holdfast("hf-tls", ...args);
      assert.equal(code, 0, stderr);
      await untilVoters(0, 1, 2);
      await stop(3, 4);
      assert.notEqual(await session.tryLock("another"), null);
      assert.ok(!lock.lost.aborted);
      assert.equal((await holder()).handle, handle);
    } finally {
      await session.close();
    }

    // One is added by an operator, and the other adds itself.
    wipe(4);
    const added = await holdfast("hf-tls", "members", "add", "hf-4", "--grpc", endpoint(4));
    assert.match(added.stdout, /gets its vote once it has caught up/, added.stderr);
    start(3, 4);
    assert.equal(await exitCodeOf(3), 1);
    assert.ok(existsSync(file("data-3", "db.removed")));
    start(3);
    assert.deepEqual(
      (await untilVoters(0, 1, 2, 3, 4)).toSorted((a, b) => a - b),
      [1, 2, 3, 6, 7],
    );
  });

  itInSoak("lets a joiner that has lost its volume in only after members replace", async () => {
    await stop(4);
    wipe(4);
    start(4);
    assert.equal(await exitCodeOf(4), 66);
    await untilSaid(4, /holdfast members replace hf-4/);
    await until("hf-4 is replaced", WITHIN_MS, async () => {
      return (await holdfast("hf-tls", "members", "replace", "hf-4")).code === 0;
    });
    start(4);
    assert.equal((await untilVoters(0, 1, 2, 3, 4)).at(-1), 8);
  });

  it("bootstraps no second cluster while a joiner may have data", async () => {
    await stop(0, 1, 2, 4);
    for (const ordinal of [0, 1, 2, 4]) wipe(ordinal);
    start(0, 1, 2, 4);
    for (const ordinal of [0, 1, 2]) await untilSaid(ordinal, /waits for hf-3: bootstrap requires/);
    await end(nodes.get(4)?.child, "SIGTERM");
    assert.equal(await exitCodeOf(4), 0);
  });

  itInSoak("bootstraps five nodes once all are empty", async () => {
    await stop(3);
    wipe(3);
    start(3, 4);
    assert.deepEqual(
      (await untilVoters(0, 1, 2, 3, 4)).toSorted((a, b) => a - b),
      [1, 2, 3, 4, 5],
    );
  });
});

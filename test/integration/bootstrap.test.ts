import assert from "node:assert/strict";
import { cpSync, existsSync, readFileSync, renameSync } from "node:fs";
import { join } from "node:path";
import { freePorts, TestCluster, until } from "./cluster.js";

/** Long beyond an election, and until a node says whom it waits for. */
const WITHIN_MS = 90_000;

interface StatusRow {
  readonly node: string;
  readonly role: string;
  readonly errors: string[];
  readonly term: number;
}

describe("a cluster is founded once", function () {
  this.timeout(300_000);
  let cluster: TestCluster;
  const others: TestCluster[] = [];
  const rows = (...args: string[]) => cluster.items<StatusRow>("status", ...args);
  const errorsOf = async (name: string) =>
    (await rows()).find(({ node }) => node === name)?.errors.join("; ") ?? "";

  before(async () => {
    cluster = await TestCluster.create();
  });
  after(async () => {
    // A node of the others writes into the first cluster's directory.
    for (const each of [...others, cluster]) await each.destroy();
  });

  it("the first host says whom it waits for; signals that mean nothing leave it alone, SIGHUP gives it a new log", async () => {
    const first = cluster.startNode("n1");
    let said = "";
    first.child.stderr?.on("data", (text: string) => (said += text));
    await until("it says so on the terminal", WITHIN_MS, () =>
      /^holdfast: waits for n2 .* and n3 /m.test(said),
    );
    const status = await cluster.cli("--endpoints", cluster.node("n1").grpc, "status");
    assert.equal(status.code, 4, status.stderr);
    const told = status.stdout.replaceAll(/\s+/g, " ");
    assert.match(told, /n1 .*waits for n2 \(127.*\) and n3 \(127.*is the data disk of n1 mounted\?/);
    assert.doesNotMatch(status.stdout + status.stderr, /target name|INTERNAL/);
    const ready = await fetch(`http://${cluster.node("n1").http}/readyz?verbose`);
    assert.equal(ready.ok, false);
    assert.match(await ready.text(), /takes-part.*waits for n2/);
    const log = join(cluster.node("n1").data, "log");
    renameSync(log, `${log}.1`);
    for (const signal of ["SIGUSR1", "SIGUSR2", "SIGHUP"] as const) cluster.signal("n1", signal);
    await until(
      "the log is opened anew",
      WITHIN_MS,
      () => existsSync(log) && /was reopened/.test(readFileSync(log, "utf8")),
    );
    const both = () => readFileSync(`${log}.1`, "utf8") + readFileSync(log, "utf8");
    await until("each signal is noted", WITHIN_MS, () => /SIGUSR1/.test(both()) && /SIGUSR2/.test(both()));
    assert.equal(cluster.isRunning("n1"), true);
    assert.doesNotMatch(said, /[Dd]ebugger/);
  });

  it("is founded when the last one is there", async () => {
    cluster.startNode("n2");
    cluster.startNode("n3");
    await cluster.untilReady();
    assert.equal((await cluster.cli("files", "mkdir", "demo:/kept")).code, 0);
  });

  it("hosts whose data disks are not mounted found no second one, and take part once they are", async () => {
    for (const name of ["n1", "n2", "n3"]) await cluster.kill(name);
    const db = (name: string) => join(cluster.node(name).data, "db");
    for (const name of ["n2", "n3"]) renameSync(db(name), `${db(name)}.away`);
    for (const name of ["n2", "n3"]) cluster.startNode(name);
    await until("both wait", WITHIN_MS, async () =>
      (await Promise.all(["n2", "n3"].map(errorsOf))).every((text) => /waits for n1 /.test(text)),
    );
    cluster.startNode("n1");
    await until("they are told that there is data", WITHIN_MS, async () =>
      /data directory of n2 is empty, and n1 .* has data of the cluster: is the data disk of n2 mounted\?/.test(
        await errorsOf("n2"),
      ),
    );
    assert.ok((await rows()).every(({ role }) => role !== "leader"));
    const save = (...names: string[]) => {
      const endpoints = names.map((name) => cluster.node(name).grpc).join();
      return cluster.cli("snapshot", "save", `${db("n1")}.snapshot`, "--stale", "--endpoints", endpoints);
    };
    assert.match((await save("n2", "n3")).stderr, /n2 has no data of the cluster/);
    assert.match((await save("n2", "n3", "n1")).stdout, /from n1/);
    assert.match((await cluster.cli("status")).stderr, /no quorum.*mount the data disks of n2, n3/);
    for (const name of ["n2", "n3"]) {
      assert.equal(cluster.isRunning(name), true, "one voice ends nobody");
      await cluster.kill(name, "SIGTERM");
      renameSync(db(name), `${db(name)}.empty`);
      renameSync(`${db(name)}.away`, db(name));
      cluster.startNode(name);
    }
    await cluster.untilReady();
    assert.match((await cluster.cli("files", "ls", "demo:/")).stdout, /kept/);
  });

  it("a node of another cluster of the same name at a peer's address is a row in status, and ends nobody", async () => {
    const other = await TestCluster.start();
    others.push(other);
    await other.kill("n3", "SIGTERM");
    await cluster.kill("n3", "SIGTERM");
    other.startNode("n3", "--set", `listen.grpc=${cluster.node("n3").grpc}`);
    await until("the stranger is told from the own member", WITHIN_MS, async () =>
      /n3 \(127.*another cluster that is also called "local"/.test(await errorsOf("n1")),
    );
    const changed = await cluster.cli("members", "remove", "n9");
    assert.match(changed.stderr, /ignored: not in cluster local \([0-9a-f]{8}\)/);
    await cluster.untilReady(["n1", "n2"]);
    await other.untilReady(["n1", "n2"]);
    await other.kill("n3", "SIGTERM");
    cluster.startNode("n3");
    await cluster.untilReady();
  });

  it("a copy of a running node takes no part and says so; the links of the first one stay", async () => {
    await cluster.kill("n1", "SIGTERM");
    const { data, grpc } = cluster.node("n1");
    const copy = join(cluster.folder, "copy");
    cpSync(data, copy, { recursive: true });
    cluster.startNode("n1");
    await cluster.untilReady();
    const ports = await freePorts(2);
    const [copyGrpc, copyHttp] = ports.map((port) => `127.0.0.1:${port}`) as [string, string];
    const links = () => cluster.log("n2").match(/peer link is (up|down)/g)?.length ?? 0;
    const before = links();
    const clone = await TestCluster.create(1);
    others.push(clone);
    const set = [`data=${copy}`, `listen.grpc=${copyGrpc}`, `listen.http=${copyHttp}`].flatMap((each) => [
      "--set",
      each,
    ]);
    clone.startNode("n1", "--config", cluster.node("n1").config, ...set);
    const text = `another process runs as n1 at ${grpc}`;
    await until("the copy says so", WITHIN_MS, async () => {
      const { stdout } = await cluster.cli("--endpoints", copyGrpc, "status", "-o", "json");
      return stdout.includes(text);
    });
    await until("for good", WITHIN_MS, async () => {
      const { stdout } = await cluster.cli("--endpoints", copyGrpc, "status", "-o", "json");
      return stdout.includes("stays inactive until it is restarted");
    });
    await cluster.untilReady();
    assert.ok(links() - before < 5, `${links() - before} changes of links`);
    assert.match(readFileSync(join(copy, "log"), "utf8"), new RegExp(text));
  });
});

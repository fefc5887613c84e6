import assert from "node:assert/strict";
import { readFileSync, renameSync, rmSync } from "node:fs";
import { join } from "node:path";
import { EXIT } from "../../src/cli/exit-codes.js";
import { connect, connectKeys, type Handle, type Session } from "../../src/client/index.js";
import { TestCluster, until } from "./cluster.js";
import { fileLoad } from "./file-load.js";

/** Long beyond any start. */
const WITHIN_MS = 90_000;
const MONITORING = ["alerts.yml", "grafana.json"].map((name) =>
  readFileSync(new URL(`../../../deploy/monitoring/${name}`, import.meta.url), "utf8"),
);
/** Figures of clusters with TLS, of those that had a failover, and of those in which a condition holds. */
const NOT_YET = /^holdfast_(certificate_|last_failover_|condition$)/;

describe("the worst days of a cluster", function () {
  this.timeout(300_000);
  let cluster: TestCluster;
  let session: Session;
  let held: Handle;
  let token = 0;
  let load: Awaited<ReturnType<typeof fileLoad>> | undefined;
  const db = (name: string) => join(cluster.node(name).data, "db");
  const appended = (text: string) => held.append(Buffer.from(text), { deadlineMs: WITHIN_MS });

  before(async () => {
    cluster = await TestCluster.start();
    session = await connect({ nodes: cluster.nodes.map(({ grpc }) => grpc) });
    held = await session.open("demo:/held", { disposition: "open-if", timeoutMs: 200_000 });
    ({ token } = await held.lock({ offset: 0, length: 1 }));
  });
  after(async () => {
    session.abandon();
    load?.abandon();
    await cluster.destroy();
  });

  it("gives every figure that the alerts and the board ask for", async () => {
    const responses = cluster.nodes.map(async ({ http }) => (await fetch(`http://${http}/metrics`)).text());
    const given = new Set((await Promise.all(responses)).join("\n").match(/^holdfast_\w+/gm));
    const asked = new Set(MONITORING.join("\n").match(/\bholdfast_\w+/g));
    assert.ok(asked.size > 20);
    assert.deepEqual(
      [...asked].filter((name) => !given.has(name) && !NOT_YET.test(name)),
      [],
    );
  });

  it("all data folders are lost: a snapshot on one host brings the cluster back, twice, and clients go on with their locks", async () => {
    const file = join(cluster.folder, "snapshot");
    const serverOf = (server: string) => connectKeys({ nodes: cluster.endpoints.split(","), server });
    const [saver, alarmMs] = [serverOf("saver"), Date.UTC(2100, 0)];
    await saver
      .objects(() => ({}))
      .use("object", (_, key) =>
        Promise.all([key.update((entries) => entries.set("n", 7).size), key.setAlarm(alarmMs)]),
      );
    await saver.leave();
    const saved = await cluster.cli("snapshot", "save", file);
    assert.equal(saved.code, 0, saved.stderr);
    assert.match((await cluster.cli("snapshot", "status", file)).stdout, /is valid/);
    await appended("1");
    const { config } = cluster.node("n1");
    let epoch = 0;
    // The second restore of the same snapshot loses the tokens that the first one has issued.
    for (const time of ["first", "second"]) {
      for (const { name } of cluster.nodes) {
        await cluster.kill(name);
        renameSync(db(name), `${db(name)}.${time}`);
      }
      assert.match(
        (await cluster.cli("snapshot", "restore", file, "--config", config)).stderr,
        /confirmation is required.*--yes/,
      );
      const restored = await cluster.cli("snapshot", "restore", file, "--config", config, "--yes");
      assert.match(restored.stdout, /1 session, 1 handle, 1 lock, 1 key/, restored.stderr);
      cluster.startAll();
      if (time === "second") await appended("2");
      const other = await session.open(`demo:/${time}`, { disposition: "open-if", deadlineMs: WITHIN_MS });
      // The first history is the longer one.
      for (let locks = time === "first" ? 50 : 1; locks > 0; locks--) {
        const grant = await other.lock({ offset: locks, length: 1 });
        assert.ok(grant.token > token, `${grant.token} follows ${token}`);
        token = grant.token;
      }
      assert.equal(await session.tryLock("job"), null);
      await until("status tells of the wait", WITHIN_MS, async () => {
        const { stdout, stderr } = await cluster.cli("status");
        return /grants no locks for .* more.*resume-grants.*GRANTS_WAITING/s.test(stdout + stderr);
      });
      const resume = async (...flags: string[]) => (await cluster.cli("resume-grants", ...flags)).code;
      assert.deepEqual(
        [await resume(), await resume("--now"), await resume("--now", "--reason", "all have stopped")],
        [EXIT.precondition, EXIT.usage, EXIT.ok],
      );
      await (await session.lock("job")).release();
      const keys = serverOf(time);
      const stored = await keys
        .objects(() => ({}))
        .use("object", (_, key) => [key.entries.get<number>("n"), key.alarm]);
      assert.deepEqual(stored, [7, alarmMs]);
      const key = await keys.claim("k", Buffer.of());
      await keys.leave();
      assert.ok((key.epoch ?? 0) > epoch, `epoch ${key.epoch} follows ${epoch}`);
      epoch = key.epoch ?? 0;
      if (time === "first") await other.close();
    }
    const locks = await cluster.items<{ file: string; client: string }>("locks");
    assert.deepEqual(locks.map(({ file, client }) => `${file} ${client}`).sort(), [
      "demo:/held holdfast-client",
      "demo:/second holdfast-client",
    ]);
  });

  it("the majority is lost under load: one member goes on alone, files are right, one that returns is shut out", async () => {
    await cluster.untilReady();
    load = await fileLoad(cluster);
    await load.goesOn(3);
    // A read there: it has heard of all sessions.
    await cluster.untilReady(["n2"]);
    await Promise.all(["n1", "n3"].map((name) => cluster.kill(name)));
    await cluster.kill("n2", "SIGTERM");
    const recovered = await cluster.cli("recover", "--config", cluster.node("n2").config, "--yes");
    assert.equal(recovered.code, 0, recovered.stderr);
    cluster.startNode("n2");
    await appended("3");
    await load.check();
    const returned = await cluster.startNode("n1").ended;
    assert.equal(returned.code, 66);
    assert.match(returned.stderr, /cluster local was recovered .* without the data of member 1/);
    const members = await cluster.items<{ member: string }>("members");
    assert.deepEqual(
      members.map(({ member }) => member),
      ["n2"],
    );
    assert.equal(Buffer.from(await held.read(0, 10)).toString(), "123");
    await until("all is well", WITHIN_MS, async () => (await cluster.cli("status")).code !== 4);
  });
});

describe("a member that is recovered although it was behind", function () {
  this.timeout(300_000);
  let cluster: TestCluster;
  let session: Session | undefined;
  after(async () => {
    session?.abandon();
    await cluster?.destroy();
  });

  it("does not cut a file again that the others have cut, and written to since", async () => {
    cluster = await TestCluster.create();
    cluster.environment.set("n1", { HOLDFAST_CRASH_AT: "truncate.synced" });
    cluster.startAll();
    await cluster.untilReady();
    const own = await connect({ nodes: cluster.endpoints.split(","), deadlineMs: WITHIN_MS });
    session = own;
    const handle = await own.open("demo:/cut", { disposition: "create" });
    await until("n1 has died in the middle of a cut", WITHIN_MS, async () => {
      if (own.owner !== "n1") await cluster.cli("transfer", "--session", String(own.id), "--to", "n1");
      await handle.truncate(1);
      return !cluster.isRunning("n1");
    });
    await handle.write(0, Buffer.from("answered"));
    await Promise.all(["n2", "n3"].map((name) => cluster.kill(name)));
    const recovered = await cluster.cli("recover", "--config", cluster.node("n1").config, "--yes");
    assert.equal(recovered.code, 0, recovered.stderr);
    cluster.environment.clear();
    cluster.startNode("n1");
    assert.equal(Buffer.from(await handle.read(0, 100)).toString(), "answered");
  });
});

describe("a cluster that is founded again", function () {
  this.timeout(300_000);
  let cluster: TestCluster;
  const sessions: Session[] = [];
  after(async () => {
    for (const session of sessions) session.abandon();
    await cluster?.destroy();
  });

  it("has greater tokens, and tells an observer of the former one", async () => {
    cluster = await TestCluster.start(1);
    const program = async () => {
      sessions.push(await connect({ nodes: [cluster.endpoints], deadlineMs: WITHIN_MS }));
      return sessions.at(-1) as Session;
    };
    const first = await program();
    for (let i = 0; i < 20; i++) await (await first.lock("leader")).release();
    const { token } = await first.lock("leader");
    const observer = (await program()).observe("leader")[Symbol.asyncIterator]();
    assert.equal((await observer.next()).value?.token, token);
    const told = assert.rejects(observer.next(), /another cluster has taken the place/);
    first.abandon();
    await cluster.kill("n1");
    rmSync(join(cluster.node("n1").data, "db"), { recursive: true });
    cluster.startAll();
    await told;
    assert.ok((await (await program()).lock("leader")).token > token);
  });
});

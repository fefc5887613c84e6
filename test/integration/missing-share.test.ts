import assert from "node:assert/strict";
import { mkdirSync, readFileSync, renameSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { connect, type Session } from "../../src/client/index.js";
import { TestCluster, until } from "./cluster.js";

const WITHIN_MS = 60_000;
const POLL_MS = 200;
/** The first by name represents the mount, and the last is idle. */
const SHARES = ["archive", "demo", "old"];

describe("a share whose directory goes away", function () {
  this.timeout(300_000);
  let cluster: TestCluster;
  const sessions: Session[] = [];

  const directoryOf = (share: string) => join(cluster.folder, "storage", share);
  /** Each node reaches each share through a link of its own, so that one node alone can lose it. */
  const linkOf = (node: string, share: string) => join(cluster.folder, `${node}-${share}`);
  const nodes = () => cluster.items<{ status: string; incarnation: number; shares: string[] }>("nodes");
  const incarnations = async () => (await nodes()).map(({ incarnation }) => incarnation);

  /** `wanted` has, for each node, its shares or "down". */
  async function untilServed(...wanted: string[]): Promise<void> {
    const present = async () =>
      (await nodes()).map(({ status, shares }) => (/up/i.test(status) ? shares.toSorted().join() : "down"));
    await until(
      wanted.join(" / "),
      WITHIN_MS,
      async () => assert.deepEqual(await present(), wanted) ?? true,
      POLL_MS,
    );
  }

  async function sessionAt(...names: string[]): Promise<Session> {
    const session = await connect({ nodes: names.map((name) => cluster.node(name).grpc) });
    sessions.push(session);
    return session;
  }

  before(async () => {
    cluster = await TestCluster.create(3, { leaseMs: 3_000 });
    for (const share of SHARES) mkdirSync(directoryOf(share), { recursive: true });
    for (const { name, config } of cluster.nodes) {
      for (const share of SHARES) symlinkSync(directoryOf(share), linkOf(name, share));
      const lines = SHARES.map((share) => `  - { name: ${share}, path: ${linkOf(name, share)} }\n`);
      const text = readFileSync(config, "utf8").replace(/shares:\n( .*\n)+/, "");
      writeFileSync(config, `${text}shares:\n${lines.join("")}`);
    }
    cluster.startAll();
    await cluster.untilReady();
  });
  after(async () => {
    await Promise.allSettled(sessions.map((session) => session.close()));
    await cluster?.destroy();
  });

  it("fails alone if every node lacks it, and status names it", async () => {
    const session = await sessionAt("n1");
    await session.writeFile("old:/kept", "kept");
    const before = await incarnations();
    for (const share of ["archive", "old"]) renameSync(directoryOf(share), `${directoryOf(share)}.away`);
    await untilServed("demo", "demo", "demo");
    await assert.rejects(
      session.writeFile("old:/late", "late", { deadlineMs: 1_000 }),
      /share old is not available/,
    );
    await session.writeFile("demo:/file", "goes on");
    await cluster.untilReady();
    const { code, stdout, stderr } = await cluster.cli("status");
    assert.match(stdout + stderr, /share old \(.*\): .*ENOENT/);
    assert.deepEqual([code, await incarnations()], [3, before]);
  });

  it("does not keep a node that starts from serving the others, and returns by itself", async () => {
    await cluster.kill("n3", "SIGTERM");
    cluster.startNode("n3");
    await cluster.untilReady();
    const before = await incarnations();
    for (const share of ["archive", "old"]) renameSync(`${directoryOf(share)}.away`, directoryOf(share));
    await untilServed(SHARES.join(), SHARES.join(), SHARES.join());
    assert.equal(await text((await sessionAt("n3")).readFile("old:/kept")), "kept");
    assert.deepEqual(await incarnations(), before);
  });

  it("moves the clients of a node that alone lacks it, until no other node serves more", async () => {
    const session = await sessionAt("n2", "n1");
    rmSync(linkOf("n2", "archive"));
    await untilServed(SHARES.join(), "down", SHARES.join());
    await session.writeFile("archive:/moved", "moved");
    assert.notEqual(session.owner, "n2");

    for (const name of ["n1", "n3"]) rmSync(linkOf(name, "demo"));
    await untilServed("archive,old", "demo,old", "archive,old");
    await cluster.untilReady();
  });
});

import assert from "node:assert/strict";
import { cp } from "node:fs/promises";
import { join } from "node:path";
import { askEach, askInTurn } from "../../src/admin/ask.js";
import * as present from "../../src/client/index.js";
import { NEWEST_LEVEL } from "../../src/state/index.js";
import { describeInSoak } from "../soak.js";
import { assertSame, readDirectory, replayed } from "../upgrade/directory.js";
import { OLDEST_PEER, moduleOf, programOrSkip } from "../upgrade/release-program.js";
import { type ClientLibrary, Work } from "../upgrade/work.js";
import { TestCluster, until } from "./cluster.js";

const CALL_MS = 30_000;
const WITHIN_MS = 60_000;

/** One member of the oldest program beside two of this one, as in the middle of an upgrade. CI has rolling-upgrade. */
describeInSoak("a cluster of two programs", function () {
  this.timeout(600_000);
  let program: string;
  let cluster: TestCluster;
  let works: readonly Work[];

  before(async function () {
    program = programOrSkip(this, OLDEST_PEER);
    cluster = await TestCluster.create();
    for (const { name } of cluster.nodes) cluster.programs.set(name, program);
    // Bootstrapped by the oldest program: a node can go back to it only with a directory that it has made.
    cluster.startAll();
    await cluster.untilReady();
    for (const name of ["n2", "n3"]) {
      await cluster.kill(name, "SIGTERM");
      cluster.programs.delete(name);
      cluster.startNode(name);
      await cluster.untilReady([name]);
    }
    const older = await moduleOf<ClientLibrary>(program, "client/index.js");
    works = [new Work(present, addresses(), "present"), new Work(older, addresses(), "older")];
  });
  after(async () => {
    for (const work of works ?? []) work.abandon();
    await cluster?.destroy();
  });

  const leftBy = (name: string) => join(cluster.folder, `left-by-${name}`);
  const addresses = () => cluster.nodes.map(({ grpc }) => grpc);
  const statuses = async () =>
    (await askEach({ endpoints: addresses(), timeoutMs: CALL_MS }, "GetStatus", {})).map((response) =>
      "value" in response ? response.value : assert.fail(response.error.message),
    );
  const levels = async () => (await statuses()).map(({ clusterLevel }) => clusterLevel);

  const leads = (name: string) =>
    until(`${name} leads`, WITHIN_MS, async () => {
      if ((await cluster.leader()) === name) return true;
      await askInTurn({ endpoints: addresses(), timeoutMs: CALL_MS }, "MoveLeader", {
        to: name,
        reason: "test",
      });
      return false;
    });

  /** What operators do, and a node that dies and comes back with the other program. */
  async function operated(dies: string): Promise<void> {
    for (const work of works) await work.closeByForce();
    for (const [i, work] of works.entries()) {
      const to = `n${i + 2}`;
      const moved = await cluster.cli("transfer", "--session", String(work.sessionId), "--to", to);
      assert.ok([0, 6].includes(moved.code ?? -1), moved.stderr);
    }
    await cluster.kill(dies);
    await Promise.all(works.map((work) => work.check()));
    if (!cluster.programs.delete(dies)) cluster.programs.set(dies, program);
    cluster.startNode(dies);
    await cluster.untilReady([dies]);
  }

  it("serves clients of both, whichever leads and whichever dies, and stays at the oldest level", async () => {
    await Promise.all(works.map((work) => work.begin()));
    // Each program leads once; n2 goes back to the oldest one, and n1 gets this one.
    for (const [leader, dies] of [
      ["n1", "n2"],
      ["n3", "n1"],
    ] as const) {
      await leads(leader);
      await Promise.all(works.map((work) => work.round()));
      await operated(dies);
    }
    assert.deepEqual(await levels(), [14, 14, 14]);
    const { stderr } = await cluster.cli("status");
    assert.match(
      stderr,
      /a rolling upgrade is in progress: the cluster version stays at 14 until n2 can run a newer one/,
    );
  });

  it("goes on when a member of each program is stopped, and its data is copied", async () => {
    for (const name of ["n1", "n2"]) {
      await cluster.kill(name, "SIGTERM");
      await cp(join(cluster.node(name).data, "db"), join(leftBy(name), "db"), { recursive: true });
      cluster.startNode(name);
      await cluster.untilReady([name]);
    }
    await Promise.all(works.map((work) => work.check()));
  });

  it("rises to the newest level once the last one is upgraded, and all is still there", async () => {
    await cluster.kill("n2", "SIGTERM");
    cluster.programs.delete("n2");
    cluster.startNode("n2");
    await cluster.untilReady();
    await until("the level rises", WITHIN_MS, async () =>
      (await levels()).every((version) => version === NEWEST_LEVEL),
    );
    await Promise.all(works.map((work) => work.check()));
  });

  it("refuses the oldest program afterwards, which says so and ends", async () => {
    await cluster.kill("n1", "SIGTERM");
    cluster.programs.set("n1", program);
    const { code, stderr } = await cluster.startNode("n1").ended;
    assert.equal(code, 66);
    const versions = `format version ${NEWEST_LEVEL}; this program knows 14`;
    assert.match(stderr, new RegExp(`${versions}.*start a version of holdfast at least as new`));
  });

  // It comes last, since a replay holds the event loop, on which the key servers of this process renew their leases.
  it("had one state: each program has written what the other makes of the same log", async () => {
    const { entries } = await readDirectory(leftBy("n2"));
    for (const name of ["n1", "n2"]) {
      const { applied, state } = await readDirectory(leftBy(name));
      assert.ok(applied > 200, `${name} has applied ${applied} entries`);
      assertSame(state, replayed(entries, applied), name);
    }
  });
});

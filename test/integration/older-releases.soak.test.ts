import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { askEach } from "../../src/admin/ask.js";
import * as present from "../../src/client/index.js";
import { NEWEST_LEVEL } from "../../src/state/index.js";
import { moduleOf, programOrSkip, RELEASE_0_1_0, RELEASE_0_5_0 } from "../upgrade/release-program.js";
import { type ClientLibrary, Work } from "../upgrade/work.js";
import { TestCluster, until } from "./cluster.js";

const WITHIN_MS = 60_000;
/** Sessions, locks and keys outlast the stop of all nodes. */
const KEPT_MS = 300_000;
const WAYS = "upgrade all nodes to 0.6.0 first, or stop all nodes and then start them with the new release";

for (const [release, commit, version] of [
  ["0.5.0", RELEASE_0_5_0, 13],
  ["0.1.0", RELEASE_0_1_0, 9],
] as const)
  describe(`a cluster of release ${release}, from which no rolling upgrade starts`, function () {
    this.timeout(600_000);
    let program: string;
    let cluster: TestCluster;
    let work: Work;
    let older: ClientLibrary;
    const ends: (() => void)[] = [];
    const nodes = () => cluster.nodes.map(({ grpc }) => grpc);
    const options = () => ({ nodes: nodes(), deadlineMs: WITHIN_MS, sessionTimeoutMs: KEPT_MS });
    const untilVersion = (wanted: number, endpoints = nodes()) =>
      until(`the cluster version is ${wanted}`, WITHIN_MS, async () => {
        const statuses = await askEach({ endpoints, timeoutMs: WITHIN_MS }, "GetStatus", {});
        return statuses.every((status) => "value" in status && status.value.clusterLevel === wanted);
      });

    before(async function () {
      program = programOrSkip(this, commit);
      older = await moduleOf<ClientLibrary>(program, "client/index.js");
      cluster = await TestCluster.create(3, { leaseMs: 10_000 });
      for (const { name } of cluster.nodes) cluster.programs.set(name, program);
      cluster.startAll();
      await cluster.untilReady();
      await untilVersion(version);
      work = new Work(older, nodes(), "older");
      ends.push(() => work.abandon());
      await work.begin();
    });
    after(async () => {
      for (const end of ends) end();
      await cluster?.destroy();
    });

    it("is left alone by holdfast upgrade, which names both ways", async () => {
      const { code, stdout, stderr } = await cluster.cli("upgrade", "--run", "false");
      assert.deepEqual([code, stdout], [5, ""], stderr);
      assert.match(stderr, new RegExp(`starts from release 0.6.0, and n1 runs ${release}.*${WAYS}`));
    });

    it("gets no named lock, key or attribute from this library, which says why", async () => {
      const session = await present.connect(options());
      const server = present.connectKeys({ ...options(), server: "too-new" });
      ends.push(() => server.close());
      const tooOld = { code: present.ErrorCode.UNSUPPORTED_VERSION, message: /need cluster version 14/ };
      await assert.rejects(session.lock("job"), tooOld);
      await assert.rejects(session.setAttributes("demo:/older-locked", { readOnly: true }), tooOld);
      await assert.rejects(server.claim("key", new Uint8Array()), tooOld);
      await session.close();
    });

    it("goes on beside a node of this release, which names both ways and can go back", async () => {
      await cluster.kill("n3", "SIGTERM");
      cluster.programs.delete("n3");
      cluster.startNode("n3");
      await until("status names both ways", WITHIN_MS, async () =>
        (await cluster.cli("status")).stderr.includes(`cannot run beside n3: ${WAYS}`),
      );
      await work.check();
      await untilVersion(version);
      await cluster.kill("n3", "SIGTERM");
      assert.ok(readFileSync(join(cluster.node("n3").data, "log"), "utf8").includes(WAYS));
      cluster.programs.set("n3", program);
      cluster.startNode("n3");
      await cluster.untilReady();
      await work.check();
    });

    it("comes up whole and raises itself, once all nodes are stopped and started with this release", async () => {
      const session = await older.connect(options());
      ends.push(() => session.abandon());
      // Release 0.1.0 has no named locks in its library.
      const held = version < 13 ? null : await session.lock("job");
      const before = await work.keyRecord();
      await Promise.all(cluster.nodes.map(({ name }) => cluster.kill(name, "SIGTERM")));
      cluster.programs.clear();
      // A majority serves, and the version that all programs know waits for the last member.
      for (const name of ["n1", "n2"]) cluster.startNode(name);
      await cluster.untilReady(["n1", "n2"]);
      await untilVersion(14, nodes().slice(0, 2));
      cluster.startNode("n3");
      await cluster.untilReady();
      await untilVersion(NEWEST_LEVEL);
      await work.check();
      assert.equal((await work.keyRecord()).epoch, before.epoch);

      const newer = new Work(present, nodes(), "present");
      ends.push(() => newer.abandon());
      await newer.begin();
      await newer.round();
      if (held === null) return;
      const other = await present.connect(options());
      ends.push(() => other.abandon());
      assert.deepEqual([await other.tryLock("job"), held.lost.aborted], [null, false]);
      await held.release();
      assert.ok((await other.lock("job", { deadlineMs: WITHIN_MS })).token > held.token);
    });
  });

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { askEach } from "../../src/admin/ask.js";
import * as present from "../../src/client/index.js";
import { NEWEST_LEVEL } from "../../src/state/index.js";
import { assertSame, readDirectory, replayed } from "../upgrade/directory.js";
import { expectedOf } from "../upgrade/recorded.js";
import { LATEST_RELEASE, moduleOf, programOrSkip } from "../upgrade/release-program.js";
import { type ClientLibrary, Work } from "../upgrade/work.js";
import { TestCluster, until } from "./cluster.js";

const WITHIN_MS = 60_000;
const APPEND_INTERVAL_MS = 20;

describe(`a rolling upgrade from release ${LATEST_RELEASE}, with clients of both programs`, function () {
  this.timeout(600_000);
  const { version } = expectedOf(LATEST_RELEASE);
  let cluster: TestCluster;
  let older: ClientLibrary;
  let works: readonly Work[] = [];

  before(async function () {
    const program = programOrSkip(this, LATEST_RELEASE);
    older = await moduleOf<ClientLibrary>(program, "client/index.js");
    cluster = await TestCluster.create(3, { leaseMs: 5_000 });
    for (const { name } of cluster.nodes) cluster.programs.set(name, program);
    cluster.startAll();
    await cluster.untilReady();
    await untilVersion(version);
    works = [new Work(present, addresses(), "present"), new Work(older, addresses(), "older")];
    await Promise.all(works.map((work) => work.begin()));
  });
  after(async () => {
    for (const work of works) work.abandon();
    await cluster?.destroy();
  });

  const addresses = () => cluster.nodes.map(({ grpc }) => grpc);
  const untilVersion = (wanted: number) =>
    until(`all members have cluster version ${wanted}`, WITHIN_MS, async () => {
      const statuses = await askEach({ endpoints: addresses(), timeoutMs: WITHIN_MS }, "GetStatus", {});
      return statuses.every((status) => "value" in status && status.value.clusterLevel === wanted);
    });

  /** Replaces the program of a member, while a client of the release appends through one handle. */
  async function upgrade(name: string): Promise<void> {
    const session = await older.connect({ nodes: addresses(), deadlineMs: WITHIN_MS });
    const handle = await session.open(`demo:/appended-${name}`, { disposition: "create" });
    const replacing = { isOver: false };
    let acknowledged = "";
    const append = async () => {
      for (let line = 1; !replacing.isOver; line++) {
        await handle.append(Buffer.from(`${line}\n`));
        acknowledged += `${line}\n`;
        await new Promise((go) => setTimeout(go, APPEND_INTERVAL_MS));
      }
    };
    try {
      await Promise.all([append(), replace(name).finally(() => (replacing.isOver = true))]);
    } finally {
      await session.close();
    }
    assert.equal(readFileSync(join(cluster.share, `appended-${name}`), "utf8"), acknowledged);
  }

  async function replace(name: string): Promise<void> {
    assert.equal((await cluster.kill(name, "SIGTERM")).code, 0);
    // The release wrote these records, from entries that either program proposed.
    const { entries, applied, state } = await readDirectory(cluster.node(name).data);
    assertSame(state, replayed(entries, applied), name);
    cluster.programs.delete(name);
    cluster.startNode(name);
    await cluster.untilReady();
  }

  async function assertServes(): Promise<void> {
    await Promise.all(works.map((work) => work.check()));
    await Promise.all(works.map((work) => work.round()));
  }

  it("keeps handles, locks and the cluster version while a member is old", async () => {
    for (const name of ["n1", "n2"]) {
      await upgrade(name);
      await assertServes();
      await untilVersion(version);
    }
  });

  it("raises the cluster version after the last member, and keeps them still", async () => {
    await upgrade("n3");
    await untilVersion(NEWEST_LEVEL);
    await assertServes();
  });
});

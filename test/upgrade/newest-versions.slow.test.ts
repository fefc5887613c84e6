/** The recorder runs only at a release. This runs its part for the cluster versions 14 and 15 on today's program, with a node in this process. */
import assert from "node:assert/strict";
import { rmSync } from "node:fs";
import { join } from "node:path";
import { askAny } from "../../src/admin/ask.js";
import type { CliContext } from "../../src/cli/context.js";
import { fetchSnapshot } from "../../src/cli/snapshot/fetch.js";
import * as library from "../../src/client/index.js";
import { loadConfig } from "../../src/node/config.js";
import { type RunningNode, startNode } from "../../src/node/node.js";
import { restoreSnapshot } from "../../src/recovery/restore.js";
import { loadSnapshot, openSnapshot } from "../../src/recovery/snapshot-file.js";
import { NEWEST_LEVEL } from "../../src/state/index.js";
import { bin, TestCluster, until } from "../integration/cluster.js";
import {
  assertKeysGoOn,
  assertResolves,
  assertTokensFence,
  leaveKeysAndTokens,
  resumeGrants,
} from "./keys-and-tokens.js";
import { assertHasVersion14, assertVersion14GoesOn, leaveVersion14 } from "./version-14.js";
import { assertHasVersion15, assertVersion15GoesOn, leaveVersion15 } from "./version-15.js";

const WITHIN_MS = 60_000;

describe("the locks, keys, entries and rejections that the recorder leaves in this program", function () {
  this.timeout(240_000);
  let cluster: TestCluster;
  let node: RunningNode | undefined;
  const ends: (() => void)[] = [];

  before(async () => (cluster = await TestCluster.create(1, { leaseMs: 10_000 })));
  after(async () => {
    for (const end of ends) end();
    await node?.stop("the test is over");
    await cluster?.destroy();
  });

  it("are in its snapshot, and go on in a cluster that is restored from that", async () => {
    const nodes = [cluster.endpoints];
    const asked = { endpoints: nodes, timeoutMs: WITHIN_MS };
    const sources = { file: cluster.node("n1").config, env: {}, settings: [] };
    const start = async () => {
      node = await startNode(loadConfig(sources), assert.ifError, undefined, sources);
      await cluster.untilReady();
      await until(
        "the cluster has its version",
        WITHIN_MS,
        async () => (await askAny(asked, "GetStatus", {})).clusterLevel === NEWEST_LEVEL,
      );
    };
    await start();
    // As in the recorder, the node registers again once the cluster has its version.
    await node?.stop("a restart");
    await start();
    const { server, tokens } = await leaveKeysAndTokens(library, nodes);
    const { left, end } = await leaveVersion14(library, nodes);
    ends.push(() => server.close(), end, await leaveVersion15(library, bin, nodes));
    const file = join(cluster.folder, "snapshot");
    await fetchSnapshot(asked as unknown as CliContext, file, false);
    for (const each of ends.splice(0)) each();
    await node?.stop("its snapshot is restored");

    const state = await loadSnapshot(await openSnapshot(file));
    assertHasVersion14(state, left);
    assertHasVersion15(state);
    await assertResolves(state);
    rmSync(join(cluster.node("n1").data, "db"), { recursive: true });
    await restoreSnapshot(await openSnapshot(file), loadConfig(sources), false);
    await start();
    await resumeGrants(nodes);
    await assertKeysGoOn(library, nodes, tokens);
    await assertTokensFence(library, nodes, tokens);
    await assertVersion14GoesOn(library, nodes, left);
    await assertVersion15GoesOn(library, bin, nodes);
  });
});

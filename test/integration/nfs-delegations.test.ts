import assert from "node:assert/strict";
import { appendFileSync, mkdirSync } from "node:fs";
import { join } from "node:path";
import { connect } from "../../src/client/index.js";
import { WITH_BACK_CHANNEL } from "../protocols/nfs/callbacks.js";
import { NfsTalker, overTcp } from "../protocols/nfs/client.js";
import * as ops from "../protocols/nfs/operations.js";
import { freePorts, TestCluster, until } from "./cluster.js";

const WITHIN_MS = 90_000;

describe("an operator and the NFS delegations of a client that is switched off", function () {
  this.timeout(3 * WITHIN_MS);
  let cluster: TestCluster;
  let port = 0;

  before(async () => {
    cluster = await TestCluster.create(1);
    [port = 0] = await freePorts(1);
    const root = join(cluster.folder, "root");
    mkdirSync(join(root, "plans"), { recursive: true });
    const nfs = `nfs: { listen: "127.0.0.1:${port}" }`;
    appendFileSync(cluster.node("n1").config, `shareRoots: [${root}]\n${nfs}\n`);
    cluster.startAll();
    await cluster.untilReady();
    const exported = JSON.stringify([{ from: "127.0.0.1", as: "anonymous" }]);
    await until("the share is added", WITHIN_MS, async () => {
      const { code, stderr } = await cluster.cli("shares", "add", "plans", "--set", `nfs=${exported}`);
      assert.equal(code, 0, stderr);
      return true;
    });
    const holder = await new NfsTalker(() => overTcp(port), "laptop").mount("plans", WITH_BACK_CHANNEL);
    const fh = await holder.put("f", "old");
    const { stateid } = await holder.on(fh, ops.open(null, { access: ops.READ | ops.WANT_DELEGATION }));
    await holder.on(fh, ops.close(stateid));
    await holder.disconnect();
  });
  after(() => cluster?.destroy());

  it("sees them and who is waited for, and can remove their share", async () => {
    assert.match((await cluster.cli("handles")).stdout, / n1 +delegation /);
    const session = await connect({ nodes: [cluster.endpoints], deadlineMs: WITHIN_MS });
    // Unlike an open, it has no handle while it waits.
    const removed = session.remove("plans:/f").catch(() => {});
    try {
      await until("status names the holder", WITHIN_MS, async () => {
        const { stderr } = await cluster.cli("status");
        assert.match(stderr, /wait for the NFS client laptop \(127\.0\.0\.1\).*\[NFS_RECALL_UNANSWERED\]/);
        return true;
      });
      const { code, stderr } = await cluster.cli("shares", "remove", "plans");
      assert.equal(code, 0, stderr);
      await until("it has ended", WITHIN_MS, async () => (await cluster.items("handles")).length === 0);
      await removed;
    } finally {
      session.abandon();
    }
  });
});

import assert from "node:assert/strict";
import { connect } from "../../src/client/index.js";
import { describeInGuest } from "../lab/guest/inside.js";
import { useLab } from "../lab/mocha.js";
import { WITHIN_MS } from "../lab/processes.js";
import { coherenceCases, contentOf } from "./coherence.js";

const WRITES = 10;

describeInGuest("NFS 4.2", { file: import.meta.url, kernel: "uml", storage: "nfs" }, function () {
  this.timeout(WITHIN_MS);
  const lab = useLab({ storage: "nfs" });

  coherenceCases(() => lab().endpoints);

  // A suite of its own runs after the one above, which needs all nodes.
  describe("when the owner is killed", () => {
    it("a handle keeps its lock and every acknowledged append", async () => {
      const session = await connect({ nodes: lab().endpoints, deadlineMs: WITHIN_MS });
      const killed = lab().node(session.owner);
      const handle = await session.open("demo:/killed", { disposition: "create", access: "all" });
      const range = { offset: 2 ** 20, length: 1 };
      await handle.lock(range);
      const lines = Array.from({ length: 2 * WRITES }, (_, n) => `line ${n}\n`);
      for (const [n, line] of lines.entries())
        await Promise.all([handle.append(Buffer.from(line)), n === WRITES ? killed.kill() : null]);
      assert.notEqual(session.owner, killed.name);

      const third = lab().nodes.filter((node) => node !== killed && node.name !== session.owner);
      const other = await connect({ nodes: third.map(({ grpc }) => grpc), deadlineMs: WITHIN_MS });
      assert.equal(String(await contentOf(other, "demo:/killed")), lines.join(""));
      const rival = await other.open("demo:/killed", { access: "all" });
      assert.equal(await rival.tryLock(range), false);
      await handle.unlock(range);
      await rival.lock(range);
      await Promise.all([session.close(), other.close()]);
    });
  });
});

import assert from "node:assert/strict";
import { ErrorCode } from "../../src/wire/errors.js";
import { v1 } from "../../src/wire/index.js";
import { failover, opened, start } from "./started.js";

const lease = { key: new Uint8Array(16).fill(1), state: 1, version: 2 };

/** A cluster that grants R, and sends its break with epoch 2 first to the requests that `overtakes` names. */
async function leasing(overtakes = "", epoch = 1) {
  const { world, cluster, session } = await start();
  const sendBreak = () =>
    cluster.nodes.get(cluster.owner)?.notify({ leaseBreak: { key: lease.key, breakTo: 0, epoch: 2 } });
  cluster.interfere = ({ body }) => {
    if (body === overtakes) sendBreak();
    if (body === "close") return { close: {} };
    if (body !== "open" && body !== "reconnect") return null;
    return {
      open: {
        handle: { persistent: lease.key, volatile: 1 },
        kind: v1.HandleKind.PERSISTENT,
        lease: { ...lease, epoch },
      },
    };
  };
  return { world, cluster, session, sendBreak, open: () => world.settle(session.open("demo:/a", { lease })) };
}

describe("client: messages that overtake each other", () => {
  it("applies a break that came before the response to its open", async () => {
    const { open } = await leasing("open");
    assert.equal((await open()).lease?.state, 0);
  });

  for (const epoch of [1, 2])
    it(`keeps a break that came before the response to a reconnect with epoch ${epoch}`, async () => {
      const { world, cluster, session, open } = await leasing("reconnect", epoch);
      const handle = await open();
      failover(cluster, "n2", 100);
      await world.settle(new Promise((resolve) => session.on("reconnected", resolve)));
      assert.equal(handle.lease?.state, 0);
    });

  it("tells a new lease from an earlier one with the same key", async () => {
    const { world, sendBreak, open } = await leasing();
    for (let round = 0; round < 2; round++) {
      const handle = await open();
      assert.equal(handle.lease?.state, 1);
      sendBreak();
      await world.until(() => handle.lease?.state === 0);
      await world.settle(handle.close());
    }
  });

  it("does not retry the reconnect of an earlier link, which the next node would reject for good", async () => {
    const { world, cluster } = await opened();
    cluster.interfere = ({ reconnect }, node) => {
      if (!reconnect || node !== "n2") return null;
      world.after(50, () => failover(cluster, "n3", 0));
      return { error: { code: ErrorCode.LEASE_LOST, retryAfterMs: 2_000 } };
    };
    failover(cluster, "n2", 0);
    await world.pass(5_000);
    assert.deepEqual(
      cluster.requests("reconnect").map(({ node }) => node),
      ["n2", "n3"],
    );
  });
});

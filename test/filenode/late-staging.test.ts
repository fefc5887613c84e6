import assert from "node:assert/strict";
import { ErrorCode } from "../../src/wire/errors.js";
import { guidOf, quiet, TestClient, World } from "./world.js";

const to = { share: "demo", path: "report", staged: guidOf("report") };

describe("a node whose storage stalls while it stages content, until after its failover", () => {
  it("leaves alone what the next owner has staged", async () => {
    const world = new World();
    world.init();
    let resume = () => {};
    const stall = new Promise<void>((resolve) => (resume = resolve));
    const n1 = await world.start("n1", {
      faults: (operation, path, phase) =>
        operation === "stat" && path.includes("/put-") && phase === "after" ? stall : undefined,
    });
    const n2 = await world.start("n2");
    const client = await TestClient.make(1).open(n1);
    const stage = { ...to, offset: 0, data: Buffer.from("content") };
    const late = client.ask({ stage });
    await quiet();
    world.kill(n1);
    await quiet();
    assert.equal((await client.resume(n2)).error?.message, undefined);
    await client.must({ stage });

    resume();
    assert.equal((await late).error?.code, ErrorCode.LEASE_LOST);
    await client.must({ put: { ...to, size: stage.data.length } }, { request: client.requestId() });
    assert.equal(await client.read(await client.openFile(to.path)), "content");
  });
});

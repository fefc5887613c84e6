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

describe("an upload that has just created its file in a directory", () => {
  const stage = { ...to, path: "d/report", offset: 0, data: Buffer.from("content") };
  const directory = { share: "demo", path: "d" };

  async function stalled() {
    const world = new World();
    world.init();
    let resume = () => {};
    const stall = new Promise<void>((resolve) => (resume = resolve));
    const n1 = await world.start("n1", {
      faults: (operation, path, phase) =>
        operation === "create" && path.startsWith("d/") && phase === "after" ? stall : undefined,
    });
    const other = await TestClient.make(2).open(await world.start("n2"));
    await other.must({ makeDirectory: directory }, { request: other.requestId() });
    const upload = (await TestClient.make(1).open(n1)).ask({ stage });
    await quiet();
    assert.equal(world.share.root.names?.get("d")?.names?.size, 1);
    const remove = () =>
      other.must({ remove: { ...directory, directory: true } }, { request: other.requestId() });
    return { world, n1, other, upload, resume, remove };
  }

  it("lets that be removed after its node has died", async () => {
    const { world, n1, remove } = await stalled();
    world.kill(n1);
    await quiet();
    await remove();
  });

  it("fails as one without a directory if that is removed and made again meanwhile", async () => {
    const { other, upload, resume, remove } = await stalled();
    await remove();
    await other.must({ makeDirectory: directory }, { request: other.requestId() });
    resume();
    assert.equal((await upload).error?.code, ErrorCode.OBJECT_PATH_NOT_FOUND);
  });
});

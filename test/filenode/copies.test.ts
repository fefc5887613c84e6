import assert from "node:assert/strict";
import { ErrorCode, HoldfastError } from "../../src/wire/errors.js";
import { PosixCaller } from "./posix-caller.js";
import { quiet, TestClient, type TestNode, World } from "./world.js";

const at = { share: "demo", path: "job" };

describe("copies of one request (semantics.md B8)", () => {
  let world: World;
  let node: TestNode;
  let client: TestClient;
  /** The next stat of the file waits for it. */
  let held: Promise<void> | null;

  beforeEach(async () => {
    held = null;
    world = new World();
    world.init();
    node = await world.start("n1", {
      faults: (operation, path, phase) => {
        if (operation !== "stat" || path !== at.path || phase !== "before" || held === null) return undefined;
        const waited = held;
        held = null;
        return waited;
      },
    });
    client = await TestClient.make(1).open(node);
  });

  const createJob = async () => (await node.vfs.create(at.path)).close();

  it("get the stored response without the replay flag", async () => {
    for (const call of [{ makeDirectory: at }, { remove: { ...at, directory: true } }]) {
      const request = client.requestId();
      await client.must(call, { request });
      await client.must(call, { request });
    }
  });

  it("get it without the flag at the next owner", async () => {
    const next = await world.start("n2");
    const request = client.requestId();
    await client.must({ makeDirectory: at }, { request });
    world.kill(node);
    await quiet();
    assert.equal((await client.resume(next)).error?.message, undefined);
    await client.must({ makeDirectory: at }, { request });
  });

  it("have no effect once one of them was rejected, nor after a later call of their slot", async () => {
    const [first, second] = [
      { slot: 5, sequence: 1 },
      { slot: 5, sequence: 2 },
    ];
    await client.refused(ErrorCode.OBJECT_NAME_NOT_FOUND, { remove: at }, { request: first, replay: true });
    await createJob();
    await client.refused(ErrorCode.OBJECT_NAME_NOT_FOUND, { remove: at }, { request: first });
    await client.refused(ErrorCode.OBJECT_NAME_COLLISION, { makeDirectory: at }, { request: second });
    await client.refused(ErrorCode.SEQUENCE_MISORDERED, { remove: at }, { request: first });
    assert.notEqual(await node.vfs.stat(at.path), null);
  });

  it("have no effect once one of them has met a FIFO, which is gone by then", async () => {
    const posix = await PosixCaller.at(node, 2);
    await posix.must({ mknod: at }, { request: posix.requestId() });
    const [open, request] = [posix.openRequest(at.path), posix.requestId()];
    await posix.refused(ErrorCode.INVALID_PARAMETER, open, { request });
    await node.vfs.unlink(at.path);
    await posix.refused(ErrorCode.INVALID_PARAMETER, open, { request });
    assert.equal(await node.vfs.stat(at.path), null);
  });

  it("have no effect once their client has abandoned the call", async () => {
    await createJob();
    let release = () => {};
    held = new Promise((resolve) => (release = resolve));
    const request = client.requestId();
    const slow = client.refused(ErrorCode.REQUEST_MISMATCH, { remove: at }, { request });
    await quiet();
    for (const time of ["first", "second"])
      assert.equal((await client.must({ resolve: { request, abandon: true } })).resolve?.known, false, time);
    release();
    await slow;
    assert.notEqual(await node.vfs.stat(at.path), null);
  });

  it("keep their response if the client abandons the call too late", async () => {
    const request = client.requestId();
    await client.must({ makeDirectory: at }, { request });
    const { resolve } = await client.must({ resolve: { request, abandon: true } });
    assert.deepEqual([resolve?.known, resolve?.response?.error ?? null], [true, null]);
  });

  it("may still be sent after a resolve that only asks", async () => {
    const request = client.requestId();
    assert.equal((await client.must({ resolve: { request } })).resolve?.known, false);
    await client.must({ makeDirectory: at }, { request });
  });

  it("are not rejected for a full disk, which leaves the id free, while another of them may still succeed", async () => {
    await createJob();
    let release = () => {};
    held = new Promise((resolve) => (release = resolve));
    const request = client.requestId();
    const slow = client.must({ remove: at }, { request });
    await quiet();
    held = Promise.reject(new HoldfastError(ErrorCode.DISK_FULL, "no space"));
    held.catch(() => {});
    await client.refused(ErrorCode.OUTCOME_UNKNOWN, { remove: at }, { request });
    release();
    await slow;
    await client.must({ remove: at }, { request, replay: true });
  });
});

import assert from "node:assert/strict";
import { ErrorCode } from "../../src/wire/errors.js";
import type { v1 } from "../../src/wire/index.js";
import { quiet, TestClient, World } from "./world.js";

describe("a call that waits for a lock", () => {
  const element = { offset: 0, length: 10, exclusive: true };

  async function waiting() {
    const world = new World();
    world.init();
    const node = await world.start("n1");
    const [holder, waiter] = [await TestClient.make(1).open(node), await TestClient.make(2).open(node)];
    const held = await holder.openFile("f");
    const wanted = await waiter.openFile("f");
    const lock = (open: v1.IOpenReply, unlock = false) => ({
      lock: { handle: open.handle ?? null, elements: [{ ...element, unlock }] },
    });
    await holder.must(lock(held), { request: holder.requestId() });
    const request = waiter.requestId();
    const response = waiter.ask(lock(wanted), { id: 77, request });
    await quiet();
    const release = () => holder.must(lock(held, true), { request: holder.requestId() });
    const again = () => waiter.ask(lock(wanted), { request, replay: true });
    return { waiter, answer: response, release, again };
  }

  it("is granted to a repeat after its first caller has gone", async () => {
    const { waiter, answer, release, again } = await waiting();
    await waiter.must({ cancel: { callId: 77, callerGone: true } });
    await answer;
    await release();
    assert.equal((await again()).error ?? null, null);
  });

  it("stays cancelled when somebody has cancelled it", async () => {
    const { waiter, answer, release, again } = await waiting();
    await waiter.must({ cancel: { callId: 77 } });
    assert.equal((await answer).error?.code, ErrorCode.CANCELLED);
    await release();
    assert.equal((await again()).error?.code, ErrorCode.CANCELLED);
  });
});

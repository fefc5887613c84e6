import assert from "node:assert/strict";
import { setCrashHook } from "../../src/filenode/crash-points.js";
import { ErrorCode } from "../../src/wire/errors.js";
import { TestClient, World } from "./world.js";

describe("a create whose session leaves the node before the answer", () => {
  afterEach(() => setCrashHook(null));

  it("is not called closed by the node that lost it, and is there at the next owner", async () => {
    const world = new World();
    world.init();
    const n1 = await world.start("n1");
    const n2 = await world.start("n2");
    const alice = await TestClient.make(1).open(n1);
    const request = alice.openRequest("new", { disposition: 3 });
    // Everything is on record; only the response is missing.
    setCrashHook((point) => {
      if (point !== "effect.cleaned") return;
      setCrashHook(null);
      world.nodeDown(n1);
    });
    const once = { request: alice.requestId() };
    const { error } = await alice.ask(request, once);
    assert.equal(error?.code, ErrorCode.NOT_OWNER, error?.message ?? "answered");
    alice.hangUp();
    await alice.resume(n2);
    const { open } = await alice.must(request, once);
    await alice.write(open ?? {}, 0, "text");
  });
});

import assert from "node:assert/strict";
import { services } from "../../src/wire/services.js";
import { changingCalls, isCallOfStream } from "./lean/calls.js";

/** lean.test.ts fails unless each of `changingCalls` has succeeded. These tests keep that list complete. */
describe("the calls that the lean world has to make", () => {
  it("grow with the contract", () => {
    const contract =
      "message FileRequest {\n oneof body {\n ReadRequest read = 1;\n CloneRequest clone_file = 2;\n }\n}";
    assert.deepEqual(changingCalls(contract), ["cloneFile"]);
    for (const call of ["attach", "makeDirectory", "setClientRecord"])
      assert.ok(changingCalls().includes(call));
  });

  it("cover each RPC for clients", () => {
    const unary = Object.keys(services.FileService).filter((rpc) => !isCallOfStream(rpc));
    assert.deepEqual(unary, ["Session", "OpenSession", "ResumeSession", "Call"], "these carry other calls");
    // named-lock-caller.ts makes the first three. `Observe` changes nothing, and `Stream` carries the first three.
    assert.deepEqual(Object.keys(services.Locks), ["Acquire", "Renew", "Release", "Observe", "Stream"]);
  });
});

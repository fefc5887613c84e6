import assert from "node:assert/strict";
import { checkConfig, loadConfig } from "../../src/node/config.js";

const member = { name: "n1", raftId: 1, grpc: "127.0.0.1:7401", http: "127.0.0.1:7501" };
const minimal = { name: "n1", data: "data", cluster: { id: "test", members: [member] } };

describe("a first configuration", () => {
  it("is told what is required or must be a list, with an example", () => {
    assert.throws(
      () => checkConfig({ name: "n1", data: "data" }, "/"),
      /cluster is missing: it is required, such as \{ id: /,
    );
    assert.throws(
      () => checkConfig({ ...minimal, fence: { command: "/bin/true {node}" } }, "/"),
      /must be a list, such as \[/,
    );
    assert.throws(() => loadConfig({ env: {}, settings: ["shares[0].path=photos"] }), {
      next: /^set it in the configuration file/,
    });
  });

  it("may set any long lease alone: the margin follows", () => {
    for (const leaseMs of [5_000, 60_000])
      assert.equal(
        checkConfig({ ...minimal, options: { leaseMs } }, "/").options.leaseMarginMs,
        leaseMs / 20,
      );
  });
});

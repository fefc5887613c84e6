import assert from "node:assert/strict";
import { v1 } from "../../src/wire/index.js";
import { limits } from "../../src/wire/limits.js";
import { unreachableLabel, unreachableOwners } from "../../src/wire/unreachable-owners.js";

describe("the reports of owners that cannot be reached", () => {
  const server = (name: string, labels: [string, string][] = [], more: v1.INodeRecord = {}) => ({
    name,
    foreign: true,
    incarnation: 7,
    status: v1.NodeStatus.NODE_UP,
    grpcAddress: `${name}:8801`,
    labels: { group: "g", ...Object.fromEntries(labels) },
    ...more,
  });
  const report = unreachableLabel("a", 7, "ECONNREFUSED");

  it("name the owner, its address, and each peer with its cause", () => {
    const nodes = [server("a"), server("b", [report]), server("c", [unreachableLabel("a", 7, "no reply")])];
    const reports = [
      { peer: "b", cause: "ECONNREFUSED" },
      { peer: "c", cause: "no reply" },
    ];
    assert.deepEqual(unreachableOwners(nodes), [{ owner: "a", group: "g", address: "a:8801", reports }]);
  });

  it("end when they are withdrawn, or when either server has gone", () => {
    const down = { status: v1.NodeStatus.NODE_DOWN };
    for (const nodes of [
      [server("a"), server("b", [unreachableLabel("a", 7, null)])],
      [server("a", [], { incarnation: 71 }), server("b", [report])],
      [server("a", [], down), server("b", [report])],
      [server("a"), server("b", [report], down)],
      [server("a"), server("b", [report, ["group", "other"]])],
    ])
      assert.deepEqual(unreachableOwners(nodes), []);
  });

  it("fit a label", () => {
    for (const text of unreachableLabel("😀".repeat(64), 2 ** 47, "😀\n".repeat(300)))
      assert.ok(Buffer.byteLength(text) <= limits.labelBytesMax && !text.includes("\n"));
  });
});

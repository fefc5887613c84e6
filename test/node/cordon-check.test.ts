import assert from "node:assert/strict";
import { cordonCheck } from "../../src/node/health-checks.js";
import { v1 } from "../../src/wire/index.js";

const up = (name: string, more: v1.INodeRecord = {}) => ({ name, status: v1.NodeStatus.NODE_UP, ...more });

describe("readiness of a cordoned node", () => {
  it("ends while another node can take the virtual IP", () => {
    assert.equal(cordonCheck("n1", [up("n1"), up("n2", { cordoned: true })]).ok, true);
    assert.equal(cordonCheck("n1", [up("n1", { cordoned: true }), up("n2")]).ok, false);
    assert.deepEqual(cordonCheck("n1", [up("n1", { cordoned: true, draining: true }), up("n2")]), {
      ok: false,
      text: "draining; to use it again: holdfast uncordon n1",
    });
  });

  it("stays, with a warning, when the others are cordoned, down or not ours", () => {
    const others = [
      up("n2", { cordoned: true }),
      up("n3", { status: v1.NodeStatus.NODE_DOWN }),
      up("kv", { foreign: true }),
    ];
    const { ok, warns } = cordonCheck("n1", [up("n1", { cordoned: true }), ...others]);
    assert.deepEqual([ok, warns], [true, true]);
  });
});

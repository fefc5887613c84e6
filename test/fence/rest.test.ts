import assert from "node:assert/strict";
import { restReason } from "../../src/fence/rest.js";
import type { StateView } from "../../src/state/index.js";
import { v1 } from "../../src/wire/index.js";

const MINUTE_MS = 60_000;
const UP = { status: v1.NodeStatus.NODE_UP };
const DOWN = { status: v1.NodeStatus.NODE_DOWN };

/** n1 is down after fences at these minutes, and would rest for five. */
function reasonAt(minute: number, fences: readonly number[], others: v1.INodeRecord[] = [UP, UP]): string {
  const own = { ...DOWN, changedRevision: fences.length - 1 };
  const failovers = fences.map((at, id) => ({
    id,
    revision: id,
    from: "n1",
    reason: "evicted client.41",
    wallTime: new Date(at * MINUTE_MS).toISOString(),
  }));
  const state = { failovers: () => failovers, node: () => own, nodes: () => [own, ...others] };
  return restReason(state as unknown as StateView, "n1", 5 * MINUTE_MS, minute * MINUTE_MS);
}

describe("a host that is fenced again and again", () => {
  it("rests after the third fence within an hour, and says until when", () => {
    assert.match(reasonAt(64, [0, 30, 60]), /rests until 1970-01-01T01:05:00Z/);
    assert.deepEqual(
      [reasonAt(65, [0, 30, 60]), reasonAt(61, [0, 30, 61]), reasonAt(1, [0, 1])],
      ["", "", ""],
    );
  });

  it("does not rest while another node is down or cordoned", () => {
    for (const other of [DOWN, { ...UP, cordoned: true }])
      assert.equal(reasonAt(2, [0, 1, 2], [UP, other]), "");
  });

  it("does not wait for a clock that is far behind the leader's", () => {
    assert.equal(reasonAt(0, [100, 101, 102]), "");
  });
});

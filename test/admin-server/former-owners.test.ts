import assert from "node:assert/strict";
import { listFailovers } from "../../src/admin-server/lists.js";
import { failoverRow } from "../../src/admin/failovers.js";
import { moveView } from "../../src/console/moves.js";
import type { StateView } from "../../src/state/index.js";
import { v1 } from "../../src/wire/index.js";

describe("the record of a transfer", () => {
  function listed(items: v1.IOperationItem[] | null) {
    const record = {
      id: 1,
      kind: "transfer",
      from: "n2",
      to: ["n3"],
      sessions: 3,
      operationId: "op",
      begunMs: 0,
    };
    const state = {
      cluster: () => ({ zeroWallMs: Date.parse("2026-03-01") }),
      failovers: () => [new v1.FailoverRecord(record)],
      outages: () => [],
      operations: () => (items === null ? [] : [{ id: "op", items }]),
    } as unknown as StateView;
    return new v1.FailoverRecord(listFailovers(state, {}).failovers?.[0]);
  }
  const moved = (from: string) => ({ from, state: "moved" });

  it("names every former owner once, in the list and in the console", () => {
    const record = listed([moved("n2"), moved("n1"), moved("n2")]);
    assert.equal(failoverRow(record).from, "n1,n2");
    assert.deepEqual(failoverRow(record).formerOwners, ["n1", "n2"]);
    const { what, where } = moveView(record);
    assert.deepEqual([what, where], ["n1 and n2 transferred sessions", "Their 3 sessions moved to n3."]);
  });

  it("has a time also if it was stored without one, and counts what the moved sessions have lost", () => {
    const row = failoverRow(
      listed([
        { ...moved("n1"), fragileHandles: 2 },
        { state: "failed", fragileHandles: 5 },
      ]),
    );
    assert.deepEqual([row.when, row.handlesClosed], ["2026-03-01T00:00:00.000Z", 2]);
  });

  it("leaves out an owner whose sessions have not moved", () => {
    assert.equal(listed([{ from: "n2", state: "failed" }, moved("n1")]).from, "n1");
  });

  it("keeps the stored owner once the operation is forgotten", () => {
    assert.equal(listed(null).from, "n2");
  });
});

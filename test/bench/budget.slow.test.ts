import assert from "node:assert/strict";
import { countResources, type Table } from "../../bench/budget/counts.js";
import { BudgetNode, type Operation, OPERATIONS } from "../../bench/budget/node.js";
import { until } from "../until.js";

/**
 * `make budget ARGS=--promises` lists the lines that make them. The writes of the log have no bound here, since they vary with the disk:
 * an outcome that has waited for `DEFER_MS` goes alone. `protocols/smb/rounds` counts the commits in virtual time.
 */
const BOUNDS: Readonly<Record<Operation, readonly [promises: number, trips: number]>> = {
  "NFS create": [405, 11],
  "NFS read": [240, 7],
  "NFS rename": [215, 9],
  "NFS delete": [250, 11],
  "NFS lock": [125, 0],
  "SMB create": [280, 8],
  "SMB read": [170, 5],
  "SMB rename": [250, 8],
  "SMB delete": [240, 9],
};

describe("what a small file costs one node", () => {
  let table: Table;

  before(async function () {
    this.timeout(300_000);
    const node = await BudgetNode.start();
    try {
      await until("the log has its own thread", 120_000, async () => {
        const counts = await countResources(node, { batches: 1, files: 1 });
        return counts.get("NFS create")?.["log writes"];
      });
      table = await countResources(node, { batches: 20, files: 1 });
    } finally {
      await node.stop();
    }
  });

  for (const operation of OPERATIONS) {
    const [promisesMax, tripsMax] = BOUNDS[operation];
    it(`${operation}: at most ${promisesMax} promises and ${tripsMax} trips to other threads`, () => {
      const { promises = NaN, trips = NaN } = table.get(operation) ?? {};
      assert.ok(promises > 0 && promises <= promisesMax, `${promises} promises`);
      assert.ok(trips <= tripsMax, `${trips} trips`);
    });
  }
});

import assert from "node:assert/strict";
import { countResources, type Table } from "../../bench/budget/counts.js";
import { BudgetNode, type Operation, OPERATIONS } from "../../bench/budget/node.js";

/** `make budget ARGS=--promises` lists the lines that make them. Trips are those to the pool and to workers, the log's included. */
const BOUNDS: Readonly<Record<Operation, readonly [promises: number, trips: number]>> = {
  "NFS create": [405, 13],
  "NFS read": [240, 9],
  "NFS rename": [215, 11],
  "NFS delete": [250, 13],
  "NFS lock": [125, 2],
  "SMB create": [280, 12],
  "SMB read": [170, 7],
  "SMB rename": [250, 10],
  "SMB delete": [240, 11],
};

describe("what a small file costs one node", () => {
  let table: Table;

  before(async function () {
    this.timeout(300_000);
    const node = await BudgetNode.start();
    try {
      await node.pass((_, run) => run(3));
      table = await countResources(node, { batches: 20, files: 1 });
    } finally {
      await node.stop();
    }
  });

  for (const operation of OPERATIONS) {
    const [promisesMax, tripsMax] = BOUNDS[operation];
    it(`${operation}: at most ${promisesMax} promises and ${tripsMax} trips to other threads`, () => {
      const {
        promises = 0,
        "pool trips": pool = 0,
        "worker trips": workers = 0,
      } = table.get(operation) ?? {};
      assert.ok(promises > 0 && promises <= promisesMax, `${promises} promises, ${pool + workers} trips`);
      assert.ok(pool + workers > 0 && pool + workers <= tripsMax, `${pool + workers} trips`);
    });
  }
});

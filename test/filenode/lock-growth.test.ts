import assert from "node:assert/strict";
import { once } from "node:events";
import { Worker } from "node:worker_threads";
import type { Costs, Job, Shape } from "./lock-costs.js";

const SHAPES: readonly Shape[] = ["on one handle", "on a handle each"];

describe("a call on a file with 20,000 locks costs at most 1.5 times what it does with 200", () => {
  for (const shape of SHAPES)
    it(shape, async () => {
      const workerData: Job = { shape, sizes: [200, 20_000] };
      const worker = new Worker(new URL("./lock-costs.js", import.meta.url), { workerData });
      const [[few, many]] = (await once(worker, "message")) as [[Costs, Costs]];
      await worker.terminate();
      for (const measure of ["blocks run", "bytes stored", "bytes sent"])
        assert.ok((few[`lock: ${measure}`] ?? 0) > 0, `${measure} are counted`);
      const grown = Object.entries(few)
        .filter(([name, cost]) => (many[name] ?? Number.NaN) > 1.5 * cost)
        .map(([name, cost]) => `${name}: ${cost}, then ${many[name]}`);
      assert.deepEqual(grown, []);
    });
});

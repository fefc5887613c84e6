import assert from "node:assert/strict";
import { once } from "node:events";
import { Worker } from "node:worker_threads";

async function costsBeside(clients: number): Promise<Record<string, number>> {
  const worker = new Worker(new URL("client-costs.js", import.meta.url), { workerData: clients });
  try {
    const [costs] = await once(worker, "message");
    return costs as Record<string, number>;
  } finally {
    await worker.terminate();
  }
}

describe("SMB: many clients", () => {
  it("one client's requests and its reconnect run at most 1.5 times the code beside 1,000 others as beside 10", async () => {
    const [few, many] = [await costsBeside(10), await costsBeside(1_000)];
    assert.equal(Object.keys(few).length, 14);
    const grown = Object.entries(few).flatMap(([request, cost]) =>
      cost > 0 && (many[request] ?? Infinity) <= 1.5 * cost
        ? []
        : [`${request}: ${cost}, then ${many[request]}`],
    );
    assert.deepEqual(grown, []);
  });
});

import assert from "node:assert/strict";
import { channel } from "node:diagnostics_channel";
import { mock } from "node:test";
import { LoopDelay } from "../../src/node/loop-delay.js";
import { PromMeter } from "../../src/runtime/meter.js";
import { undisturbed } from "../integration/stalls.js";

describe("a test that has failed while its cluster may have been disturbed", () => {
  let meter: PromMeter;
  let term: number;
  let repeats: unknown[];

  beforeEach(() => {
    meter = new PromMeter();
    term = 1;
    repeats = [];
    // Staged repeats do not belong in the summary of this run.
    mock.method(channel("holdfast.test.repeated"), "publish", (why: unknown) => void repeats.push(why));
    meter.observe("fsync_ms", 5_000);
  });
  afterEach(() => mock.restoreAll());

  /** The first attempt fails, after `meanwhile`. */
  async function failOnce(meanwhile: () => void): Promise<void> {
    const cluster = { standing: async () => String(term), metrics: async () => ({ n2: await meter.text() }) };
    const attempt = mock.fn(async () => {});
    attempt.mock.mockImplementationOnce(async () => {
      meanwhile();
      throw new Error("lost");
    });
    const log = mock.method(console, "log", () => {});
    await undisturbed(cluster, attempt, 1).finally(() => log.mock.restore());
  }

  it("is repeated and counted after an election and a stall of an event loop, or of a disk", async () => {
    await failOnce(() => (term++, new LoopDelay(meter).note(300)));
    await failOnce(() => (term++, meter.observe("fsync_ms", 300)));
    assert.deepEqual(repeats, [
      "n2 had a stalled event loop: Error: lost",
      "n2 had a stalled disk: Error: lost",
    ]);
  });

  it("fails after an election that no stall explains", async () => {
    const election = () => (term++, meter.observe("fsync_ms", 100));
    await assert.rejects(failOnce(election), /no node has stalled: Error: lost/);
  });

  it("fails after a stall that has changed nothing", async () => {
    await assert.rejects(
      failOnce(() => meter.observe("fsync_ms", 300)),
      { message: "lost" },
    );
  });
});

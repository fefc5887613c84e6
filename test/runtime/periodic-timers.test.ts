import assert from "node:assert/strict";
import { realScheduler } from "../../src/runtime/scheduler.js";
import { sleep } from "../../src/runtime/wait.js";

describe("routines", () => {
  it("run in one waking, but for those that were cancelled", async () => {
    await sleep(realScheduler, 1_000, "routine");
    const ran: string[] = [];
    realScheduler.after(1_000, () => queueMicrotask(() => ran.push("after the waking")), "routine");
    realScheduler.after(1_000, () => ran.push("cancelled"), "routine").cancel();
    realScheduler.after(1_080, () => ran.push("later by its delay"), "routine");
    await sleep(realScheduler, 1_000, "routine");
    assert.deepEqual(ran, ["later by its delay", "after the waking"]);
  });
});

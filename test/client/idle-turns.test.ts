import assert from "node:assert/strict";
import { setImmediate as turn } from "node:timers/promises";
import { IDLE_SEARCHES_MAX, IdleTurns } from "../../src/client/connection/idle-turns.js";
import { processRuntime } from "../../src/client/index.js";

describe("the idle sessions of a process", () => {
  it("look for a node a few at a time and in their order, but for one that is cancelled", async () => {
    const begun: number[] = [];
    const ends: (() => void)[] = [];
    const waits = Array.from({ length: IDLE_SEARCHES_MAX + 3 }, (_, i) =>
      IdleTurns.of(processRuntime().scheduler).take(() => {
        begun.push(i);
        return new Promise<void>((end) => ends.push(end));
      }),
    );
    try {
      assert.equal(begun.length, IDLE_SEARCHES_MAX);
      waits[IDLE_SEARCHES_MAX]?.cancel();
      ends[5]?.();
      await turn();
      assert.deepEqual(begun.slice(IDLE_SEARCHES_MAX), [IDLE_SEARCHES_MAX + 1]);
    } finally {
      for (const wait of waits) wait.cancel();
      for (const end of ends) end();
    }
  });
});

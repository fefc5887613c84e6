import assert from "node:assert/strict";
import type { CoordinatorClient } from "../../src/coordinator/api.js";
import { DeferredCommands, LINGER_MS } from "../../src/filenode/commit/queue.js";
import type { v1 } from "../../src/wire/index.js";
import { limits } from "../../src/wire/limits.js";
import { DEFER_MS } from "./early-world.js";
import { quiet, TestTime } from "./world.js";

function start() {
  const batches: v1.ICommand[][] = [];
  const coordinator: CoordinatorClient = {
    async execute({ batch }, _deadlineMs, take) {
      const commands = batch?.commands ?? [];
      batches.push(commands);
      const result = { batch: { results: commands.map(() => ({})) } };
      await quiet();
      take?.(result);
      return result;
    },
    query: () => assert.fail("no query is expected"),
    watch: () => assert.fail("no watch is expected"),
  };
  const time = new TestTime();
  const deferred = new DeferredCommands(coordinator, time.runtime(1).scheduler, DEFER_MS);
  return { batches, time, deferred };
}

describe("deferred commands", () => {
  it("wait their whole time after a lingering one has left", async () => {
    const { batches, time, deferred } = start();
    const fence = { sessionId: 1 };
    void deferred.linger(1, { useDelegation: { fence } });
    await deferred.execute({ closeHandle: { fence } });
    time.advance(LINGER_MS - 1);
    void deferred.defer(1, { useHandle: { fence } });
    time.advance(DEFER_MS - 1);
    assert.equal(batches.length, 1);
    time.advance(1);
    assert.equal(batches.length, 2);
  });

  it("that exceed one batch go in several, each session's together and in order", async () => {
    const { batches, time, deferred } = start();
    const perSession = 10;
    const fitting = Math.floor(limits.batchCommandsMax / perSession);
    const commands = Array.from({ length: (fitting + 5) * perSession }, (_, number) => ({
      useDelegation: { fence: { sessionId: 1 + Math.floor(number / perSession) }, number },
    }));
    const settled = commands.map((command) =>
      deferred.linger(command.useDelegation.fence.sessionId, command),
    );
    time.advance(LINGER_MS);
    time.advance(DEFER_MS);
    assert.deepEqual(batches, [
      commands.slice(0, fitting * perSession),
      commands.slice(fitting * perSession),
    ]);
    await Promise.all(settled);
  });
});

import assert from "node:assert/strict";
import { ReadTurns } from "../../src/coordinator/read-turns.js";
import type { Scheduler } from "../../src/runtime/api.js";

describe("the responses to clients' queries", () => {
  it("are built a slice in each turn of the loop, another client's before a backlog, and not for a client that has gone", () => {
    const soon: (() => void)[] = [];
    const turns = new ReadTurns({ soon: (run: () => void) => void soon.push(run) } as unknown as Scheduler);
    const built: string[] = [];
    const ask = (sender: { client: string; isGone: boolean }, bytes: number) =>
      void turns.run(sender, () => (built.push(sender.client), { keys: [{ state: new Uint8Array(bytes) }] }));
    const flood = { client: "flood", isGone: false };
    for (let i = 0; i < 100; i++) ask(flood, 1_000_000);
    ask({ client: "other", isGone: false }, 10);
    assert.deepEqual(built, ["flood"]);
    for (let i = 0; i < 2; i++) soon.shift()?.();
    assert.deepEqual(built, ["flood", "flood", "other", "flood"]);
    flood.isGone = true;
    while (soon.length > 0) soon.shift()?.();
    assert.equal(built.length, 4);
  });
});

import assert from "node:assert/strict";
import { FairQueue } from "../../src/runtime/fair-queue.js";

describe("a fair queue", () => {
  it("gives clients the same share of the cost whatever the size of their items, each in its order", () => {
    const queue = new FairQueue<{ cost: number; number: number }>();
    const costs = [1_000, 70_000, 1_000_000];
    for (const cost of costs)
      for (let number = 0; number < 2e7 / cost; number++) queue.push(cost, { cost, number });
    const taken = new Map(costs.map((cost) => [cost, 0]));
    for (let all = 0; all < 3e7; )
      queue.take(({ cost, number }) => {
        assert.equal(number, taken.get(cost));
        taken.set(cost, number + 1);
        all += cost;
        return cost;
      });
    for (const [cost, count] of taken) assert.ok(Math.abs(cost * count - 1e7) <= 1e6, `${count} of ${cost}`);
  });

  it("forgets a client whose items were removed", () => {
    const queue = new FairQueue<number>();
    for (let item = 0; item < 6; item++) queue.push(item % 2, item);
    assert.deepEqual(
      queue.remove((item) => item % 2 === 1 && item !== 3),
      [0, 2, 4, 3],
    );
    assert.deepEqual([queue.has(0), queue.has(1)], [false, true]);
    const left: number[] = [];
    while (queue.size > 0) queue.take((item) => left.push(item));
    assert.deepEqual(left, [1, 5]);
  });
});

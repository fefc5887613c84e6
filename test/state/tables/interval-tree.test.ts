import assert from "node:assert/strict";
import { endOf, rangesMeet } from "../../../src/state/rules/lock-conflict.js";
import { IntervalTree } from "../../../src/state/tables/interval-tree.js";
import { Prng } from "../../../src/testing/sim/prng.js";
import { seedOr } from "../../soak.js";

describe("an interval tree", () => {
  it("finds what a scan finds, while it grows and shrinks", () => {
    const prng = new Prng([seedOr(1), 2, 3, 4]);
    const draw = (id: number) => {
      // Around 2^53, where numbers end and bigints begin.
      const position = prng.pick([0n, 2n ** 53n - 20n]) + BigInt(prng.below(40));
      const offset = position < 2n ** 53n ? Number(position) : position;
      const length = prng.chance(0.02) ? 2n ** 60n : prng.below(6);
      return { id, offset, length, end: endOf({ offset, length }) };
    };
    type Item = ReturnType<typeof draw>;
    const tree = new IntervalTree<Item>((a, b) => a.id - b.id);
    const items: Item[] = [];
    for (let step = 0; step < 4_000; step++) {
      const wanted = draw(step);
      const visited: Item[] = [];
      tree.overlapping(wanted, (item) => visited.push(item) < 0);
      assert.deepEqual(
        visited.map(({ id }) => id).sort((a, b) => a - b),
        items.filter((item) => rangesMeet(item, wanted)).map(({ id }) => id),
      );
      assert.equal(
        tree.overlapping(wanted, () => true),
        visited[0],
      );
      const same = items.find(({ offset, length }) => offset === wanted.offset && length === wanted.length);
      assert.equal(tree.exactly(wanted), same);
      const isGrowing = Math.floor(step / 500) % 2 === 0;
      if (prng.chance(isGrowing ? 0.75 : 0.25)) {
        tree.add(wanted);
        items.push(wanted);
      } else if (items.length > 0) tree.delete(items.splice(prng.below(items.length), 1)[0] as Item);
    }
  });

  it("stays shallow, in whatever order its items come", () => {
    const count = 4_096;
    const orders = [(n: number) => n, (n: number) => count - n, (n: number) => (n % 2 ? n : 2 * count - n)];
    for (const order of orders) {
      let compared = 0;
      const tree = new IntervalTree<{ offset: number; end: number; id: number }>((a, b) => {
        compared++;
        return a.id - b.id;
      });
      for (let n = 0; n < count; n++) {
        compared = 0;
        tree.add({ offset: 0, end: 1, id: order(n) });
        assert.ok(compared <= 1.45 * Math.log2(count), `item ${n} is at depth ${compared}`);
      }
    }
  });
});

import assert from "node:assert/strict";
import fc from "fast-check";
import { isValidRange, keepsOut, rangesMeet } from "../../../src/state/rules/lock-conflict.js";
import { fromBigInt, toBigInt, U64_MAX } from "../../../src/wire/index.js";
import { seedOr } from "../../soak.js";

const range = { offset: 10, length: 10 };

describe("rules: byte-range locks (semantics F2)", () => {
  it("the conflict table", () => {
    const rows: [held: boolean, same: boolean, shared: boolean, exclusive: boolean][] = [
      [false, true, false, true],
      [false, false, false, true],
      [true, true, false, true],
      [true, false, true, true],
    ];
    for (const [held, same, ...kept] of rows) {
      for (const [i, exclusive] of [false, true].entries()) {
        const label = `${held ? "exclusive" : "shared"}, ${same ? "same" : "other"} open, exclusive ${exclusive}`;
        const wanted = { ...range, exclusive };
        assert.equal(keepsOut({ ...range, exclusive: held }, same, wanted), kept[i], label);
        assert.equal(keepsOut({ ...range, exclusive: held }, same, { ...wanted, offset: 20 }), false, label);
      }
    }
  });

  it("ranges that end at 2^64-1 are valid, longer ones are not", () => {
    const last = fromBigInt(U64_MAX);
    assert.equal(isValidRange({ offset: last, length: 1 }), true);
    assert.equal(isValidRange({ offset: last, length: 0 }), true);
    assert.equal(isValidRange({ offset: last, length: 2 }), false);
    assert.equal(isValidRange({ offset: 0, length: last }), true);
    assert.equal(isValidRange({ offset: 1, length: last }), true);
    assert.equal(isValidRange({ offset: 2, length: last }), false);
  });

  it("numbers and bigints give the same answers, near zero and across 2^53", () => {
    const near = fc.oneof(fc.bigInt(0n, 6n), fc.bigInt(2n ** 53n - 4n, 2n ** 53n + 4n));
    const length = fc.oneof(fc.bigInt(0n, 6n), fc.bigInt(2n ** 53n - 4n, 2n ** 53n + 4n));
    fc.assert(
      fc.property(near, length, near, length, (aOffset, aLength, bOffset, bLength) => {
        const a = { offset: fromBigInt(aOffset), length: fromBigInt(aLength) };
        const b = { offset: fromBigInt(bOffset), length: fromBigInt(bLength) };
        assert.equal(rangesMeet(a, b), slow(a, b));
        assert.equal(rangesMeet(b, a), rangesMeet(a, b), "symmetric");
      }),
      { seed: seedOr(1) },
    );
  });
});

/** The definition, by last bytes. */
function slow(a: { offset: number; length: number }, b: { offset: number; length: number }): boolean {
  const [aOffset, aLength, bOffset, bLength] = [a.offset, a.length, b.offset, b.length].map(toBigInt) as [
    bigint,
    bigint,
    bigint,
    bigint,
  ];
  const aLast = aOffset + aLength - 1n;
  const bLast = bOffset + bLength - 1n;
  if (aLength === 0n && bLength === 0n) return false;
  if (aLength === 0n) return aOffset <= bLast && aLast >= bOffset;
  if (bLength === 0n) return bOffset <= aLast && bLast >= aOffset;
  return aOffset <= bLast && bOffset <= aLast;
}

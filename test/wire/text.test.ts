import assert from "node:assert/strict";
import fc from "fast-check";
import { shorten, utf8Bytes } from "../../src/wire/text.js";
import { seedOr } from "../soak.js";

const SEED = seedOr(1);

describe("a text that is made short", () => {
  it("stays as it is where it fits, and loses its middle where it does not", () => {
    assert.equal(shorten("0123456789", 10), "0123456789");
    assert.equal(shorten("0123456789X", 9), "012...89X");
    assert.equal(shorten("漢漢漢漢: nothing stands there", 27, utf8Bytes), "漢漢漢漢...stands there");
  });

  it("keeps whole characters within the limit, whatever it is made of", () => {
    const text = fc.string({ unit: fc.constantFrom("a", "ж", "漢", "\u{1F600}", "%"), maxLength: 60 });
    const size = (each: string) => encodeURI(each).length;
    fc.assert(
      fc.property(text, fc.integer({ min: 3, max: 300 }), (long, max) => {
        const short = shorten(long, max, size);
        assert.ok(short.isWellFormed());
        assert.ok(size(short) <= max);
        if (size(long) <= max) assert.equal(short, long);
        else assert.ok(size(short) > max - 3 - 2 * 12, `${size(short)} of ${max}`);
      }),
      { seed: SEED },
    );
  });
});

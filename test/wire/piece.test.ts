import assert from "node:assert/strict";
import { limits } from "../../src/wire/limits.js";
import { doneWith, frameMemory } from "../../src/wire/piece.js";

describe("the memory of a frame with a piece of a file", () => {
  const next = () => frameMemory(20 + limits.pieceBytesMax).subarray(20);

  it("is used again once its reader is done, and by one frame only", () => {
    const piece = next();
    assert.ok(next().buffer !== piece.buffer);
    doneWith(piece);
    doneWith(piece);
    assert.ok(next().buffer === piece.buffer);
    assert.ok(next().buffer !== piece.buffer);
  });

  it("stays where only a part is done with, or where it is the caller's own", () => {
    for (const piece of [next().subarray(0, 100), Buffer.alloc(limits.pieceBytesMax)]) {
      doneWith(piece);
      assert.ok(next().buffer !== piece.buffer);
    }
  });
});

import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { variantKey } from "../../../src/state/tables/variant-index.js";
import { isSamePath } from "../../../src/wire/folded.js";

describe("the state's key of case variants", () => {
  it("is equal where a node finds names equal", () => {
    const pairs = [
      ["lock", "LOCK"],
      ["caf\u00e9", "CAFE\u0301"],
      ["\u03bf\u03b4\u03bf\u03c2", "\u039f\u0394\u039f\u03a3"],
      ["\u0444\u0430\u0439\u043b", "\u0424\u0410\u0418\u0306\u041b"],
      ["\u212a", "k"],
      ["\u0131", "i"],
      ["\u30ac", "\u30ab\u3099"],
      ["\ud55c", "\u1112\u1161\u11ab"],
      ["\u6587\u4ef6a", "\u6587\u4ef6A"],
    ] as const;
    for (const [a, b] of pairs) assert.ok(isSamePath(a, b) && variantKey(a) === variantKey(b), a);
    assert.notEqual(variantKey("\u6587"), variantKey("\u4ef6"));
    assert.notEqual(variantKey("stra\u00dfe"), variantKey("strasse"));
  });

  it("is the same under every version of Unicode", () => {
    const hash = createHash("sha256");
    for (let code = 0; code <= 0x1ffff; code++) {
      const character = String.fromCodePoint(code);
      hash.update(`${variantKey(character)}${variantKey(`${character}\u0301`)}`, "utf16le");
    }
    assert.equal(hash.digest("hex").slice(0, 16), "bac47c542cae96e6");
  });
});

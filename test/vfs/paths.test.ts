import assert from "node:assert/strict";
import { baseName, clientName, clientPath, parentOf } from "../../src/vfs/paths.js";
import { ErrorCode, HoldfastError } from "../../src/wire/errors.js";
import { limits } from "../../src/wire/limits.js";

function rejected(path: string, why: RegExp): void {
  assert.throws(
    () => clientPath(path),
    (error) => {
      assert.ok(error instanceof HoldfastError);
      assert.equal(error.code, ErrorCode.OBJECT_NAME_INVALID);
      assert.match(error.message, why);
      return true;
    },
  );
}

describe("paths of clients", () => {
  it("are split at slashes; the empty one is the share", () => {
    assert.deepEqual(clientPath(""), []);
    assert.deepEqual(clientPath("a"), ["a"]);
    assert.deepEqual(clientPath("a/b c/ü"), ["a", "b c", "ü"]);
    assert.deepEqual(clientPath("..a/.b/c..d"), ["..a", ".b", "c..d"]);
  });

  it("never lead out", () => {
    rejected("/etc/passwd", /absolute/);
    rejected("/", /absolute/);
    rejected("..", /part "\.\."/);
    rejected("a/../b", /part "\.\."/);
    rejected("a/.", /part "\."/);
    rejected("a//b", /empty part/);
    rejected("a/", /empty part/);
  });

  it("hold text only", () => {
    rejected("a\0b", /NUL/);
    rejected("a\uD800b", /UTF-8/);
  });

  it("may have every name that a local program can give a file in UTF-8", () => {
    const controls = Array.from({ length: 31 }, (_, i) => String.fromCharCode(i + 1));
    for (const name of [
      ...controls,
      "M\uFFFDrz",
      "a\\b",
      "Inc.",
      "...",
      " ",
      "a ",
      '<>:"|?*',
      "\uFEFFa",
      "\x7f",
      "CON",
    ])
      assert.deepEqual(clientPath(`${name}/${name}`), [name, name]);
  });

  it("keep out of Holdfast's own names", () => {
    rejected(".holdfast", /keeps for itself/);
    rejected("a/.holdfast-tmp", /keeps for itself/);
    assert.deepEqual(clientPath("holdfast/.hold"), ["holdfast", ".hold"]);
  });

  it("end at their limits, in bytes", () => {
    const name = "x".repeat(limits.nameBytesMax);
    assert.deepEqual(clientPath(name), [name]);
    rejected(`${name}x`, /longer than 255/);
    const wide = "ü".repeat(127);
    assert.deepEqual(clientPath(`${wide}x`), [`${wide}x`]);
    rejected("ü".repeat(128), /longer than 255/);
    const parts = `${"a".repeat(254)}/`.repeat(16);
    assert.equal(clientPath(`${parts}${"b".repeat(limits.pathBytesMax - parts.length)}`).length, 17);
    rejected(`${parts}${"b".repeat(limits.pathBytesMax - parts.length + 1)}`, /longer than 4096/);
    assert.equal(clientPath(`${"d/".repeat(limits.pathDepthMax - 1)}f`).length, limits.pathDepthMax);
    rejected(`${"d/".repeat(limits.pathDepthMax)}f`, /more than 128 parts/);
  });

  it("need a name where something is made or removed", () => {
    assert.throws(() => clientName(""), /names the share itself/);
    assert.deepEqual(clientName("a"), ["a"]);
  });

  it("have parents", () => {
    assert.equal(parentOf("a/b/c"), "a/b");
    assert.equal(parentOf("a"), "");
    assert.equal(baseName("a/b/c"), "c");
    assert.equal(baseName("a"), "a");
  });
});

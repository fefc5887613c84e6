import assert from "node:assert/strict";
import { statSync } from "node:fs";
import { birthTimesLost, toVfsStat } from "../../../src/vfs/posix-stat.js";
import { withoutBirth } from "../../../src/wire/file-ids.js";

describe("the identity of a file", () => {
  it("has the whole unsigned inode number, which Node gives with a sign", () => {
    const numbers = [1n, 2n ** 57n + 1n, 2n ** 63n - 1n, 2n ** 63n, 2n ** 63n + 1n, 2n ** 64n - 1n];
    const ids = numbers.map((number) => {
      const stats = Object.assign(statSync(".", { bigint: true }), { ino: BigInt.asIntN(64, number) });
      return withoutBirth(toVfsStat(stats).fileId);
    });
    assert.deepEqual(
      ids,
      numbers.map((number) => `${number.toString(36)}-0`),
    );
  });

  it("keeps a birth time that equals ctime while statx works", () => {
    const stats = Object.assign(statSync(".", { bigint: true }), { birthtimeNs: 35n, ctimeNs: 35n });
    assert.equal(birthTimesLost(), false);
    assert.match(toVfsStat(stats).fileId, /-z$/);
  });
});

import assert from "node:assert/strict";
import fc from "fast-check";
import { parseRecord, recordText } from "../../src/cli/import/undo-file.js";
import { repeats, seedOr } from "../soak.js";

/** In the format of releases 0.2.0 and 0.3.0. */
const TEXT = `# file: /srv/caf\\351\\040\\134\\012
# owner: 2001
# group: 100
# flags: -st
user::rwx
user:2002:r--
group::r-x
mask::rwx
other::---
default:user::rwx
default:group::---
default:other::---

`;

describe("a record of the undo file", () => {
  it("is read as it was written", () => {
    const [path, record] = parseRecord(TEXT) ?? assert.fail();
    assert.deepEqual([path, record.uid, record.gid, record.mode], ["/srv/caf\xe9 \\\n", 2001, 100, 0o3770]);
    assert.equal(recordText(path, record), TEXT);
  });

  it("is rejected if it is cut short", () => {
    for (let length = 0; length < TEXT.length; length++)
      assert.equal(parseRecord(TEXT.slice(0, length)), null);
  });

  it("is rejected or survives a round trip, whatever is changed in it", () => {
    const piece = fc.constantFrom(
      "",
      "\n",
      ":",
      "\\",
      "\\777",
      "-",
      "7",
      "9".repeat(30),
      "# file: /",
      "\xff",
    );
    const property = fc.property(fc.nat(TEXT.length), fc.nat(12), piece, (at, length, text) => {
      const parsed = parseRecord(TEXT.slice(0, at) + text + TEXT.slice(at + length));
      if (parsed !== null) assert.deepEqual(parseRecord(recordText(...parsed)), parsed);
    });
    fc.assert(property, { seed: seedOr(1), numRuns: repeats(1_000, 50_000) });
  });
});

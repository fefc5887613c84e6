import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { decodeSid, encodeSid, parseSid } from "../../src/wire/sid.js";
import { seedsOr } from "../soak.js";

describe("SIDs", () => {
  it("have the binary form of MS-DTYP 2.4.2.2", () => {
    const bytes = Buffer.from("01020000000000052000000020020000", "hex");
    assert.deepEqual(encodeSid("S-1-5-32-544"), bytes);
    assert.deepEqual(decodeSid(Buffer.concat([Buffer.of(9), bytes]), 1), { sid: "S-1-5-32-544", length: 16 });
    assert.equal(decodeSid(bytes.subarray(0, 15)), null);
  });

  it("are parsed to one spelling, up to their limits", () => {
    assert.equal(parseSid("s-1-05-021"), "S-1-5-21");
    const longest = `S-1-5${"-4294967295".repeat(15)}`;
    assert.equal(parseSid(longest), longest);
    for (const text of ["", "S-1", "S-2-5", "S-1-5-", "S-1-5-4294967296", `${longest}-1`, "S-1-5\n"])
      assert.equal(parseSid(text), null, text);
  });

  it("are rejected or survive a round trip, whatever the bytes", () => {
    let accepted = 0;
    for (const seed of seedsOr(0, 2000)) {
      const bytes = createHash("sha512").update(String(seed)).digest();
      if (seed % 4 !== 0) bytes.set([1, seed % 17]);
      const decoded = decodeSid(bytes);
      if (decoded === null) continue;
      accepted += 1;
      assert.equal(parseSid(decoded.sid), decoded.sid);
      assert.deepEqual(encodeSid(decoded.sid), bytes.subarray(0, decoded.length));
    }
    assert.ok(accepted > 1000);
  });
});

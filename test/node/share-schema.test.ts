import assert from "node:assert/strict";
import { parsePath } from "../../src/client/files/paths.js";
import { shareSchema } from "../../src/node/schema/share.js";
import { settingsOf } from "../../src/node/shares/share-settings.js";
import { World } from "../state/harness.js";

const parse = (more: object) => shareSchema.safeParse({ name: "demo", path: "/srv", ...more });

describe("a share in the configuration", () => {
  it("may have any name that SMB allows, and the state and paths take it", () => {
    for (const name of ["Team Docs", "admin$", "B\u00fcro (alt) #1 & 50%", "\u5171".repeat(80)]) {
      const { data } = parse({ name });
      assert.equal(data?.name, name);
      new World().ok({ defineShare: { share: settingsOf(data) } });
      assert.deepEqual(parsePath(`${name}:/a b`), { share: name, path: "a b" });
    }
    assert.equal(parse({ name: "Bu\u0308ro" }).data?.name, "B\u00fcro");
  });

  it("has no name that a client could not send", () => {
    const signs = Array.from('"\\/[]:|<>+=;,*?\n\0\ud800', (sign) => `a${sign}b`);
    for (const name of [...signs, "", "x".repeat(81), " a", "a ", "..", "ipc$"])
      assert.equal(parse({ name }).success, false, JSON.stringify(name));
  });

  it("is continuously available unless it says otherwise", () => {
    const available = (more: object) => settingsOf(parse(more).data ?? assert.fail()).continuouslyAvailable;
    assert.deepEqual([available({}), available({ continuouslyAvailable: false })], [true, false]);
  });
});

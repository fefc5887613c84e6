import assert from "node:assert/strict";
import { typedPaths } from "../../src/wire/typed-paths.js";

describe("files in texts", () => {
  it("are named as people type them", () => {
    const typed = (text: string) => typedPaths(text, ["demo", "a.b"]);
    assert.equal(typed("demo:a/b is open, so is a.b:c"), "demo:/a/b is open, so is a.b:/c");
    for (const text of ["demo:/a", "demo: is open", "user:anna at 127.0.0.1:7401", "the-demo:a", "axb:c"])
      assert.equal(typed(text), text);
  });

  it("also in a share whose name has spaces and signs", () => {
    for (const share of ["Büro (alt", "admin$", "a$&b"])
      assert.equal(typedPaths(`${share}:a is open`, [share]), `${share}:/a is open`);
  });
});

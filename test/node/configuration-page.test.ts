import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { readFileSync } from "node:fs";

describe("docs/reference/configuration.md", () => {
  it("says what the program reads", () => {
    const made = execFileSync(process.execPath, ["scripts/configuration-page.mjs"], { encoding: "utf8" });
    assert.equal(
      readFileSync("docs/reference/configuration.md", "utf8"),
      made,
      "made of an older program. Next: node scripts/configuration-page.mjs > docs/reference/configuration.md",
    );
  });
});

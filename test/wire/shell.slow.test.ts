import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import fc from "fast-check";
import { printable } from "../../src/wire/format.js";
import { quoted } from "../../src/wire/shell.js";
import { seedOr } from "../soak.js";

const PARTS = [
  ...Array.from("a7 '\"\\$`!*?[]{}~#=&;|<>()-ü😀\n\t\r\x1b\x7f\x9b\u202e\u2066\u061c"),
  "$(echo ran)",
  "; echo ran",
];
const WORDS = fc.sample(fc.string({ unit: fc.constantFrom(...PARTS) }), { seed: seedOr(1), numRuns: 1_000 });

/** The arguments that a shell makes of these words. */
function pasted(shell: string): string[] {
  const input = `printf '%s\\0' ${WORDS.map(quoted).join(" ")}\n`;
  return execFileSync(shell, { input, encoding: "utf8" }).split("\0").slice(0, -1);
}

describe("a quoted word", () => {
  it("is printable", () => {
    for (const word of WORDS.map(quoted)) assert.equal(printable(word), word);
  });

  it("is the same word to bash", () => assert.deepEqual(pasted("bash"), WORDS));

  it("is one word to a shell without $'...' too", () => assert.equal(pasted("sh").length, WORDS.length));

  it("has no quotes if it needs none", () => {
    assert.deepEqual(["demo:/a/b.txt", "", "=ls", "~"].map(quoted), ["demo:/a/b.txt", "''", "'=ls'", "'~'"]);
  });
});

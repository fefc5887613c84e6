import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { chmodSync, mkdirSync, mkdtempSync, rmSync, statSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import fc from "fast-check";
import { parseMode } from "../../src/modes/mode-text.js";
import { repeats, seedOr } from "../soak.js";

const SEEDED = { seed: seedOr(1), numRuns: repeats(60, 3_000) };
const symbolic = fc
  .array(fc.stringMatching(/^[ugoa]{1,2}[-+=][rwxXst]{0,3}$/), { minLength: 1, maxLength: 3 })
  .map((clauses) => clauses.join());

const numeric = fc.stringMatching(/^0?[0-7]{3,4}$/);

describe("a mode as text", () => {
  it("does what chmod(1) does", () => {
    const top = mkdtempSync(join(tmpdir(), "holdfast-mode-"));
    const [file, directory] = [join(top, "f"), join(top, "d")];
    writeFileSync(file, "");
    mkdirSync(directory);
    const property = fc.property(fc.oneof(symbolic, numeric), fc.nat(0o7777), (text, before) => {
      for (const path of [file, directory]) chmodSync(path, before);
      execFileSync("chmod", [text, file, directory]);
      for (const path of [file, directory])
        assert.equal(parseMode(text)(before, path === directory), statSync(path).mode & 0o7777);
    });
    try {
      fc.assert(property, SEEDED);
    } finally {
      chmodSync(directory, 0o700);
      rmSync(top, { recursive: true });
    }
  });

  it("is rejected in one line if it is anything else", () => {
    const rejects = (text: string) => assert.throws(() => parseMode(text), /^[^\n]* is not a mode$/);
    for (const text of ["", "778", "17777", "+x"]) rejects(text);
    fc.assert(
      fc.property(symbolic, fc.stringMatching(/^[8 ,\nq]+$/), (text, more) => rejects(text + more)),
      SEEDED,
    );
  });
});

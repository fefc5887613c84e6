import assert from "node:assert/strict";
import { mkdtempSync, rmSync, statSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { targetOf } from "../../src/cli/snapshot/target.js";

describe("where a snapshot goes", () => {
  const now = new Date("2026-12-18T02:00:00.214Z");
  let directory: string;
  beforeEach(() => {
    directory = mkdtempSync(join(tmpdir(), "holdfast-target-"));
  });
  afterEach(() => rmSync(directory, { recursive: true }));

  it("makes the folder that several are kept in", () => {
    const backups = join(directory, "backups");
    assert.deepEqual(targetOf(backups, now, true), {
      file: join(backups, "holdfast-2026-12-18T020000Z.snapshot"),
      folder: backups,
    });
    assert.ok(statSync(backups).isDirectory());
  });

  it("takes one that is not there for a file, where one alone is kept", () => {
    const file = join(directory, "today");
    assert.deepEqual(targetOf(file, now, false), { file, folder: null });
  });

  it("keeps several in no file", () => {
    const file = join(directory, "notes");
    writeFileSync(file, "not a snapshot");
    assert.throws(() => targetOf(file, now, true), /--keep requires a directory/);
    assert.throws(() => targetOf(file, now, false), /is not a snapshot/);
  });
});

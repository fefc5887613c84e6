import assert from "node:assert/strict";
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { prepareDataFolder, writePidFile } from "../../src/node/data-folder.js";
import { NODE_EXIT, NodeExitError } from "../../src/runtime/exit-codes.js";

describe("the data folder", () => {
  const folder = mkdtempSync(join(tmpdir(), "holdfast-folder-"));
  after(() => rmSync(folder, { recursive: true, force: true }));

  it("is made", () => {
    prepareDataFolder(join(folder, "a", "b"));
    prepareDataFolder(join(folder, "a", "b"));
  });

  it("in which no file can be opened for writing ends the start with 73, whatever its access bits say", () => {
    // As after an error of the disk, when the kernel has made the file system read-only.
    mkdirSync(join(folder, "c", "log"), { recursive: true });
    assert.throws(
      () => prepareDataFolder(join(folder, "c")),
      (error: unknown) =>
        error instanceof NodeExitError &&
        error.exitCode === NODE_EXIT.dataUnwritable &&
        error.line.includes(join(folder, "c")),
    );
  });

  it("gets a new pid file in the place of one that may not be written", () => {
    const pid = join(folder, "pid");
    writeFileSync(pid, "1\n", { mode: 0o400 });
    const remove = writePidFile(folder);
    assert.equal(readFileSync(pid, "utf8"), `${process.pid}\n`);
    remove();
    assert.equal(existsSync(pid), false);
  });

  it("in which there can be no pid file ends the start with 73 and the reason", () => {
    mkdirSync(join(folder, "d", "pid"), { recursive: true });
    assert.throws(
      () => writePidFile(join(folder, "d")),
      (error: unknown) =>
        error instanceof NodeExitError &&
        error.exitCode === NODE_EXIT.dataUnwritable &&
        /d\/pid cannot be written: .+/.test(error.message),
    );
  });
});

import assert from "node:assert/strict";
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { prepareDataDirectory, writePidFile } from "../../src/node/data-directory.js";
import { NODE_EXIT, NodeExitError } from "../../src/runtime/exit-codes.js";

describe("the data folder", () => {
  const directory = mkdtempSync(join(tmpdir(), "holdfast-folder-"));
  after(() => rmSync(directory, { recursive: true, force: true }));

  it("is made", () => {
    prepareDataDirectory(join(directory, "a", "b"));
    prepareDataDirectory(join(directory, "a", "b"));
  });

  it("in which no file can be opened for writing ends the start with 73, whatever its access bits say", () => {
    // As after an error of the disk, when the kernel has made the file system read-only.
    mkdirSync(join(directory, "c", "log"), { recursive: true });
    assert.throws(
      () => prepareDataDirectory(join(directory, "c")),
      (error: unknown) =>
        error instanceof NodeExitError &&
        error.exitCode === NODE_EXIT.dataUnwritable &&
        error.line.includes(join(directory, "c")),
    );
  });

  it("gets a new pid file in the place of one that may not be written", () => {
    const pid = join(directory, "pid");
    writeFileSync(pid, "1\n", { mode: 0o400 });
    const remove = writePidFile(directory);
    assert.equal(readFileSync(pid, "utf8"), `${process.pid}\n`);
    remove();
    assert.equal(existsSync(pid), false);
  });

  it("in which there can be no pid file ends the start with 73 and the reason", () => {
    mkdirSync(join(directory, "d", "pid"), { recursive: true });
    assert.throws(
      () => writePidFile(join(directory, "d")),
      (error: unknown) =>
        error instanceof NodeExitError &&
        error.exitCode === NODE_EXIT.dataUnwritable &&
        /d\/pid cannot be written: .+/.test(error.message),
    );
  });
});

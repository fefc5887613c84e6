import assert from "node:assert/strict";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { ProcessTree } from "../../src/watchdog/process-tree.js";
import { lockLimitOf, thisProcess } from "../../src/watchdog/processes.js";

describe("the mark of a process tree", () => {
  it("is set and undone although a signal ends prlimit each first time", () => {
    const directory = mkdtempSync(join(tmpdir(), "mark-"));
    const path = process.env["PATH"];
    const dying = `rm "$0.hit" 2>/dev/null || { : >"$0.hit"; kill -KILL $$; }; PATH='${path}' exec prlimit "$@"`;
    writeFileSync(join(directory, "prlimit"), `#!/bin/sh\n${dying}\n`, { mode: 0o755 });
    process.env["PATH"] = `${directory}:${path}`;
    try {
      const before = lockLimitOf(process.pid);
      const unmark = new ProcessTree({ mark: "0123456789ab", origin: thisProcess() }).mark(process.pid);
      assert.notEqual(lockLimitOf(process.pid), before);
      unmark();
      assert.equal(lockLimitOf(process.pid), before);
    } finally {
      process.env["PATH"] = path;
      rmSync(directory, { recursive: true });
    }
  });
});

import assert from "node:assert/strict";
import { chmodSync, chownSync, mkdtempSync, rmSync, statSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { editUsersFile } from "../../../src/cli/commands/users-edit.js";
import { isRoot, SERVICE_ID } from "../../service-user.js";

describe("a users file that root edits", () => {
  it("stays readable by the node's user, as its owner or through its group", function () {
    if (!isRoot) return this.skip();
    const directory = mkdtempSync(join(tmpdir(), "holdfast-users-"));
    const file = join(directory, "users");
    try {
      writeFileSync(file, "anna:*:*\n");
      for (const [uid, mode] of [
        [0, 0o640],
        [SERVICE_ID, 0o600],
      ] as const) {
        chownSync(file, uid, SERVICE_ID);
        chmodSync(file, mode);
        editUsersFile(file, (text) => text);
        const after = statSync(file);
        assert.deepEqual([after.uid, after.gid, after.mode & 0o777], [uid, SERVICE_ID, mode]);
      }
    } finally {
      rmSync(directory, { recursive: true });
    }
  });
});

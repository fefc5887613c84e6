import assert from "node:assert/strict";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { ClusterAccounts } from "../../src/auth/accounts.js";
import { parseUsers } from "../../src/auth/users/users-file.js";
import { setGid, setIds } from "../../src/cli/commands/users.js";
import type { CliContext } from "../../src/cli/context.js";

describe("ids in a users file", () => {
  const context = {} as CliContext;
  const BEFORE =
    "anna:*:*\nanna:*:$group$staff$S-1-5-21-1-2-3-513\nanna:*:$group$sales\nben:*:*\nben:*:$group$Staff\n";
  let directory: string;
  beforeEach(() => (directory = mkdtempSync(join(tmpdir(), "holdfast-ids-"))));
  afterEach(() => rmSync(directory, { recursive: true }));

  it("are set, changed and removed, and the other lines stay", async () => {
    const file = join(directory, "users");
    writeFileSync(file, BEFORE, { mode: 0o600 });
    await setIds(context, "Anna", "2001:100", file);
    for (const gid of ["3000", "0"]) await setGid(context, "staff", gid, file);
    const members = () => parseUsers(readFileSync(file, "utf8")).values();
    const { posix } = new ClusterAccounts({ clusterId: "c", members }).identityOf("user:anna");
    assert.deepEqual(posix, { uid: 2001, gid: 100, gids: [100, 0] });
    for (const ids of ["2001", "2001:", ":1", "anna:staff", "-1:0", "4294967295:0", "1:2:3"])
      await assert.rejects(setIds(context, "anna", ids, file), /is not/);
    await assert.rejects(setGid(context, "stuff", "1", file), /has no member/);
    await setIds(context, "anna", "none", file);
    await setGid(context, "staff", "none", file);
    assert.equal(readFileSync(file, "utf8"), BEFORE);
  });

  it("are never taken for zero where they are missing", () => {
    for (const field of ["$ids$", "$ids$$", "$ids$1", "$ids$1$2$3", "$group$staff$$"])
      assert.throws(() => parseUsers(`anna:*:*\nanna:*:${field}`), { message: /^line 2: [ug]id/ });
  });
});

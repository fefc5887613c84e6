import assert from "node:assert/strict";
import { mountCommands } from "../../src/cli/deploy/mount-commands.js";

describe("the mount commands that are printed", () => {
  it("have nosuid and nodev, for SMB and for NFS", () => {
    const reach = { smb: "192.0.2.1:4445", nfs: "192.0.2.1:2049", dav: "https://192.0.2.1", user: "anna" };
    const mounts = mountCommands(reach, [{ name: "demo", nfs: [{}] }]).filter((line) => / mount /.test(line));
    assert.equal(mounts.length, 2);
    for (const line of mounts) assert.match(line, / -o \S+,nosuid,nodev\b/);
  });
});

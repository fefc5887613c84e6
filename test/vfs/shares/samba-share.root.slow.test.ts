import assert from "node:assert/strict";
import { mkdirSync, mkdtempSync, rmSync, symlinkSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { ShareOwnership } from "../../../src/vfs/shares/share-ownership.js";
import { MountGroups } from "../../../src/vfs/shares/mount-group.js";
import { ShareMonitor } from "../../../src/vfs/shares/monitor.js";
import { sambaAclRejection } from "../../../src/vfs/shares/samba-acls.js";
import { extendedAttributes } from "../../../src/vfs/extended-attributes.js";
import { PosixVfs } from "../../../src/vfs/posix-vfs.js";
import { ThreadBudget } from "../../../src/vfs/thread-budget.js";
import type { NodeConfig } from "../../../src/node/config.js";
import { checkShare } from "../../../src/node/preflight/share.js";
import { shareSchema } from "../../../src/node/schema/share.js";
import { TestTime } from "../../filenode/world.js";
import { isRoot } from "../../service-user.js";

describe("a share that carries Samba's ACLs", () => {
  let path: string;

  before(async function () {
    if (!isRoot) this.skip();
    path = mkdtempSync(join(tmpdir(), "holdfast-samba-"));
    mkdirSync(join(path, "anna"));
    symlinkSync("anna", join(path, "current"));
    await (await extendedAttributes())?.set(join(path, "anna"), "security.NTACL", Buffer.from("acl"));
  });

  after(() => {
    if (isRoot) rmSync(path, { recursive: true });
  });

  it("fails check host unless the setting accepts it; its links are counted either way", async () => {
    const config = { name: "n1", cluster: { id: "c", members: [{ name: "n1" }] } } as NodeConfig;
    for (const acceptSambaAcls of [false, true]) {
      const findings = await checkShare(config, shareSchema.parse({ name: "demo", path, acceptSambaAcls }));
      const lines = findings.map(({ result, text }) => `${result}: ${text}`).join("\n");
      assert.equal(/^fail: "anna" has a Windows ACL/m.test(lines), !acceptSambaAcls, lines);
      assert.match(lines, /^warn: symbolic links are served only over NFS, or with followSymlinks: 1 of/m);
    }
  });

  it("is not served", async () => {
    const register = { cluster: () => null, register: async () => "" };
    const monitor = new ShareMonitor({
      node: "n1",
      share: "demo",
      path,
      runtime: new TestTime().runtime(1),
      open: () => PosixVfs.open(path),
      mount: async () => null,
      nodes: () => ["n1"],
      serving: () => [],
      ownership: new ShareOwnership({ node: "n1", register, adopt: undefined, newId: () => "1" }),
      fileIds: { fileIds: () => null, choose: async () => {} },
      budget: new ThreadBudget(8),
      groups: new MountGroups(),
      acceptIncoherent: false,
      contentRejection: () => sambaAclRejection(path),
    });
    await monitor.start();
    monitor.stop();
    assert.match(monitor.unserved, /"anna" has a Windows ACL/);
  });
});

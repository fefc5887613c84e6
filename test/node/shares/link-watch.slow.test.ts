import assert from "node:assert/strict";
import { chmodSync, existsSync, lstatSync, symlinkSync, unlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { closing } from "../../../src/runtime/closing.js";
import { LINKS_CHECKED, writeInodeRecord } from "../../../src/vfs/inode-records.js";
import { PosixVfs } from "../../../src/vfs/posix-vfs.js";
import { WITHIN_MS } from "../../access/guarded-node.js";
import { until } from "../../until.js";
import { OneNode } from "./one-node.js";

describe("the symbolic links of an earlier release", function () {
  this.timeout(120_000);
  let node: OneNode;
  after(() => node.stop());

  it("are named if their owners' rights close them, until that is repaired", async () => {
    node = new OneNode();
    const [root, team] = [node.mkdir("home"), node.mkdir("home/team")];
    chmodSync(root, 0o755);
    chmodSync(team, 0o770);
    for (const file of [join(root, "open"), join(team, "plan")]) writeFileSync(file, "", { mode: 0o644 });
    const links = [
      ["team/current", "plan", 2005],
      ["team/roots", "plan", 0],
      ["works", "open", 2005],
      ["dangling", "missing", 2005],
    ] as const;
    await closing(await PosixVfs.open(root), async (vfs) => {
      for (const [path, target, uid] of links) {
        symlinkSync(target, join(root, path));
        await writeInodeRecord(vfs, lstatSync(join(root, path), { bigint: true }), { uid, gid: 100 });
      }
    });
    await node.start([{ name: "home", path: root, modes: true, followSymlinks: true }]);
    const warning = async () =>
      (await node.state()).warnings?.find((line) => line.includes("symbolic links"));
    assert.match(
      await until("it is named", WITHIN_MS, warning),
      /^share home: symbolic links are no longer followed, .*: \/team\/current\. Next: .*files chown/,
    );
    assert.ok(!existsSync(join(root, LINKS_CHECKED)));
    unlinkSync(join(team, "current"));
    await until(
      "it is over",
      WITHIN_MS,
      async () => !(await warning()) && existsSync(join(root, LINKS_CHECKED)),
    );
  });
});

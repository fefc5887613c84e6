import assert from "node:assert/strict";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { ClusterDirectory } from "../../src/cli/deploy/cluster-directory.js";
import { Tag } from "../../src/cli/import/posix-acl.js";
import { readUndoFile } from "../../src/cli/import/undo-file.js";
import { HostMountPoint } from "../../src/fence/mount-point.js";
import { loadConfig } from "../../src/node/config.js";
import { isRoot } from "../service-user.js";
import { quietRuntime } from "./directory.js";
import {
  CLIENT_ADDRESSES,
  HOST_FILES,
  type HostFiles,
  mountPointsOf,
  STORAGE_CLIENTS,
} from "./host-files.js";
import { expectedOf, recordedReleases, recordingOf } from "./recorded.js";

for (const commit of recordedReleases().filter((each) => expectedOf(each).version >= HOST_FILES))
  describe(`the files that release ${commit} left on a host`, () => {
    const { root, files } = JSON.parse(readFileSync(recordingOf(commit).host, "utf8")) as HostFiles;
    let directory: string;
    before(() => {
      directory = mkdtempSync(join(tmpdir(), "holdfast-release-"));
      for (const [name, text] of Object.entries(files))
        writeFileSync(join(directory, name), text, { mode: 0o600 });
    });
    after(() => rmSync(directory, { recursive: true }));

    it("storage-clients.json names the clients that a node has to evict", async () => {
      for (const [i, path] of mountPointsOf(expectedOf(commit).version).entries()) {
        const { clients } = await HostMountPoint.open(path, i === 0, directory, quietRuntime);
        assert.deepEqual(clients, STORAGE_CLIENTS, path);
      }
    });

    it("an undo file gives the owners, modes and POSIX ACLs from before the import", async function () {
      if (!isRoot) {
        console.log("      SKIPPED: only an undo file of root is read");
        this.skip();
      }
      const records = await readUndoFile(root, join(directory, "undo"));
      const recordOf = (path: string) =>
        records?.get(Buffer.from(join(root, path)).toString("latin1")) ??
        assert.fail(`${path} has no record`);
      const [team, plan] = [recordOf("team"), recordOf("team/plän 1")];
      assert.deepEqual([team.uid, team.gid, team.mode], [2001, 100, 0o2750]);
      assert.deepEqual([plan.uid, plan.gid, plan.mode], [2001, 100, 0o640]);
      assert.deepEqual(
        [team.defaultAcl.find(({ tag }) => tag === Tag.GROUP), plan.acl.find(({ tag }) => tag === Tag.USER)],
        [
          { tag: Tag.GROUP, id: 3000, bits: 5 },
          { tag: Tag.USER, id: 2002, bits: 4 },
        ],
      );
      assert.ok(team.fileId && plan.fileId);
    });

    it("cluster.yaml and a node's configuration keep their client addresses", () => {
      const { hosts } = new ClusterDirectory(directory).read();
      assert.deepEqual(
        Object.fromEntries(hosts.map((host) => [host.name, host.clientAddress])),
        CLIENT_ADDRESSES,
      );
      const config = loadConfig({ file: join(directory, "node.yaml"), env: {}, settings: [] });
      assert.equal(config.clientAddress, CLIENT_ADDRESSES.n1);
    });
  });

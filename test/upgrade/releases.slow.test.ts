import assert from "node:assert/strict";
import { execFileSync, spawnSync } from "node:child_process";
import { existsSync } from "node:fs";
import { join } from "node:path";
import * as present from "../../src/client/index.js";
import { closing } from "../../src/runtime/closing.js";
import { MIGRATED, OWNERS } from "../../src/vfs/inode-records.js";
import { PosixVfs } from "../../src/vfs/posix-vfs.js";
import { protectionDoubt } from "../../src/vfs/shares/protection.js";
import { until } from "../until.js";
import { bin, run, TestCluster } from "../integration/cluster.js";
import { assertKeysGoOn, assertTokensFence, resumeGrants } from "./keys-and-tokens.js";
import { Office, PORTABLE_TREES, shareDirectories } from "./office.js";
import { expectedOf, type Plain, readCompressed, recordedReleases, recordingOf } from "./recorded.js";
import { type Tree, writeTree } from "./tree.js";
import { assertVersion14GoesOn } from "./version-14.js";
import { assertVersion15GoesOn, KEY_ENTRIES } from "./version-15.js";

for (const commit of recordedReleases())
  describe(`a node with the snapshot, the users file and the share of release ${commit}`, function () {
    this.timeout(300_000);
    const { version, snapshot, token, seen, tokens, version14 } = expectedOf(commit);
    let cluster: TestCluster;
    let file: string;

    before(async function () {
      if (spawnSync("smbclient", ["--version"]).status !== 0) {
        console.log("      SKIPPED: apt-get install smbclient");
        this.skip();
      }
      cluster = await TestCluster.create(1, { leaseMs: 10_000 });
      file = join(cluster.folder, "snapshot");
      const files = readCompressed<Tree>(recordingOf(commit).files);
      for (const top of ["snapshot", "users", ...shareDirectories(version)])
        await writeTree(files, top, cluster.folder);
    });
    after(() => cluster?.destroy());

    it("says of the snapshot what the release said", async () => {
      const status = JSON.parse((await run(["snapshot", "status", file, "-o", "json"])).stdout) as Plain;
      for (const [key, value] of Object.entries(snapshot)) assert.deepEqual(status[key], value, key);
    });

    // Before the node starts, which would mark the trees anew.
    if (version >= PORTABLE_TREES)
      it("knows by its marks which protection each share needs", async () => {
        const doubtOf = (name: string) => protectionDoubt({ name, path: join(cluster.folder, name) });
        assert.match(await doubtOf("share"), /lacks the setting acls/);
        assert.match(await doubtOf("home"), /lacks the setting modes/);
      });

    it("lets the same users in, and shows the same attributes, properties, ACLs, streams and owners", async () => {
      const office = await Office.of(cluster, version);
      const restored = await run([
        "snapshot",
        "restore",
        file,
        "--config",
        cluster.node("n1").config,
        "--yes",
      ]);
      assert.equal(restored.code, 0, restored.stderr);
      cluster.startAll();
      await cluster.untilReady();
      await resumeGrants(cluster.endpoints.split(","));
      // The release showed the setuid bit that it had stored.
      const corrected = "tool over NFS" in seen ? { "tool over NFS": [0o750, "7", "8"] } : {};
      assert.deepEqual(await office.seen(present, token), { ...seen, ...corrected });

      const [home, copy] = [join(cluster.folder, "home"), join(cluster.folder, "copy")];
      if (!existsSync(home)) return;
      if (existsSync(join(home, OWNERS)))
        await until("the owners are migrated", 60_000, () => existsSync(join(home, MIGRATED)));
      execFileSync("rsync", ["-aX", "--exclude=/.holdfast", `${home}/`, copy]);
      await closing(await PosixVfs.open(copy), async (vfs) => {
        for (const name of ["link", "fifo"])
          assert.equal((await vfs.stat(name, { posix: true }))?.posix?.uid, 2001, `${name} in a copy`);
      });
    });

    // These use the node that the test above has started.
    if (tokens === undefined) return;
    const nodes = () => cluster.endpoints.split(",");
    it("keeps the responses and the epochs of its resume keys", () =>
      assertKeysGoOn(present, nodes(), tokens));
    it("keeps its fencing tokens", () => assertTokensFence(present, nodes(), tokens));
    if (version14 === undefined) return;
    it("ends its named locks, and keeps the outcomes of once and its rejections", () =>
      assertVersion14GoesOn(present, nodes(), version14));
    if (version < KEY_ENTRIES) return;
    it("keeps entries, alarms, kept tasks, and the state and responses of an app", () =>
      assertVersion15GoesOn(present, bin, nodes()));
  });

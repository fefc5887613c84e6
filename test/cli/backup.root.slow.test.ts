import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { mkdtempSync, readFileSync, realpathSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { closing } from "../../src/runtime/closing.js";
import { realRandom } from "../../src/runtime/index.js";
import { Prng } from "../../src/testing/sim/prng.js";
import { removeDirectoryTree } from "../../src/vfs/names.js";
import { openShare } from "../../src/vfs/open-share.js";
import { markTree } from "../../src/vfs/shares/protection.js";
import { WITHIN_MS } from "../access/guarded-node.js";
import { commandsOf } from "../acl/manual.js";
import { OneNode } from "../node/shares/one-node.js";
import { giveToService, isRoot, SERVICE_ID } from "../service-user.js";
import { repeats, seedOr } from "../soak.js";
import { until } from "../until.js";
import { makeTree, survey } from "./backup-tree.js";

const BIN = fileURLToPath(new URL("../../../bin/holdfast.js", import.meta.url));
const PAGE = "operating/backup.md";
const seed = seedOr(1);
const guide = (matching: RegExp) =>
  commandsOf(PAGE, matching)
    .map((words) => words.join(" "))
    .join("\n");

for (const protection of ["modes", "acls"] as const)
  describe(`the guide to backups, on a random tree with ${protection} (SEED=${seed})`, function () {
    this.timeout(240_000);
    let top = "";
    let share = "";
    let original: Record<string, string>;

    function sh(script: string): string {
      const env = {
        ...process.env,
        share,
        ...Object.fromEntries(
          ["snapshot", "backup", "work", "RESTIC_REPOSITORY", "RESTIC_CACHE_DIR"].map((name) => [
            name,
            join(top, name),
          ]),
        ),
        RESTIC_PASSWORD: "secret",
        node: process.execPath,
        bin: BIN,
      };
      return execFileSync("sh", ["-ec", `holdfast() { "$node" "$bin" "$@"; }\n${script}`], {
        cwd: top,
        env,
        encoding: "utf8",
        stdio: "pipe",
      });
    }

    async function assertAsBefore(hasSockets = true): Promise<void> {
      // This process uses streams as root, and so leaves notes of root's beside them.
      assert.equal(sh(`find home ! -uid ${SERVICE_ID} ! -name '*.shared'`), "");
      const kept = (tree: typeof original) =>
        Object.entries(tree).filter(([path]) => hasSockets || !path.endsWith(".socket"));
      assert.deepEqual(kept(await survey(share, protection)), kept(original));
    }

    before(async function () {
      if (!isRoot) this.skip();
      top = realpathSync(mkdtempSync(join(tmpdir(), "holdfast-backup-")));
      share = join(top, "home");
      sh("mkdir -m 700 home backup");
      await makeTree(share, protection, Prng.fromSeed(seed), repeats(20, 200));
      await markTree(share, protection, { name: "test" });
      original = await survey(share, protection);
      for (const response of [/granted/, /ACCESS_DENIED/])
        assert.match(Object.values(original).join(), response);
      giveToService(share);
      sh("cp -a home snapshot");
    });
    beforeEach(() => sh(`rm -rf home work; cp -a snapshot home; ${guide(/^mkdir /)}`));
    after(() => top && rmSync(top, { recursive: true }));

    for (const tool of ["cp", "rsync", "tar", "restic"])
      it(`restores a directory, a file and the whole share by ${tool}`, async () => {
        const hasSockets = tool === "cp" || tool === "rsync";
        if (tool === "restic") sh("restic init");
        sh(guide(new RegExp(`^${tool} `)));
        await closing(await openShare({ path: share, streams: true }, realRandom), async (vfs) => {
          await removeDirectoryTree(vfs, "anna/thesis");
          assert.equal(
            sh(guide(/^holdfast import/)),
            `${share}/anna/thesis was restored\n${share}/anna/notes.old was restored\n`,
          );
          await vfs.unlink("anna/notes/.holdfast-streams/tags");
          await vfs.rename("anna/notes.old", "anna/notes");
        });
        await assertAsBefore(hasSockets);
        sh(guide(/^mv /));
        await assertAsBefore(hasSockets);
      });

    it("serves no user from a copy that has dropped the attributes", async () => {
      sh(
        "tar --xattrs -C snapshot -c . | tar -C work/home -xp; rsync -aH snapshot/ work/synced/; rm -r home/anna/thesis",
      );
      assert.throws(() => sh(guide(/^holdfast import/)), /lacks their extended attributes/);
      const node = new OneNode();
      const names = ["home", "synced"];
      try {
        await node.start(names.map((name) => ({ name, path: join(top, "work", name), [protection]: true })));
        const page = readFileSync(new URL(`../../../docs/${PAGE}`, import.meta.url), "utf8");
        const line = /^share home is withheld.*/m.exec(page)?.[0] ?? assert.fail("the guide shows no status");
        for (const name of names) {
          const expected = (
            protection === "acls" ? line.replace("owners and modes", "ACLs") : line
          ).replaceAll("home", name);
          await until(expected, WITHIN_MS, async () =>
            String((await node.state()).errors).includes(expected),
          );
          assert.match(String((await node.dav("GET", `/${name}/anna/notes`)).status), /^40[34]$/);
        }
      } finally {
        await node.stop();
      }
    });

    if (protection === "modes")
      it("restores a single link from the snapshot, follows none, and replaces nothing", async () => {
        const restore = (words: string) =>
          sh(`holdfast import backup --from snapshot --into home --apply ${words}`);
        sh("cd home/anna/thesis; rm a.symlink .holdfast-owner-a.symlink");
        restore("anna/thesis/a.symlink");
        await assertAsBefore();
        sh(
          "mkdir work/outside; touch work/outside/key; for d in home snapshot; do ln -s ../work/outside $d/trap; done",
        );
        assert.throws(() => restore("anna/notes --as trap/notes"), /is a symbolic link/);
        assert.throws(() => restore("trap/key --as key"), /is a symbolic link/);
        assert.throws(() => restore("anna/notes --as trap"), /trap exists/);
        assert.throws(() => restore("anna/notes --as ../notes"), /has a part "\.\."/);
        assert.equal(sh("rm snapshot/trap; ls -A work/outside"), "key\n");
      });
  });

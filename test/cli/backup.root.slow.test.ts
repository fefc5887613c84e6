import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { existsSync, lstatSync, mkdtempSync, readFileSync, realpathSync, renameSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { Control } from "../../src/acl/descriptor.js";
import { encodeNtacl } from "../../src/acl/ntacl.js";
import { type CliContext, makeContext } from "../../src/cli/context.js";
import { restoreFile } from "../../src/cli/files/as-operator.js";
import { importBackup } from "../../src/cli/import/backup.js";
import { closing } from "../../src/runtime/closing.js";
import { realRandom } from "../../src/runtime/index.js";
import { Prng } from "../../src/testing/sim/prng.js";
import { PASSWORD } from "../../src/testing/smb/talker.js";
import { removeDirectoryTree } from "../../src/vfs/names.js";
import { openShare } from "../../src/vfs/open-share.js";
import { markTree } from "../../src/vfs/shares/protection.js";
import { WITHIN_MS } from "../access/guarded-node.js";
import { OneNode } from "../node/shares/one-node.js";
import { giveToService, isRoot, SERVICE_ID } from "../service-user.js";
import { repeats, seedOr } from "../soak.js";
import { until } from "../until.js";
import { guide, linesOf, PAGE } from "./backup-guide.js";
import { changeAtRandom, grantsIn, makeTree, survey } from "./backup-tree.js";

const BIN = fileURLToPath(new URL("../../../bin/holdfast.js", import.meta.url));
const seed = seedOr(1);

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
        sh(guide(linesOf(tool)));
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

    it("gives a file that was closed and renamed no access back", async () => {
      const closed = { control: Control.PROTECTED, owner: null, group: null, dacl: [] };
      await closing(await openShare({ path: share }, realRandom), async (vfs) => {
        const { uid = 0, gid = 0 } = (await vfs.stat("anna/notes", { posix: true }))?.posix ?? {};
        const labels = { uid, gid, mode: 0 };
        await vfs.setAttributes("anna/notes", { labels, descriptor: encodeNtacl(closed) });
      });
      sh("mv home/anna/notes home/anna/thesis/notes-2026");
      sh("holdfast import backup --from snapshot --into home --apply anna/notes");
      const readers = (line?: string) => grantsIn(line).filter((grant) => !grant.endsWith("delete"));
      assert.notDeepEqual(readers(original["anna/notes"]), []);
      assert.deepEqual(readers((await survey(share, protection))["anna/notes"]), []);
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

for (const protection of ["modes", "acls"] as const)
  describe(`a restore after random changes of ${protection} (SEED=${seed})`, function () {
    this.timeout(240_000);
    const WAYS = ["command", "console", "import", "forced"] as const;
    const SNAPSHOT = "2026-01-31-23-00-00";
    let node: OneNode;
    let context: CliContext;
    let old: Record<string, string>;
    let present: Record<string, string>;
    let deleted: string[];
    const stored = (...names: string[]) => join(node.directory, "storage", ...names);
    const copy = (from: string, to: string) => execFileSync("cp", ["-aT", from, to]);

    /** Returns what users may do beyond the old tree or the present one. */
    async function gainsBy(share: string, restore: () => Promise<unknown>): Promise<string[]> {
      const fileOf = (path: string) => path.replace(/\/\.holdfast-streams\/.*/, "");
      const inodeOf = (path: string) =>
        lstatSync(stored(share, fileOf(path)), { throwIfNoEntry: false })?.ino;
      const inodes = new Map(Object.keys(old).map((path) => [path, inodeOf(path)]));
      await restore();
      const after = await survey(stored(share), protection);
      const restored = Object.keys(after).filter((path) => inodes.get(path) !== inodeOf(path));
      // Another seed may give the top directory to another user, and then the import has to reject every path.
      if (seed === 1 || share !== "import") assert.notEqual(restored.length, 0, "nothing was restored");
      return restored.flatMap((path) => {
        const [then, now] = [grantsIn(old[path]), grantsIn(present[path])];
        // The right to delete also comes from the directory, which a restore leaves as it is. With ACLs it reaches the streams of
        // a file that has one name, as the restored copy of a hard link has.
        const deleters = protection === "acls" ? [...now, ...grantsIn(present[fileOf(path)])] : now;
        const isAllowed = (grant: string) =>
          grant.endsWith("delete") ? deleters.includes(grant) : now.includes(grant) && then.includes(grant);
        return grantsIn(after[path]).flatMap((grant) => (isAllowed(grant) ? [] : `${path}: ${grant}`));
      });
    }

    before(async function () {
      if (!isRoot) this.skip();
      node = new OneNode();
      const random = Prng.fromSeed(seed);
      const tree = node.mkdir("tree");
      await makeTree(tree, protection, random, repeats(30, 200));
      old = await survey(tree, protection);
      for (const way of WAYS) copy(tree, node.mkdir(`snapshots/${way}/${SNAPSHOT}`));
      const paths = Object.keys(old).filter((path) => /^\d|\/\d/.test(path) && !path.includes(".holdfast"));
      deleted = ["anna/thesis", ...paths.filter(() => random.chance(0.3))];
      await changeAtRandom(tree, protection, random, deleted);
      present = await survey(tree, protection);
      for (const path of deleted) rmSync(join(tree, path), { recursive: true, force: true });
      for (const way of WAYS) {
        copy(tree, node.mkdir(way));
        for (const root of [stored(way), stored("snapshots", way, SNAPSHOT)])
          await markTree(root, protection, { name: "test" });
      }
      await node.start(
        WAYS.map((name) => ({
          name,
          path: stored(name),
          [protection]: true,
          streams: true,
          snapshots: stored("snapshots", name),
        })),
      );
      context = { ...makeContext({ endpoints: `localhost:${node.ports.grpc}` }, {}), out() {}, say() {} };
    });
    after(() => node?.stop());

    it("by the command gives no user more than both trees allow", async () => {
      assert.deepEqual(
        await gainsBy("command", () => restoreFile(context, "command:/", { replace: true })),
        [],
      );
    });

    it("by the console gives no user more than both trees allow", async () => {
      const restore = () =>
        fetch(`http://127.0.0.1:${node.ports.console}/restore?path=console:/`, {
          method: "POST",
          headers: { "x-holdfast-console": "1", authorization: `Basic ${btoa(`anna:${PASSWORD}`)}` },
          body: JSON.stringify({ replace: "1" }),
        }).then((response) => response.text());
      assert.deepEqual(await gainsBy("console", restore), []);
    });

    it("by the import gives no user more than both trees allow, also under another name", async () => {
      const options = { from: stored("snapshots/import", SNAPSHOT), into: stored("import"), apply: true };
      const restore = (path: string, as = path) =>
        importBackup(context, path, { ...options, as }).catch((error: Error) =>
          assert.match(error.message, /lets more users in|has no directory|exists$|lends the rights/),
        );
      const restoreAll = async () => {
        for (const path of deleted) await restore(path);
        for (const path of Object.keys(old).filter((each) => /(\.file|notes)$/.test(each))) {
          await restore(path, `${path}.old`);
          if (existsSync(stored("import", `${path}.old`)))
            renameSync(stored("import", `${path}.old`), stored("import", path));
        }
      };
      assert.deepEqual(await gainsBy("import", restoreAll), []);
    });

    // Otherwise the changes would prove nothing. Another seed may happen to take no access away.
    if (seed === 1)
      it("with --force gives access back", async () => {
        const restore = () => restoreFile(context, "forced:/", { replace: true, force: true });
        assert.notDeepEqual(await gainsBy("forced", restore), []);
      });
  });

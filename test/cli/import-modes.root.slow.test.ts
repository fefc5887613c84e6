import assert from "node:assert/strict";
import { execFileSync, spawnSync } from "node:child_process";
import { chmodSync, mkdtempSync, realpathSync, rmSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { ModeTree } from "../../src/cli/import/mode-tree.js";
import { extendedAttributes } from "../../src/vfs/extended-attributes.js";
import { inodeMetadata } from "../../src/vfs/metadata.js";
import { PosixVfs } from "../../src/vfs/posix-vfs.js";
import { readMarks } from "../../src/vfs/shares/protection.js";
import { isRoot, SERVICE_ID, serviceTmpdir } from "../service-user.js";
import { repeats } from "../soak.js";
import { closing } from "../../src/runtime/closing.js";

const BIN = fileURLToPath(new URL("../../../bin/holdfast.js", import.meta.url));
const node = { name: "holdfast", uid: SERVICE_ID, gids: [SERVICE_ID] };

const TREE = `
  own() { chown -h $1 $3; chmod $2 $3; }
  mkdir home home/anna home/team; echo secret >outside; own 0:0 600 outside; cd home
  touch anna/key team/plan nodes; mkfifo anna/pipe; ln anna/key team/key
  ln -s ../../outside anna/link; chown -h 2001:100 anna/link
  own 2001:100 400 anna/key; own 2002:300 64 team/plan; own 2001:300 620 anna/pipe; own ${SERVICE_ID}:300 460 nodes
  own 2001:100 500 anna; own 0:300 3770 team; own 0:0 1555 .`;

describe("import files --modes", function () {
  this.timeout(240_000);
  let top = "";
  let root = "";
  const sh = (script: string) => execFileSync("sh", ["-ec", script], { cwd: top, encoding: "utf8" });
  const onStorage = () =>
    sh("find home -name .holdfast -prune -o -printf '%P %U:%G %m\\n'").trimEnd().split("\n").sort();

  function holdfast(...args: string[]) {
    const words = ["import", "files", "--modes", "--node-user", `${SERVICE_ID}:${SERVICE_ID}`, ...args];
    return spawnSync(process.execPath, [BIN, ...words], { cwd: top, encoding: "utf8" });
  }

  async function withShare<T>(use: (vfs: PosixVfs) => Promise<T>): Promise<T> {
    const vfs = await PosixVfs.open(root);
    return closing(vfs, use);
  }

  function asNode<T>(use: (vfs: PosixVfs) => Promise<T>): Promise<T> {
    return withShare((vfs) => {
      process.seteuid?.(SERVICE_ID);
      return use(vfs).finally(() => process.seteuid?.(0));
    });
  }

  /** The same lines as `onStorage`, as the nodes' user gets them. */
  function served(): Promise<string[]> {
    const below = async (vfs: PosixVfs, path: string): Promise<string[]> => {
      const { posix, directory } = (await vfs.stat(path, { posix: true })) ?? {};
      const lines = [`${path} ${posix?.uid}:${posix?.gid} ${posix?.mode.toString(8)}`];
      for (const name of directory ? (await vfs.list(path, "", 1000, { posix: true })).names : [])
        lines.push(...(await below(vfs, join(path, name))));
      return lines.sort();
    };
    return asNode((vfs) => below(vfs, ""));
  }

  /** False: it was interrupted after so many steps. */
  function convert(reverse: boolean, steps = Infinity): Promise<boolean> {
    return withShare(async (vfs) => {
      const [system, metadata] = [await extendedAttributes(), await inodeMetadata()];
      assert.ok(system && metadata);
      const tree = new ModeTree({ root, reverse, node, system, metadata, vfs, report() {} });
      await tree.survey();
      const interrupt = new Error("interrupted");
      let left = steps;
      return tree
        .convert(() => {
          if (--left === 0) throw interrupt;
        })
        .then(
          () => true,
          (error: unknown) => (error === interrupt ? false : Promise.reject(error)),
        );
    });
  }

  before(function () {
    if (!isRoot) this.skip();
  });
  beforeEach(() => {
    top = realpathSync(mkdtempSync(join(serviceTmpdir(), "holdfast-modes-")));
    chmodSync(top, 0o755);
    root = join(top, "home");
    sh(TREE);
  });
  afterEach(() => rmSync(top, { recursive: true }));

  it("changes nothing in a dry run, imports, and gives everything back with what was made since", async () => {
    await withShare((vfs) => vfs.mknod("socket", "socket"));
    const before = onStorage();
    assert.equal(holdfast("home").stdout, `${root}: 10 of 10 files would be changed\n`);
    assert.deepEqual([onStorage(), sh("getfattr -Rhd home; find home -name .holdfast")], [before, ""]);
    assert.equal(holdfast("home", "--apply").status, 0);
    assert.deepEqual(await served(), before);
    assert.equal(
      sh(`find home -path '*/owners/*' -o ! -uid ${SERVICE_ID} -print; stat -c '%u %a' home outside`),
      `${SERVICE_ID} 700\n0 600\n`,
    );
    assert.deepEqual(await readMarks(root), [{ protection: "modes", hasAttribute: true }]);
    assert.match(holdfast("home/anna", "--apply").stderr, /nothing is changed: .* inside the share/);

    await asNode(async (vfs) => {
      await (await vfs.create("anna/tool")).close();
      await vfs.mknod("new", "fifo");
      for (const path of ["anna/tool", "new", "anna/link"])
        await vfs.setAttributes(path, { labels: { uid: 0, gid: 7, mode: 0o6555 } });
      await vfs.setAttributes("team/plan", { readOnly: true });
    });
    const since = await served();
    assert.ok(since.includes("anna/tool 0:7 555") && since.includes("anna/link 0:7 777"));
    assert.equal(holdfast("home", "--reverse", "--apply").status, 0);
    assert.deepEqual([onStorage(), await readMarks(root)], [since, []]);
    assert.equal(
      sh("getfattr -Rhm posix home; ls home/.holdfast/owners; stat -c '%g %a' outside"),
      "0 600\n",
    );
  });

  it("comes to the same after an interruption at any step, in both directions", async () => {
    const before = onStorage();
    let steps = 0;
    for (let isWhole = false; !isWhole; ) {
      steps += repeats(5, 1);
      sh("setfacl -m g:400:rwx home/team/plan");
      isWhole = await convert(false, steps);
      await convert(false);
      assert.deepEqual(await served(), before, `after step ${steps}`);
      isWhole = (await convert(true, steps)) && isWhole;
      await convert(true);
      assert.deepEqual(onStorage(), before, `back after step ${steps}`);
    }
    assert.ok(steps > 30);
  });

  it("reports what is lost before it changes anything, and records ACLs", async () => {
    sh(`cd home; touch "$(printf 'caf\\351')" tool; chmod 6755 tool; mknod zero c 0 0; ln ../outside planted
      setfacl -m u:2003:rwx team/plan; setfacl -dm g:400:rwx team`);
    const acls = () => sh("getfacl -n home/team home/team/plan");
    const [before, aclsBefore] = [onStorage(), acls()];
    const { stderr } = holdfast("home", "--apply");
    for (const line of [
      /caf.: its name is not UTF-8/,
      /tool: it loses its setuid/,
      /zero: a device/,
      /planted: it has a hard link outside/,
      /plan: it loses its POSIX ACL, and gets mode 0064/,
      /team: it loses its POSIX ACL/,
      /add --undo FILE/,
    ])
      assert.match(stderr, line);
    assert.deepEqual(onStorage(), before);
    assert.equal(holdfast("home", "--undo", "acls", "--apply").status, 3);
    assert.equal(sh("getfacl -Rs home; stat -c %a home/tool; stat -c %u outside home/zero"), "755\n0\n0\n");
    await convert(true);
    assert.equal(holdfast("home", "--undo", "acls", "--reverse", "--apply").status, 0);
    assert.deepEqual([acls(), sh("stat -c %a home/tool")], [aclsBefore, "755\n"]);
  });

  for (const hasIds of [true, false])
    it(`restores an ACL only where nothing has changed, from records ${hasIds ? "with" : "without"} ids`, async () => {
      sh(`cd home; mkdir d; touch same link closed given swapped d/outside; install -m 644 /dev/null other; mkfifo pipe
        setfacl --set u::rw,u:2003:rw,g::r,o::r same link closed given swapped pipe d/outside; chmod 644 ../outside`);
      const before = sh("getfacl -n home/same home/pipe outside");
      holdfast("home", "--undo", "acls", "--apply");
      if (!hasIds) sh("sed -i '/^# id:/d' acls");
      sh(
        "cd home; ln -sf ../outside link; rm -r d; ln -s .. d; mv other swapped; printf '# file: /torn\\n# ow' >>../acls",
      );
      await asNode(async (vfs) => {
        await vfs.setAttributes("closed", { labels: { mode: 0o600 } });
        await vfs.setAttributes("given", { labels: { uid: 2002 } });
      });
      const { status, stderr } = holdfast("home", "--undo", "acls", "--reverse", "--apply");
      const left = ["closed", "given", "link", ...(hasIds ? ["swapped"] : [])];
      assert.deepEqual([status, stderr.match(/\w+(?=: it was replaced)/g)], [3, left]);
      assert.match(stderr, /d\/outside: it was moved or deleted/);
      assert.equal(sh("getfacl -n home/same home/pipe outside"), before);
      assert.equal(sh(`cd home; getfacl -s ${left.join(" ")}; stat -c %a closed`), "600\n");
    });

  it("rejects records that a user could have written, that are damaged, or of another tree", () => {
    sh("setfacl -m u:2003:r home/team/plan");
    holdfast("home", "--undo", "acls", "--apply");
    const imported = onStorage();
    for (const [damage, error] of [
      ["chown 2001 copy", /can be changed by other users/],
      ["sed -i /^other/d copy", /no valid record at line 1/],
      ["sed -i s,/home/,/homes/, copy", /has no record of/],
    ] as const) {
      sh(`rm -f copy; cp acls copy; ${damage}`);
      assert.match(holdfast("home", "--undo", "copy", "--reverse", "--apply").stderr, error);
    }
    assert.deepEqual(onStorage(), imported);
  });

  it("reads an undo file the same after an editor has saved it", () => {
    sh("setfacl -m u:2003:r home/team/plan");
    const before = sh("getfacl -n home/team/plan");
    for (const edit of [
      "truncate -s -1 acls",
      "truncate -s -2 acls",
      "sed -i 's/$/\\r/; 1s/^/\\xef\\xbb\\xbf/' acls",
    ]) {
      sh("rm -f acls");
      holdfast("home", "--undo", "acls", "--apply");
      sh(edit);
      assert.equal(holdfast("home", "--undo", "acls", "--reverse", "--apply").status, 0, edit);
      assert.equal(sh("getfacl -n home/team/plan"), before, edit);
    }
  });

  it("leaves a tree whose copy has the owners of links and FIFOs, under all their names", async () => {
    sh("ln home/anna/pipe home/team/pipe");
    const before = onStorage();
    await convert(false);
    sh("mv home first; cp -a first home; rm -r home/.holdfast/owners");
    assert.deepEqual(await served(), before);
    assert.equal(sh("stat -c %h home/team/.holdfast-owner-pipe"), "2\n");
  });

  it("closes a directory to the users whom its default ACL has kept out, until the way back", async () => {
    sh(
      `cd home; mkdir -m 775 d1 d2 d3; setfacl -dm o::- d1; setfacl -dm u:2003:- d2; setfacl -dm g:400:rwx d3`,
    );
    const before = sh("getfacl -n home/d?");
    holdfast("home", "--undo", "acls", "--apply");
    assert.deepEqual(
      (await served()).filter((line) => line.startsWith("d")),
      ["d1 0:0 770", "d2 0:0 700", "d3 0:0 775"],
    );
    holdfast("home", "--undo", "acls", "--reverse", "--apply");
    assert.equal(sh("getfacl -n home/d?"), before);
  });

  it("names capabilities and full attributes in a dry run, and imports the other files", () => {
    sh("truncate -s 8M disk; mkfs.ext4 -q -b 4096 -O ^has_journal disk; mkdir ext4; mount -o loop disk ext4");
    try {
      sh(`cd ext4; touch full tool; chown 2001 full
        setfattr -n security.capability -v 0x0100000200200000000000000000000000000000 tool
        setfattr -n user.large -v $(printf %03900d 1) full
        i=0; while setfattr -n user.$i full 2>/dev/null; do i=$((i + 1)); done`);
      assert.match(
        holdfast("ext4").stderr,
        /full: .* may leave no room.*\n.*tool: it loses its file capabilities/,
      );
      assert.match(holdfast("ext4", "--apply").stderr, /full: the storage has no room.*\nDone/);
      assert.equal(sh("stat -c %u ext4/full ext4/tool"), `2001\n${SERVICE_ID}\n`);
      assert.equal(holdfast("ext4", "--reverse", "--apply").status, 0);
    } finally {
      sh("umount ext4");
    }
  });

  it("grants no user what the kernel has denied by an ACL", async () => {
    sh(`mkdir -m 755 home/acl; cd home/acl
      for u in 0 4 6; do for g in 0 6; do for n in 2 6; do for m in 0 4 6; do for o in 0 6; do
        : >$u$g$n$m$o; setfacl -m u:2003:$u,g::$g,g:400:$n,m::$m,o::$o $u$g$n$m$o
      done; done; done; done; done; chgrp 300 *`);
    const granted = () =>
      sh(`for u in 2003 2004; do for g in 9 300 400 300,400; do
        setpriv --reuid $u --regid 9 --groups $g find home/acl -readable -printf "$u $g r %P\\n" , -writable -printf "$u $g w %P\\n"
      done; done`).split("\n");
    const before = new Set(granted());
    await convert(false);
    await convert(true);
    const after = granted();
    assert.deepEqual(
      after.filter((line) => !before.has(line)),
      [],
    );
    assert.ok(after.includes("2004 300 w 66260"));
  });

  it("believes neither an attribute nor a directory of records that a user has made", async () => {
    const before = onStorage();
    // Mode 07664, owned by root.
    sh("setfattr -n user.holdfast.posix -v 0xb40f00000000000000000000 home/team/plan home/team");
    for (const plant of ["mkdir home/.holdfast; chown 2001 home/.holdfast", "ln -s .. home/.holdfast"]) {
      sh(plant);
      await assert.rejects(convert(false), /is not a directory that only/);
      sh("rm -r home/.holdfast");
    }
    await convert(true);
    assert.deepEqual(onStorage(), before);
    await convert(false);
    assert.deepEqual(await served(), before);
  });
});

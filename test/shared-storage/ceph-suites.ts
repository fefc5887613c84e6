import assert from "node:assert/strict";
import { mkdirSync, mkdtempSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { Prng } from "../../src/testing/sim/prng.js";
import { markTree } from "../../src/vfs/shares/protection.js";
import { quoted } from "../../src/wire/shell.js";
import { guide, linesOf } from "../cli/backup-guide.js";
import { makeTree, survey } from "../cli/backup-tree.js";
import { type Lab, PASSWORD } from "../lab/lab.js";
import { sambaConfig } from "../protocols/smb/samba.js";
import { itInSoak, seedOr } from "../soak.js";

const WITHIN_MS = 300_000;

/** What the lab of `cephSuiteCases` needs. */
export const SUITE_SHARES = [{ name: "demo" }, { name: "office", streams: true, snapshots: ".snap" }];
export const SUITE_PROGRAMS = {
  litmus: "litmus",
  smbtorture: "samba-testsuite",
  restic: "restic",
  rsync: "rsync",
};

/** Runs protocol test suites on CephFS. They take a failover for a fault, so they come before the lab's first one. */
export function cephSuiteCases(lab: () => Lab): void {
  it("litmus passes all of its 104 tests, without a warning", async () => {
    const command = ["litmus", "--keep-going", `${lab().nodes[0].dav}/demo/`, "anna", PASSWORD];
    const { stdout } = await lab().client.run(command, { timeoutMs: WITHIN_MS });
    const counts = [...stdout.matchAll(/of \d+ tests run: (\d+) passed/g)];
    assert.equal(
      counts.reduce((sum, [, passed]) => sum + Number(passed), 0),
      104,
      stdout,
    );
    assert.doesNotMatch(stdout, /WARNING|FAIL/, stdout);
  });

  // CI runs this suite on local storage.
  itInSoak("smbtorture passes all 15 tests of smb2.durable-v2-open", async () => {
    const command = [
      ...["smbtorture", `//${lab().nodes[1].address}/demo`, "-U", `anna%${PASSWORD}`],
      ...["-s", sambaConfig(lab().directory), "--option=torture:progress=no", "smb2.durable-v2-open"],
    ];
    const { code, stdout, stderr } = await lab().client.run(command, { timeoutMs: WITHIN_MS });
    const results = stdout.match(/^(success|failure|error|skip)(?=: )/gm);
    assert.deepEqual(results, Array(15).fill("success"), stdout + stderr);
    assert.equal(code, 0);
  });

  it("a snapshot of CephFS is a previous version: smb2.twrp passes, and the old content is read", async () => {
    const [n1, n2] = lab().nodes;
    const login = ["-U", `anna%${PASSWORD}`, "-s", sambaConfig(mkdtempSync(join(lab().directory, "samba-")))];
    const run = async (program: string, address: string, ...args: string[]) => {
      const { stdout, stderr } = await lab().client.run([program, `//${address}/office`, ...login, ...args], {
        timeoutMs: WITHIN_MS,
      });
      return stdout + stderr;
    };
    const [before, after] = [join(lab().directory, "before"), join(lab().directory, "after")];
    writeFileSync(before, "old text");
    writeFileSync(after, "new text");
    await run(
      "smbclient",
      n1.address,
      "-c",
      `mkdir subdir; put ${before} subdir/hardlink; put ${before} plan; put ${before} plan:notes`,
    );
    await n1.host.must(["mkdir", join(lab().mountPoint, "office/.snap/before the upgrade")]);
    await run("smbclient", n1.address, "-c", `put ${after} plan`);

    const info = await run("smbclient", n2.address, "-c", "allinfo plan");
    const [token] = /@GMT-[\d.-]+/.exec(info) ?? assert.fail(info);
    assert.match(await run("smbclient", n2.address, "-c", `get ${token}/plan -`), /old text/);
    const settings = [
      "progress=no",
      "twrp_file=plan",
      "twrp_stream=notes",
      "twrp_stream_size=8",
      `twrp_snapshot=${token}`,
    ];
    const said = await run(
      "smbtorture",
      n2.address,
      ...settings.map((each) => `--option=torture:${each}`),
      "smb2.twrp",
    );
    assert.deepEqual(said.match(/^(success|failure|error|skip)(?=: )/gm), Array(4).fill("success"), said);

    const files = (...args: string[]) =>
      lab().client.run([...lab().holdfast, "--endpoints", lab().endpoints.join(), "files", ...args]);
    const listed = await files("ls", "office:/.holdfast-snapshots");
    assert.ok(listed.stdout.includes(token), listed.stdout + listed.stderr);
    const got = await files("cat", `office:/.holdfast-snapshots/${token}/plan`);
    assert.equal(got.stdout, "old text", got.stderr);
    const restored = await files(
      "restore",
      "office:/plan",
      "--snapshot",
      "before the upgrade",
      "--as",
      "old",
    );
    assert.equal((await files("cat", "office:/old")).stdout, "old text", restored.stderr);
  });

  for (const tool of ["cp", "rsync", "tar", "restic"])
    (["tar", "restic"].includes(tool) ? it : itInSoak)(
      `the guide to backups restores a share from a snapshot by ${tool}`,
      async () => {
        const local = mkdtempSync(join(lab().directory, "backup-"));
        const [original, top] = [join(local, "original"), join(lab().mountPoint, `backup-${tool}`)];
        mkdirSync(original);
        await makeTree(original, "modes", Prng.fromSeed(seedOr(1)), 5);
        await markTree(original, "modes", { name: "test" });
        const script = `holdfast() { ${lab().holdfast.map(quoted).join(" ")} "$@"; }
        share=${top}/home snapshot=${top}/home/.snap/nightly backup=${local} work=${top}/work
        export RESTIC_REPOSITORY=${local}/restic RESTIC_CACHE_DIR=${local}/cache RESTIC_PASSWORD=secret
        mkdir ${top}; cp -a ${original} $share; mkdir $snapshot; rm -r $share/anna/thesis
        ${tool === "restic" ? "restic init" : ""}
        ${[/^mkdir /, linesOf(tool), /^holdfast import/, /^mv /].map(guide).join("\n")}
        ls $work/damaged/anna/thesis/a.file $work/damaged/.snap/nightly
        test -z "$(ls $share/.snap)"
        holdfast import backup anna/notes --from $work/damaged/.snap/nightly --into $share --as anna/again --apply
        rm $share/anna/again
        ${guide(/^rmdir /)}
        test ! -e $work/damaged
        cp -a $share ${local}/restored; rm -r ${top}`;
        const { code, stderr } = await lab().nodes[0].host.run(["sh", "-ec", script], {
          timeoutMs: WITHIN_MS,
        });
        assert.deepEqual([code, stderr.replace(/^.*socket ignored\n/gm, "")], [0, ""]);
        const filesOf = async (root: string) =>
          Object.entries(await survey(root, "modes")).filter(([path]) => !path.endsWith(".socket"));
        assert.deepEqual(await filesOf(join(local, "restored")), await filesOf(original));
      },
    );
}

import assert from "node:assert/strict";
import { existsSync, readdirSync, readFileSync, statSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { DIRECTORIES_MAX } from "../../../src/node/shares/share-directories.js";
import type { Decoded } from "../../../src/wire/decoded.js";
import { ErrorCode } from "../../../src/wire/errors.js";
import type { v1 } from "../../../src/wire/index.js";
import { WITHIN_MS } from "../../access/guarded-node.js";
import { until } from "../../until.js";
import { OneNode } from "./one-node.js";

describe("the directories below shareRoots", function () {
  this.timeout(120_000);
  let node: OneNode;
  let root: string;
  let outside: string;
  let unmounted: string;

  before(async () => {
    node = new OneNode(true);
    root = node.mkdir("");
    outside = node.mkdir("../outside");
    unmounted = join(node.directory, "unmounted");
    for (const path of ["plans/secret", "teams/sales", "teams/.snap", "lost+found"]) node.mkdir(path);
    writeFileSync(join(root, "file"), "");
    symlinkSync(outside, join(root, "out"));
    symlinkSync(join(outside, "absent"), join(root, "dangling"));
    symlinkSync("plans", join(root, "alias"));
    symlinkSync("teams/.snap", join(root, "snap"));
    node.mkdir("teams/sales/plans-2026-01-31-2300/secret");
    symlinkSync("teams/sales/plans-2026-01-31-2300", join(root, "old"));
    const snapshots = join(root, "teams/sales/plans-*");
    const share = { name: "plans", path: join(root, "plans"), snapshots, acceptOverlap: true };
    await node.start([share], { shareRoots: [root, unmounted], audit: { file: "audit" } });
  });
  after(() => node.stop());

  const list = (path: string, name?: string) =>
    node.rpc<Decoded<v1.IListDirectoriesReply>>("Admin/ListDirectories", { path }, name);
  const listed = async (path: string) =>
    (await list(path)).directories.map((each) => `${each.path.replace(root, "ROOT")} ${each.share}`.trim());
  const create = (path: string, acls = false, name?: string) =>
    node.rpc("Admin/CreateDirectory", { path, acls }, name);
  const modeOf = (path: string) => statSync(join(root, path)).mode & 0o777;

  it("are listed with their shares, without files, links and hidden names", async () => {
    assert.deepEqual(await listed(""), ["ROOT", unmounted]);
    assert.equal((await list("")).advice, "");
    assert.deepEqual(await listed(root), ["ROOT/plans plans", "ROOT/teams"]);
    assert.deepEqual(await listed("teams"), ["ROOT/teams/sales"]);
  });

  it("are for operators", async () => {
    await assert.rejects(list(root, "anna"), { code: ErrorCode.PERMISSION_DENIED });
    await assert.rejects(create("annas", false, "anna"), { code: ErrorCode.PERMISSION_DENIED });
    assert.ok(!existsSync(join(root, "annas")));
  });

  it("are created with those above them, closed to local users for ACLs, and audited", async () => {
    await create("years/2027 Ü", true);
    assert.equal(modeOf("years/2027 Ü"), 0o700);
    assert.equal(modeOf("years"), modeOf("teams") & 0o755);
    node.mkdir("teams/east");
    await create("teams/east", true);
    assert.equal(modeOf("teams/east"), modeOf("teams"), "one that exists keeps its mode");
    await until("the audit log has it", WITHIN_MS, () =>
      /"user":"chief".*"CreateDirectory".*"path":"years\/2027 Ü","acls":"true"/.test(
        readFileSync(join(node.directory, "audit"), "utf8"),
      ),
    );
  });

  it("are neither listed nor created outside the roots, in a share, or under a hidden name", async () => {
    for (const [path, why] of [
      ["../outside", /is not below shareRoots/],
      [`${root}/teams/../../outside`, /is not below shareRoots/],
      [`${root}-beside`, /is not below shareRoots/],
      ["out", /which leads to .*outside.* is not below shareRoots/],
      ["dangling", /ENOENT/],
      ["plans", /is in share plans/],
      ["plans/secret", /is in share plans/],
      ["alias", /is in share plans/],
      ["teams/sales/plans-2026-01-31-2300", /is in share plans/],
      ["old/secret", /is in share plans/],
      ["teams/.snap", /begins with a dot/],
      ["snap", /begins with a dot/],
      ["a\0b", /control character/],
      ["file", /ENOTDIR/],
      ["n".repeat(256), /ENAMETOOLONG/],
      ["n/".repeat(2_048), /more than 4095 bytes/],
      [unmounted, /is the storage mounted/],
    ] as const) {
      await assert.rejects(list(path), why, path);
      await assert.rejects(create(`${path}/new`), why, path);
    }
    assert.deepEqual(readdirSync(outside), []);
    assert.deepEqual(
      readdirSync(root, { recursive: true }).filter((path) => String(path).endsWith("new")),
      [],
    );
    assert.ok(!existsSync(unmounted));
  });

  it("are listed up to a limit", async () => {
    for (let i = 0; i < DIRECTORIES_MAX; i++) node.mkdir(`many/${i}`);
    assert.equal((await list("many")).truncated, false);
    node.mkdir("many/one more");
    const { directories, truncated } = await list("many");
    assert.deepEqual([directories.length, truncated], [DIRECTORIES_MAX, true]);
  });
});

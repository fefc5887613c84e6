import assert from "node:assert/strict";
import { rmSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { checkedConfig } from "../../../src/node/check-config.js";
import { STATUS_BAD_NETWORK_NAME } from "../../../src/protocols/smb/wire/status.js";
import type { v1 } from "../../../src/wire/index.js";
import { WITHIN_MS } from "../../access/guarded-node.js";
import { until } from "../../until.js";
import { OneNode } from "./one-node.js";

describe("a node whose configuration has shares that overlap, or are named alike", () => {
  let node: OneNode;
  const status = async (path: string) => (await node.dav("PROPFIND", path)).status;
  const warnings = async () => (await node.state()).warnings ?? [];

  before(async () => {
    node = new OneNode();
    const link = join(node.mkdir(""), "link");
    symlinkSync(node.mkdir("nas/deep"), link);
    for (const name of ["Docs", "docs"]) writeFileSync(join(node.mkdir(`of ${name}`), name), name);
    await node.start([
      { name: "nas", path: node.mkdir("nas") },
      { name: "inner", path: node.mkdir("nas/inner") },
      { name: "linked", path: link },
      { name: "Docs", path: node.mkdir("of Docs") },
      { name: "docs", path: node.mkdir("of docs"), snapshots: "../mistyped" },
    ]);
  });
  after(() => node.stop());

  it("withholds the second, stays healthy, and names the setting", async () => {
    assert.deepEqual(
      [await status("/nas/"), await status("/inner/"), await status("/linked/")],
      [207, 403, 403],
    );
    const client = await node.smb();
    await client.logon();
    assert.equal((await client.connectTree("linked")).status, STATUS_BAD_NETWORK_NAME);
    assert.deepEqual((await node.session()).info.shares, ["nas", "Docs", "docs"]);
    const { errors } = await node.state();
    assert.deepEqual(
      errors?.filter((text) => text.includes("share")),
      [],
    );
    const checked = checkedConfig({ file: join(node.directory, "n1.json"), env: {}, settings: [] });
    for (const lines of [await warnings(), checked])
      for (const name of ["inner", "linked"])
        assert.match(
          lines.join("\n"),
          new RegExp(`share ${name} is withheld: it overlaps share nas .* acceptOverlap: true`),
        );
    const { shares } = await node.rpc<v1.IListSharesReply>("Admin/ListShares");
    assert.deepEqual(
      shares?.flatMap(({ name, withheld }) => (withheld ? [name] : [])),
      ["inner", "linked"],
    );
  });

  it("serves each of two names that differ in case", async () => {
    const client = await node.smb();
    await client.logon();
    const session = await node.session();
    for (const name of ["Docs", "docs"]) {
      assert.equal((await node.dav("GET", `/${name}/${name}`)).body, name);
      await session.must({ stat: { share: name, path: name } });
      assert.equal((await client.connectTree(name)).status, 0);
    }
  });

  it("warns of snapshots that are not there", async () => {
    const isTold = async () =>
      /share docs: snapshots: there is no directory .*mistyped/.test((await warnings()).join());
    await until("it has looked", WITHIN_MS, isTold);
  });

  it("adds no share that overlaps another, or has snapshots outside shareRoots", async () => {
    node.mkdir("new");
    symlinkSync(node.directory, join(node.mkdir(""), "out"));
    for (const [settings, why] of [
      [{ path: "link" }, /overlaps share nas/],
      [{ snapshots: "../link" }, /has snapshots that overlap share nas/],
      [{ snapshots: "./*/../../../elsewhere" }, /leads out of each snapshot/],
      [{ snapshots: "../.." }, /is not below shareRoots/],
      [{ snapshots: "../out" }, /is not below shareRoots/],
    ] as const)
      await assert.rejects(node.change("add", "new", settings), why);
  });

  it("rejects a new entry of a list that is wrong, and warns of one that may be", async () => {
    await assert.rejects(
      node.change("set", "nas", { users: ["User:anna"] }),
      /User:anna names no account: write user:anna/,
    );
    const reply = (await node.change("set", "nas", {
      users: ["user:anna", "user:carl"],
    })) as v1.IChangeShareReply;
    assert.deepEqual(reply.warnings, ["share nas: user:carl is not in the cluster"]);
    assert.ok((await warnings()).includes("share nas: user:carl is not in the cluster"));
  });

  it("serves a withheld share once an operator accepts the overlap", async () => {
    await node.change("set", "inner", { acceptOverlap: true });
    await until("it is served", WITHIN_MS, async () => (await status("/inner/")) === 207);
    assert.doesNotMatch((await warnings()).join(), /share inner/);
  });

  it("serves a withheld share that is added again after its link was corrected", async () => {
    await node.change("remove", "linked");
    const link = join(node.mkdir(""), "link");
    rmSync(link);
    symlinkSync(node.mkdir("apart"), link);
    await node.change("add", "again", { path: "link" });
    await until("it is served", WITHIN_MS, async () => (await status("/again/")) === 207);
  });
});

import assert from "node:assert/strict";
import { chmodSync } from "node:fs";
import { settingsFrom } from "../../../src/cli/commands/shares.js";
import { WITHIN_MS } from "../../access/guarded-node.js";
import { freePorts } from "../../integration/cluster.js";
import { NfsTalker, overTcp } from "../../protocols/nfs/client.js";
import * as ops from "../../protocols/nfs/operations.js";
import { until } from "../../until.js";
import { OneNode } from "./one-node.js";

describe("a share that gets modes while its node runs", () => {
  let node: OneNode;
  beforeEach(() => (node = new OneNode()));
  afterEach(() => node.stop());

  it("lets root make the first home over NFS, and a user into it for as long as she has its ids", async () => {
    const [port = 0] = await freePorts(1);
    const path = node.mkdir("home");
    chmodSync(path, 0o755);
    await node.start([{ name: "home", path }], { nfs: { listen: `127.0.0.1:${port}` } });
    const flags = { modes: true, nfs: ["127.0.0.1(rw,no_root_squash,insecure)"], users: ["nfs:sys,anna"] };
    await node.change("set", "home", settingsFrom(flags));
    const nfs = await new NfsTalker(() => overTcp(port), "host").as(0).mount("home");
    await nfs.on(nfs.root, ops.setattr({ mode: 0o755, owner: "0", group: "0" }));
    const home = await nfs.mkdir("anna");
    await nfs.on(home, ops.setattr({ mode: 0o770, owner: "2001", group: "3000" }));

    const changeAnna = (change: object) => node.rpc("Admin/ChangeUser", { name: "anna", ...change });
    const put = async (name: string) => (await node.dav("PUT", `/home/anna/${name}`)).status;
    assert.equal(await put("a"), 403);
    await changeAnna({ action: "set-ids", ids: { uid: 2001, gid: 100 } });
    assert.equal(await put("a"), 201);
    const { owner, owner_group: group } = await nfs.on(await nfs.lookUp("anna/a"), ops.getattr);
    assert.deepEqual([owner, group], ["2001", "100"]);
    await changeAnna({ action: "set-ids", ids: { uid: 2002, gid: 100 } });
    assert.equal(await put("b"), 403);
    await changeAnna({ action: "add-group", group: "staff" });
    await changeAnna({ action: "set-gid", group: "staff", gid: 3000 });
    assert.equal(await put("b"), 201);
    await node.change("set", "home", settingsFrom({ set: ["newFileMode=0600"] }));
    assert.equal(await put("c"), 201);
    assert.equal((await nfs.on(await nfs.lookUp("anna/c"), ops.getattr)).mode, 0o600);

    await until("status warns of the open directory", WITHIN_MS, async () =>
      /share home has modes, but its directory has mode/.test((await node.state()).warnings?.join() ?? ""),
    );
    const reply = await node.change("set", "home", { modes: null, nfs: null });
    assert.match(JSON.stringify(reply), /modes of its files no longer protect them/);
  });
});

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { existsSync } from "node:fs";
import { join } from "node:path";
import { checkedConfig } from "../../../src/node/check-config.js";
import { loadConfig } from "../../../src/node/config.js";
import { definitionsFile } from "../../../src/node/shares/definitions-copy.js";
import { WITHIN_MS } from "../../access/guarded-node.js";
import { until } from "../../until.js";
import { OneNode } from "./one-node.js";

describe("a share that both the configuration file and the cluster define", () => {
  let node: OneNode;
  let plans: object;
  const warnings = async () =>
    ((await node.state()).warnings ?? []).filter((text) => text.startsWith("share "));
  const warns = (pattern: RegExp) =>
    until(`status says ${pattern}`, WITHIN_MS, async () => pattern.test((await warnings()).join("\n")));
  const settings = async () => {
    const { shares } = await node.rpc<{ shares: { settings: string }[] }>("Admin/ListShares");
    return shares.map((share) => JSON.parse(share.settings) as Record<string, unknown>)[0] ?? {};
  };
  const put = async () => (await node.dav("PUT", "/plans/a.txt")).status;
  const holdfast = (...words: string[]) =>
    new Promise<{ code: unknown; text: string }>((resolve) => {
      const flags = ["--endpoints", `localhost:${node.ports.grpc}`, "--timeout", "100s"];
      execFile(process.execPath, ["bin/holdfast.js", ...flags, ...words], (error, out, errors) =>
        resolve({ code: error?.code ?? 0, text: out + errors }),
      );
    });

  beforeEach(async () => {
    node = new OneNode();
    plans = { name: "plans", path: node.mkdir("plans") };
  });
  afterEach(() => node.stop());

  it("status and --check name what the file says in vain, until shares reset", async () => {
    await node.start([{ ...plans, hidden: true }]);
    const session = await node.session();
    for (const sizeBytes of [4096, 8192]) {
      await node.change("set", "plans", { offlineFiles: "manual", sizeBytes });
      const { space } = await session.must({ space: { share: "plans" } });
      assert.equal(Number(space?.totalBytes), sizeBytes);
    }
    assert.deepEqual(await warnings(), []);

    const file = node.configure([{ ...plans, writers: [] }]);
    const hidden =
      /share plans: the configuration file has no effect on writers, hidden, .*holdfast shares reset plans/;
    await warns(hidden);
    await until("--check says it too", WITHIN_MS, () =>
      hidden.test(checkedConfig({ file, env: {}, settings: [] }).join("\n")),
    );
    assert.equal(await put(), 201);

    assert.deepEqual(await holdfast("shares", "reset", "plans"), {
      code: 0,
      text: "share plans follows the configuration file again\n  before: read: all; write: all\n  now:    read: all; write: none\n",
    });
    assert.deepEqual(
      [await put(), (await settings())["offlineFiles"], await warnings()],
      [403, undefined, []],
    );
    await until(
      "the copy is gone",
      WITHIN_MS,
      () => !existsSync(definitionsFile(join(node.directory, "data"))),
    );
    await assert.rejects(node.change("reset", "plans"), /follows the configuration file already/);
  });

  it("--check names what waits for a restart, and status a member that only the file has", async () => {
    await node.start([plans]);
    const file = node.configure([{ ...plans, modes: true, hidden: true }], { deferCommits: false });
    assert.deepEqual(
      checkedConfig({ file, env: {}, settings: [] }).filter((line) => line.includes("restarts")),
      [
        "warning: share plans: the change of modes takes effect when the node restarts",
        "warning: the change of deferCommits takes effect when the node restarts",
      ],
    );
    const { cluster } = loadConfig({ file, env: {}, settings: [] });
    const n2 = { name: "n2", raftId: 2, grpc: "127.0.0.2:7401", http: "127.0.0.2:7501" };
    node.configure([plans], { cluster: { ...cluster, members: [...cluster.members, n2] } });
    await until("status names n2", WITHIN_MS, async () =>
      /the change of n2 in cluster.members/.test((await node.state()).warnings?.join() ?? ""),
    );
  });

  it("is served again after its removal, and keeps the layers that it was opened with", async () => {
    await node.start([plans]);
    await node.change("remove", "plans");
    await warns(/its entry in the configuration file has no effect, since the share was removed/);
    await node.change("reset", "plans");
    await until("it is served", WITHIN_MS, async () => (await put()) < 300);

    await until("it is removed", WITHIN_MS, () =>
      node.change("remove", "plans").then(
        () => true,
        () => false,
      ),
    );
    await node.change("add", "plans", { followSymlinks: true });
    await until("it is served", WITHIN_MS, async () => (await put()) < 300);
    await node.change("reset", "plans");
    assert.deepEqual(await warnings(), [
      "share plans: the change of followSymlinks takes effect when the node restarts",
    ]);
    assert.equal((await settings())["followSymlinks"], true);
  });

  it("takes typed flags, names them in errors, and is named before its user is removed", async () => {
    await node.start([plans], { nfs: { listen: "127.0.0.1:0" } });
    await node.rpc("Admin/ChangeUser", { name: "K8s", action: "passwd", ntHash: Buffer.alloc(16, 1) });
    const set = (...flags: string[]) => holdfast("shares", "set", "plans", ...flags);
    const changed = await set(
      "--users",
      "anna",
      "--users",
      "k8s",
      "--nfs",
      "192.0.2.0/255.255.255.0(ro) = k8s",
    );
    assert.deepEqual(changed, {
      code: 0,
      text: "share plans changed\n  before: read: all; write: all\n  now:    read: user:anna user:k8s; write: user:anna user:k8s\n",
    });
    assert.match(
      (await holdfast("shares", "list")).text,
      /USERS +WRITERS\n.* 192.0.2.0\/24\(ro\)=user:k8s +user:anna user:k8s +all\n/,
    );
    assert.match((await set("--writers", "sid:1")).text, /at n1: --writers has "sid:1": a SID/);
    await assert.rejects(node.change("set", "plans", { readOnly: null }), /did you mean writers: \[\]\?/);
    await node.rpc("Admin/ChangeUser", { name: "k8s", action: "add-group", group: "wheel" });
    await holdfast("users", "ids", "k8s", "0:0");
    await holdfast("users", "gid", "Wheel", "0");
    assert.match((await holdfast("users", "list")).text, /^K8s .* 0:0 +wheel \(0\)/m);
    assert.deepEqual(await holdfast("users", "remove", "k8s"), {
      code: 0,
      text:
        "warning: share plans: NFS clients in 192.0.2.0/24 act as K8s, and lose the share\n" +
        "warning: share plans: K8s is among its users\n",
    });
  });
});

import assert from "node:assert/strict";
import { appendFileSync, mkdirSync, readFileSync, renameSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { askAny } from "../../src/admin/ask.js";
import { connect, type Session } from "../../src/client/index.js";
import { DEFINITIONS_BYTES_MAX } from "../../src/node/shares/shares-admin.js";
import { ErrorCode } from "../../src/wire/errors.js";
import { giveToService } from "../service-user.js";
import { TestCluster, until } from "./cluster.js";

const WITHIN_MS = 90_000;

describe("shares that change while the nodes run", function () {
  this.timeout(3 * WITHIN_MS);
  let cluster: TestCluster;
  let session: Session;
  const at = (...names: string[]) => join(cluster.folder, "root", ...names);

  before(async () => {
    cluster = await TestCluster.create();
    for (const name of ["plans", "other", "spare"]) mkdirSync(at(name), { recursive: true });
    symlinkSync(cluster.node("n1").data, at("link"));
    for (const { config } of cluster.nodes) appendFileSync(config, `shareRoots: [${at()}]\n`);
    cluster.startAll();
    await cluster.untilReady();
    await until(
      "the cluster can store shares",
      WITHIN_MS,
      async () => (await cluster.cli("shares", "add", "plans")).code === 0,
    );
    session = await connect({ nodes: cluster.endpoints.split(","), deadlineMs: WITHIN_MS });
  });
  after(async () => {
    session?.abandon();
    await cluster?.destroy();
  });

  async function shares(...words: string[]): Promise<void> {
    const { code, stderr } = await cluster.cli("shares", ...words);
    assert.equal(code, 0, stderr);
  }

  async function rejected(why: RegExp, ...words: string[]): Promise<void> {
    const { code, stderr } = await cluster.cli("shares", ...words);
    assert.notEqual(code, 0);
    assert.match(stderr, new RegExp(`^holdfast: .*${why.source}.* Next: .*\\n$`));
  }

  it("an added share keeps a handle through a failover, and is there after a restart", async () => {
    const handle = await session.open("plans:/a", { disposition: "create", access: "all" });
    await handle.write(0, Buffer.from("one"));
    await rejected(/has open files/, "remove", "plans");
    const { owner } = session;
    await cluster.kill(owner);
    await handle.write(3, Buffer.from("two"));
    await handle.close();
    cluster.startNode(owner);
    await cluster.untilReady();
    const there = await connect({ nodes: [cluster.node(owner).grpc], deadlineMs: WITHIN_MS });
    assert.equal(await text(there.readFile("plans:/a")), "onetwo");
    await there.close();
    const rows = await cluster.items<{ name: string; source: string; nodes: string[] }>("shares");
    assert.deepEqual(
      rows.map(({ name, source, nodes }) => [name, source, nodes.length]),
      [
        ["demo", "file", 3],
        ["plans", "cluster", 3],
      ],
    );
  });

  it("a directory that cannot be served, or must not be, changes nothing", async () => {
    await rejected(/ENOENT/, "add", "missing");
    await rejected(/not below shareRoots/, "add", "keys", cluster.node("n1").data);
    await rejected(/not below shareRoots/, "add", "link");
    await rejected(/overlaps share plans/, "add", "all", ".");
    await rejected(/exists already/, "add", "PLANS", "other");
    await rejected(/leases/, "set", "plans", "--set", "leases=some");
    await rejected(/keeps its name and path/, "set", "plans", "--set", "path=/etc");
    await rejected(/streams cannot change while/, "set", "plans", "--set", "streams=true");
    const change = (settings: string) =>
      askAny({ endpoints: cluster.endpoints.split(","), timeoutMs: WITHIN_MS }, "ChangeShare", {
        name: "plans",
        action: "set",
        settings,
      });
    await assert.rejects(change("["), { code: ErrorCode.INVALID_ARGUMENT });
    await assert.rejects(change(JSON.stringify({ users: ["x".repeat(DEFINITIONS_BYTES_MAX)] })), {
      code: ErrorCode.LIMIT_EXCEEDED,
    });
    assert.equal((await cluster.items("shares")).length, 2);
  });

  it("permissions change also for a share of the configuration files, and close what they forbid", async () => {
    await session.open("demo:/b", { disposition: "create", access: "all" });
    await shares("set", "demo", "--writers", "");
    await until("the handle is closed", WITHIN_MS, async () => (await cluster.items("handles")).length === 0);
    await assert.rejects(session.writeFile("demo:/c", Buffer.from("c")), { code: ErrorCode.ACCESS_DENIED });
    await shares("set", "demo", "--set", "writers=");
    await until("it may write again", WITHIN_MS, () =>
      session.writeFile("demo:/c", Buffer.from("c")).then(() => true),
    );
  });

  it("a removed share is closed, keeps its files, and its name is free for another directory", async () => {
    await shares("remove", "plans");
    await assert.rejects(session.stat("plans:/a"));
    assert.equal(readFileSync(at("plans", "a"), "utf8"), "onetwo");
    await shares("add", "plans", "other");
    await session.writeFile("plans:/new", Buffer.from("new"));
    assert.equal(readFileSync(at("other", "new"), "utf8"), "new");
  });

  it("a node that has lost a share's directory is healthy again once the share is removed", async () => {
    renameSync(at("other"), at("moved"));
    await until("status says so", WITHIN_MS, async () =>
      /share plans/.test((await cluster.cli("status")).stdout),
    );
    await shares("remove", "plans");
    await cluster.untilReady();
  });

  it("status says when the files of the nodes have different shares", async () => {
    const differ = async () => /shares or their settings differ/.test((await cluster.cli("status")).stderr);
    assert.equal(await differ(), false);
    const { config } = cluster.node("n3");
    writeFileSync(
      config,
      readFileSync(config, "utf8").replace(
        "shares:\n",
        `shares:\n  - { name: spare, path: ${at("spare")} }\n`,
      ),
    );
    giveToService(config);
    await cluster.kill("n3", "SIGTERM");
    cluster.startNode("n3");
    await until("status says so", WITHIN_MS, differ);
  });
});

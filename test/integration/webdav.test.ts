import assert from "node:assert/strict";
import { readFileSync, statSync, writeFileSync } from "node:fs";
import { Agent, request } from "node:http";
import { join } from "node:path";
import { demoPassword, USERS_FILE } from "../../src/cli/demo-user.js";
import { localConfig } from "../../src/cli/local-cluster.js";
import { connect } from "../../src/client/index.js";
import { type Response, ask, type Ask, lock, LOCK_BODY } from "../protocols/webdav/ask.js";
import { freePorts, TestCluster, until } from "./cluster.js";

const WITHIN_MS = 60_000;
const LOCKS = 100;
const UPLOADS = 20;

/** Files that a dead node had open for writing go on as copies. */
const FENCE = "fence: { copyOnTakeover: true }\n";
/** Dies when the content of its second PUT stands in its place, and nobody has been told. */
const AFTER_CHANGE = { HOLDFAST_CRASH_AT: "put.placed:2" };
/** Dies when the content of its first PUT is whole, and still beside its place. */
const BEFORE_CHANGE = { HOLDFAST_CRASH_AT: "put.complete" };

/** WebDAV of nodes that are stopped, killed and emptied: its clients see late answers, never wrong ones. */
describe("WebDAV of a cluster", function () {
  this.timeout(240_000);
  let cluster: TestCluster;
  let ports: number[];
  let login: Pick<Ask, "user" | "password">;

  before(async () => {
    cluster = await TestCluster.create();
    login = { user: "demo", password: (await demoPassword(cluster.folder)) ?? "" };
    ports = await freePorts(3);
    cluster.nodes.forEach((node, i) => {
      const own = { ...node, dav: `127.0.0.1:${ports[i]}` };
      const users = join(cluster.folder, USERS_FILE);
      writeFileSync(node.config, `${localConfig(own, cluster.nodes, cluster.share, {}, users)}${FENCE}`);
    });
    cluster.environment.set("n1", AFTER_CHANGE);
    cluster.environment.set("n2", BEFORE_CHANGE);
    cluster.startAll();
    await cluster.untilReady();
  });
  after(() => cluster?.destroy());

  const restart = async (name: string) => {
    cluster.environment.delete(name);
    cluster.startNode(name);
    await cluster.untilReady([name]);
  };
  const url = (node: string, path: string) =>
    `http://127.0.0.1:${ports[Number(node.slice(1)) - 1]}/demo/${path}`;
  const once = (method: string, node: string, path: string, more: Ask = {}) =>
    ask(method, url(node, path), { ...login, ...more });

  /** As clients do: where a connection ends without a response they come again, and what is answered is final. */
  async function withRetries(...args: Parameters<typeof once>): Promise<Response> {
    return until(`${args[0]} ${args[2]} is answered`, WITHIN_MS, () => once(...args));
  }
  const status = async (...args: Parameters<typeof once>) => (await withRetries(...args)).status;
  const content = async (node: string, path: string) => (await withRetries("GET", node, path)).body;

  // What an owner leaves after each single step, its successor ends: test/filenode/crash.
  it("changes a file once when its node dies on the way, and judges the repeat by its condition", async () => {
    for (const [dying, other] of [
      ["n1", "n2"],
      ["n2", "n1"],
    ] as const) {
      const path = `changed-at-${dying}`;
      const { headers } = await withRetries("PUT", dying === "n1" ? "n1" : "n3", path, { body: "old" });
      const change = { body: `new at ${dying}`, headers: { "if-match": headers["etag"] ?? "" } };
      await assert.rejects(once("PUT", dying, path, change));
      await until(`${dying} is dead`, WITHIN_MS, () => !cluster.isRunning(dying));
      const left = await content("n3", path);
      assert.ok(["old", change.body].includes(left));
      assert.equal(await status("PUT", "n3", path, change), left === "old" ? 204 : 412);
      assert.equal(await content(other, path), change.body);
      const { ino } = statSync(join(cluster.share, path));
      assert.equal(await status("PUT", "n3", path, change), 412);
      assert.equal(statSync(join(cluster.share, path)).ino, ino, "it was changed once more");
      await withRetries("PUT", "n3", path, { body: "somebody else's" });
      assert.equal(await status("PUT", "n3", path, change), 412);
      await cluster.kill(dying);
      await restart(dying);
    }
  });

  it("holds requests while there is no quorum, and then does what they ask", async () => {
    await withRetries("PUT", "n3", "held", { body: "old" });
    for (const name of ["n1", "n2"]) cluster.signal(name, "SIGSTOP");
    const ready = async () => (await fetch(`http://${cluster.node("n3").http}/readyz`)).ok;
    await until("n3 knows that it is alone", WITHIN_MS, async () => !(await ready()));
    const responses: number[] = [];
    const asked = [
      status("GET", "n3", "held"),
      status("PROPFIND", "n3", "held", { headers: { depth: "0" } }),
      status("PUT", "n3", "held", { body: "new" }),
    ].map((response) => response.then((code) => void responses.push(code)));
    // It needs nobody's consent, and came after them.
    assert.equal((await once("OPTIONS", "n3", "held")).status, 200);
    assert.deepEqual(responses, []);
    for (const name of ["n1", "n2"]) cluster.signal(name, "SIGCONT");
    await Promise.all(asked);
    assert.deepEqual(new Set(responses), new Set([200, 204, 207]));
    assert.equal(await content("n3", "held"), "new");
  });

  it("neither serves nor forwards what a paused node had received, once its clients have gone on elsewhere", async () => {
    await cluster.untilReady();
    const token = await lock(url("n2", "forwarded"), login);
    const witness = await lock(url("n1", "witness"), login);
    const conditions = { served: {}, forwarded: { if: `(<${token}>)` } };
    const puts = await Promise.all(Object.entries(conditions).map((each) => connectedPut(...each)));
    cluster.signal("n1", "SIGSTOP");
    const ended = puts.map((send) => send("older"));
    try {
      // It is answered only when n1 has been declared down, and its lock has moved.
      assert.equal(await status("UNLOCK", "n2", "witness", { headers: { "lock-token": witness } }), 204);
      for (const [path, headers] of Object.entries(conditions))
        assert.ok((await status("PUT", "n2", path, { headers, body: "newer" })) < 300);
    } finally {
      cluster.signal("n1", "SIGCONT");
    }
    await Promise.all(ended);
    await cluster.untilReady();
    assert.deepEqual([await content("n1", "served"), await content("n1", "forwarded")], ["newer", "newer"]);
    assert.equal(await status("UNLOCK", "n1", "forwarded", { headers: { "lock-token": token } }), 204);
  });

  /** A connection that n1 has accepted. It stays open, since a dead host does not see its client close it. */
  async function connectedPut(path: string, headers: Record<string, string>) {
    const agent = new Agent({ keepAlive: true, maxSockets: 1 });
    const send = (method: string, body = "") =>
      new Promise((resolve) =>
        request(url("n1", path), { method, headers, agent, auth: `${login.user}:${login.password}` })
          .on("error", resolve)
          .on("close", resolve)
          .end(body),
      );
    await send("GET");
    return (body: string) => send("PUT", body).finally(() => agent.destroy());
  }

  it("refuses nothing while a node is emptied that has a hundred locks and twenty uploads under way", async () => {
    await cluster.untilReady();
    const lockAll = Array.from({ length: LOCKS }, async (_, i) => {
      const { headers } = await withRetries("LOCK", "n3", `lock-${i}`, { body: LOCK_BODY });
      return headers["lock-token"] ?? "";
    });
    const tokens = await Promise.all(lockAll);
    const uploads = Array.from({ length: UPLOADS }, (_, i) => upload(`upload-${i}`));
    await Promise.all(uploads.map(({ begun }) => begun));
    const drained = cluster.cli("drain", "n3", "--reason", "test");
    const refreshed = tokens.map((token, i) =>
      status("LOCK", "n3", `lock-${i}`, { headers: { if: `(${token})` } }),
    );
    assert.deepEqual(new Set(await Promise.all(refreshed)), new Set([200]));
    const { code, stderr } = await drained;
    assert.equal(code, 0, stderr);
    // One whose session has left is broken off without a response, and then its client sends it again.
    const again = (path: string) => status("PUT", "n3", path, { body: Buffer.alloc(SIZE, path) });
    const stored = await Promise.all(uploads.map(({ end }, i) => end().catch(() => again(`upload-${i}`))));
    assert.deepEqual(new Set(stored), new Set([201]));
    for (let i = 0; i < UPLOADS; i++) assert.equal(statSync(join(cluster.share, `upload-${i}`)).size, SIZE);
    const ended = tokens.map((token, i) =>
      status("UNLOCK", "n3", `lock-${i}`, { headers: { "lock-token": token } }),
    );
    assert.deepEqual(new Set(await Promise.all(ended)), new Set([204]));
    assert.equal((await cluster.cli("uncordon", "n3")).code, 0);
  });

  const SIZE = 3_000_000;

  /** Sends half of a file, and the rest when it is told to. */
  function upload(path: string) {
    const half = Buffer.alloc(SIZE / 2, path);
    const sent = request(url("n3", path), {
      method: "PUT",
      auth: `${login.user}:${login.password}`,
      headers: { "content-length": SIZE, expect: "100-continue" },
    });
    const responded = new Promise<number>((resolve, reject) => {
      sent.once("response", (response) => resolve(response.resume().statusCode ?? 0));
      sent.once("error", reject);
    });
    responded.catch(() => undefined);
    const begun = new Promise<void>((resolve, reject) => {
      sent.once("continue", () => sent.write(half, () => resolve()));
      sent.once("error", reject);
    });
    sent.flushHeaders();
    return {
      begun,
      end: () => {
        sent.end(half);
        return responded;
      },
    };
  }

  it("takes what was locked or fetched at a node that has died since", async () => {
    // Of a program that has the file open for writing at the node that dies: its successor goes on with a copy.
    const program = await connect({ nodes: cluster.endpoints.split(","), clientName: "program" });
    const dying = program.owner;
    const other = dying === "n3" ? "n1" : "n3";
    const handle = await program.open("demo:/open", { disposition: "create", access: "all" });
    await handle.write(0, Buffer.from("as it was"));
    const fetched = (await withRetries("GET", dying, "open")).headers["etag"] ?? "";
    const { ino } = statSync(join(cluster.share, "open"));
    // As davfs2 saves a new file: it has told its program long before that all is well.
    const { headers, status: made } = await withRetries("LOCK", dying, "saved", { body: LOCK_BODY });
    assert.equal(made, 201);
    assert.equal(await status("HEAD", dying, "saved"), 200);

    await cluster.kill(dying);
    const lock = { if: `<${url(other, "saved")}> (${headers["lock-token"]})` };
    assert.equal(await status("PUT", other, "saved", { body: "its content", headers: lock }), 204);
    assert.equal(readFileSync(join(cluster.share, "saved"), "utf8"), "its content");
    assert.equal(
      await status("UNLOCK", other, "saved", { headers: { "lock-token": headers["lock-token"] ?? "" } }),
      204,
    );
    await until(
      "a copy has taken its place",
      WITHIN_MS,
      () => statSync(join(cluster.share, "open")).ino !== ino,
    );
    await handle.close();
    await program.close();
    const change = { headers: { "if-match": fetched } };
    assert.equal(await status("PUT", other, "open", { ...change, body: "changed" }), 204);
    assert.equal(await status("PUT", other, "open", { ...change, body: "too late" }), 412);
  });
});

import assert from "node:assert/strict";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { request } from "node:http";
import type { Socket } from "node:net";
import { join } from "node:path";
import { until } from "../../until.js";
import { ask, lock } from "./ask.js";
import { DavWorld, PASSWORD } from "./dav-world.js";

describe("a WebDAV upload that a node forwards", () => {
  let world: DavWorld;
  afterEach(() => world.destroy());

  it("ends only its own connection if the lock's node breaks off in the middle of the body", async () => {
    world = await DavWorld.start("n1", "n2");
    const [owner = assert.fail(), other = assert.fail()] = world.nodes;
    const headers = { if: `(<${await lock(`${owner.url}/demo/plan`)}>)` };
    owner.listener.removeAllListeners("connection");
    owner.listener.on("connection", (socket: Socket) => socket.once("data", () => socket.resetAndDestroy()));
    const upload = request(`${other.url}/demo/plan`, {
      method: "PUT",
      auth: `anna:${PASSWORD}`,
      headers,
      agent: false,
    });
    upload.write("the first part");
    await assert.rejects(once(upload, "response"), { code: "ECONNRESET" });
    assert.equal((await ask("OPTIONS", `${other.url}/demo/`)).status, 200);
  });

  for (const [outcome, content] of [
    ["is renewed", "first, second"],
    ["was revoked", "before"],
  ])
    it(`holds the rest of the body while the node lease has lapsed, which then ${outcome}`, async () => {
      world = await DavWorld.start("n1", "n2");
      const [owner = assert.fail(), other = assert.fail()] = world.nodes;
      writeFileSync(join(world.share, "plan"), "before");
      const headers = { if: `(<${await lock(`${owner.url}/demo/plan`)}>)` };
      const isStaged = () => [...owner.node.core.sessions.values()].some(({ stagedIn }) => stagedIn !== null);
      const options = { method: "PUT", auth: `anna:${PASSWORD}`, headers, agent: false };
      const upload = request(`${other.url}/demo/plan`, options);
      const ended = once(upload, "response").catch(() => null);
      upload.write("first");
      const [forwarded] = (await once(owner.listener, "connection")) as [Socket];
      await until("the upload has begun", 10_000, isStaged);
      let checks = 0;
      other.lease.leftMs = () => {
        checks += 1;
        return 0;
      };
      upload.end(", second");
      await until("the node waits for its lease", 10_000, () => checks > 2);
      if (outcome === "was revoked") other.protocol.abandon?.();
      other.lease.leftMs = () => 1_000;
      await ended;
      await until("the upload has ended", 10_000, () => forwarded.destroyed);
      assert.equal((await ask("GET", `${owner.url}/demo/plan`)).body, content);
    });
});

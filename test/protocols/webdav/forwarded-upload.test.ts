import assert from "node:assert/strict";
import { once } from "node:events";
import { request } from "node:http";
import type { Socket } from "node:net";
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
});

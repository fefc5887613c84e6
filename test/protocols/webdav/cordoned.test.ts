import assert from "node:assert/strict";
import { PASSED_ON } from "../../../src/protocols/webdav/forward.js";
import { ask, lock } from "./ask.js";
import { type DavNode, DavWorld } from "./dav-world.js";

describe("WebDAV at a node that takes no new sessions", () => {
  let world: DavWorld;

  beforeEach(async () => {
    world = await DavWorld.start("n1", "n2");
  });
  afterEach(() => world.destroy());

  const node = (i: number) => world.nodes[i] as DavNode;
  const cordon = (name: string) => world.coordinator.apply({ scheduleNode: { node: name, cordoned: true } });

  it("closes the connection of a request that is under way, without waiting for a session", async () => {
    cordon("n1");
    const { node: file } = node(0);
    const connect = file.connect.bind(file);
    let tries = 0;
    file.connect = (...args) => {
      tries += 1;
      return connect(...args);
    };
    // Like one that came just before the cordon, it is not forwarded.
    const headers = { depth: "0", [PASSED_ON]: "n2" };
    await assert.rejects(ask("PROPFIND", `${node(0).url}/demo/`, { headers }), /socket hang up/);
    assert.equal(tries, 1);
    assert.equal((await ask("PROPFIND", `${node(0).url}/demo/`, { headers: { depth: "0" } })).status, 207);
  });

  it("serves the holder of a lock that it has inherited", async () => {
    const headers = { if: `(<${await lock(`${node(0).url}/demo/plan`)}>)` };
    world.kill(node(0));
    await world.startNode("n3");
    assert.equal((await ask("GET", `${node(1).url}/demo/plan`, { user: "ben" })).status, 200);
    cordon("n2");
    assert.equal((await ask("PUT", `${node(2).url}/demo/plan`, { body: "new", headers })).status, 204);
  });
});

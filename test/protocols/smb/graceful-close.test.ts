import assert from "node:assert/strict";
import { Status } from "../../../src/protocols/smb/errors.js";
import { smbProtocol } from "../../../src/protocols/smb/server.js";
import { SimDoor } from "../../../src/testing/cluster-world/sim-socket.js";
import { quiet } from "../../filenode/world.js";
import { overSocket, type SmbTalker } from "./client.js";
import { list, notifyRequest, OPEN_DIRECTORY, send } from "./requests.js";
import { client, SmbWorld } from "./world.js";

const MAKE_DIRECTORY = { disposition: 2, options: 1, access: 0x1200a9 };

async function served() {
  const world = new SmbWorld();
  const server = await world.server();
  const door = new SimDoor();
  const protocol = smbProtocol(server, door);
  await protocol.start();
  const [anna] = await overSocket(door);
  return { world, server, protocol, anna };
}

/** Makes one directory after the other until the connection ends; returns those whose response came. */
async function keepBusy(smb: SmbTalker, prefix: string): Promise<string[]> {
  const made: string[] = [];
  for (;;) {
    const name = `${prefix}${made.length}`;
    const { status } = await smb.create(name, MAKE_DIRECTORY);
    if (smb.closed && status !== 0) return made;
    assert.equal(status, 0);
    made.push(name);
  }
}

describe("SMB: a node that stops gracefully", () => {
  it("responds to what is in flight and to what arrives meanwhile, before it closes the connection", async () => {
    const { world, protocol, anna } = await served();
    world.commitMs = 200;
    const first = anna.create("first", MAKE_DIRECTORY);
    let drained = false;
    const draining = protocol.drain().then(() => (drained = true));
    await quiet();
    const second = anna.create("second", MAKE_DIRECTORY);
    await quiet();
    assert.equal(drained, false);
    await world.until(draining);
    await world.until(Promise.all([first, second]));
    assert.deepEqual([(await first).status, (await second).status], [0, 0]);
  });

  it("has done nothing that a busy client got no response for", async () => {
    for (const streams of [1, 3]) {
      const { world, server, protocol, anna } = await served();
      let commits = 0;
      world.commitMsOf = () => 30 + 10 * (commits++ % 7);
      const busy = Promise.all(Array.from({ length: streams }, (_, i) => keepBusy(anna, `${i}-`)));
      await world.until(protocol.drain());
      const acknowledged = (await world.until(busy)).flat();
      world.commitMsOf = () => 0;
      assert.ok(acknowledged.length > streams, "it was served on");
      assert.deepEqual((await list(await client(server, "ben", 2), "")).sort(), acknowledged.sort());
    }
  });

  it("does not wait for CHANGE_NOTIFY, and tells its client to list the directory again", async () => {
    const { world, protocol, anna } = await served();
    const { file } = await anna.create("", OPEN_DIRECTORY);
    const watching = send(anna, notifyRequest(file));
    await quiet();
    const beganMs = world.time.nowMs;
    await world.until(protocol.drain());
    assert.ok(world.time.nowMs - beganMs < 100);
    assert.equal((await world.until(watching)).status, Status.NOTIFY_ENUM_DIR);
  });

  it("closes the connections of a session that is about to move, once they have their responses", async () => {
    const world = new SmbWorld();
    const anna = await client(await world.server("n1"));
    await world.server("n2");
    world.commitMs = 100;
    const making = anna.create("made", MAKE_DIRECTORY);
    const leaving = world.nodes.get("n1")?.node.prepareStop(() => "n2");
    assert.equal((await world.until(making)).status, 0);
    await world.until(leaving ?? assert.fail());
    await world.until(keepBusy(anna, "later"));
    assert.ok(anna.closed);
  });
});

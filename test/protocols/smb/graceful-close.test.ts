import assert from "node:assert/strict";
import { afterResponse } from "../../../src/node/health-checks.js";
import { ADDRESS_LEAVES_WITHIN_MS } from "../../../src/protocols/listen-pause.js";
import { smbProtocol } from "../../../src/protocols/smb/server.js";
import { STATUS_NOTIFY_ENUM_DIR } from "../../../src/protocols/smb/wire/status.js";
import { SimListener } from "../../simulation/cluster-world/sim-socket.js";
import { quiet } from "../../filenode/world.js";
import { overSocket, type SmbTalker } from "./client.js";
import { list, notifyRequest, OPEN_DIRECTORY, send } from "./requests.js";
import { client, SmbWorld } from "./world.js";

const MAKE_DIRECTORY = { disposition: 2, options: 1, access: 0x1200a9 };

class Listener extends SimListener {
  isOpen = false;
  /** So many attempts to listen fail. */
  failures = 0;

  override async listen(...handler: Parameters<SimListener["listen"]>): Promise<void> {
    if (this.failures-- > 0) throw new Error("the port is taken");
    await super.listen(...handler);
    this.isOpen = true;
  }

  override close(): void {
    this.isOpen = false;
  }
}

async function served(isDrained = false) {
  const world = new SmbWorld();
  const server = await world.server();
  const listener = new Listener();
  const protocol = smbProtocol({ ...server, isDrained: () => isDrained }, listener);
  await protocol.start();
  const [anna] = await overSocket(listener);
  return { world, server, protocol, anna, listener };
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
    assert.equal((await world.until(watching)).status, STATUS_NOTIFY_ENUM_DIR);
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

describe("SMB: the virtual IP of a node that stops or is drained", () => {
  /** The node has told its sessions that they move, and has closed their connections. */
  async function moved(isDrained: boolean) {
    const { world, listener, anna, protocol } = await served(isDrained);
    await world.server("n2");
    await world.until(world.nodes.get("n1")?.node.prepareStop(() => "n2") ?? assert.fail());
    assert.ok(anna.closed);
    const pass = async (ms: number) => {
      world.time.advance(ms);
      await quiet();
    };
    return { listener, protocol, pass };
  }

  it("stays until the requests in flight have their responses", async () => {
    const { world, protocol, anna } = await served();
    const view = { needsAddress: () => protocol.needsAddress?.() === true };
    const isReady = () => afterResponse(view, { ok: false, text: "stopping" }).ok;
    assert.equal(isReady(), false);
    world.commitMs = 700;
    // Two commits: the intent, and the outcome of an overwrite.
    await world.nodes.get("n1")?.vfs.create("slow");
    const making = anna.create("slow", { disposition: 5 });
    const draining = protocol.drain();
    await world.until(anna.create("", OPEN_DIRECTORY));
    assert.equal(isReady(), true);
    await world.until(draining);
    assert.deepEqual([(await making).status, isReady()], [0, false]);
  });

  it("has left a drained node before that accepts clients again", async () => {
    const { listener, pass } = await moved(true);
    await pass(ADDRESS_LEAVES_WITHIN_MS - 100);
    assert.equal(listener.isOpen, false);
    listener.failures = 1;
    await pass(100);
    await pass(ADDRESS_LEAVES_WITHIN_MS);
    assert.equal(listener.isOpen, true);
  });

  it("a node that stops meanwhile does not listen again", async () => {
    const { listener, protocol, pass } = await moved(true);
    await protocol.drain();
    await pass(ADDRESS_LEAVES_WITHIN_MS);
    assert.equal(listener.isOpen, false);
  });

  it("a transfer moves no address, and keeps no client out", async () => {
    assert.equal((await moved(false)).listener.isOpen, true);
  });
});

import assert from "node:assert/strict";
import { OTHERS_RECONNECT_WITHIN_MS } from "../../../src/protocols/smb/commands/create.js";
import { AFTER_RECLAIM_MS } from "../../../src/protocols/smb/leases.js";
import type { SmbServer } from "../../../src/protocols/smb/model.js";
import { SMB2_ECHO } from "../../../src/protocols/smb/wire/header.js";
import {
  STATUS_FILE_NOT_AVAILABLE,
  STATUS_OBJECT_NAME_NOT_FOUND,
} from "../../../src/protocols/smb/wire/status.js";
import { limits } from "../../../src/wire/limits.js";
import { quiet } from "../../filenode/world.js";
import { type Asked, fixed } from "./client.js";
import { DELETE_ON_CLOSE, Disposition, type File, LinuxClient, outcome, requests } from "./linux-client.js";
import { SmbWorld } from "./world.js";

const OK = "0";
const WAITING_LOCK = 2;
const BREAK_IN_PROGRESS = 2;

describe("SMB: other clients, and the handles that a client leaves in a failover", () => {
  let world: SmbWorld;
  let n2: SmbServer;
  let n3: SmbServer;
  let linux: LinuxClient;
  let other: LinuxClient;

  beforeEach(async () => {
    world = new SmbWorld();
    const n1 = await world.server("n1");
    [n2, n3] = [await world.server("n2"), await world.server("n3")];
    linux = await new LinuxClient(world, 1).connect(n1);
    other = await new LinuxClient(world, 2).connect(n3);
    linux.acknowledges();
    other.acknowledges();
  });

  async function failOver(): Promise<void> {
    world.lose("n1");
    await linux.connect(n2);
  }

  async function pass(ms: number): Promise<void> {
    await quiet();
    world.time.advance(ms);
    world.coordinator.advance(ms);
    await quiet();
  }

  async function echoAfter(ms: number): Promise<void> {
    await pass(ms);
    await linux.smb.one(SMB2_ECHO, fixed(4, {}));
    await quiet();
  }

  async function goesOn(): Promise<void> {
    for (let echo = 0; echo < 2; echo++) await echoAfter(limits.reclaimPauseMsMax / 2);
  }

  /** Sends a request of the other client; the function tells its outcome so far. */
  function begin(asked: Asked): () => string {
    let status = "waits";
    void other.smb.ask(asked).then((responses) => (status = outcome(responses)));
    return () => status;
  }

  /** Both have the file open, and `linux` has it locked. */
  async function contended(): Promise<[own: File, others: File]> {
    const files: [File, File] = [await linux.open("f"), await other.open("f")];
    assert.equal(await linux.send(requests.lock(files[0].id)), OK);
    return files;
  }

  it("an open that waits for the lease goes on once the client is back and at work", async () => {
    await linux.open("f");
    await failOver();
    const opening = begin(other.create(other.file("f")));
    await echoAfter(limits.reclaimPauseMsMax / 2);
    await echoAfter(limits.reclaimPauseMsMax / 2 - 1);
    assert.equal(opening(), "waits");
    await pass(1);
    assert.equal(await linux.send(...requests.mkdir("any request counts")), OK);
    await quiet();
    assert.equal(opening(), OK);
  });

  it("a lock that waits is granted", async () => {
    const [, others] = await contended();
    await failOver();
    const locking = begin(requests.lock(others.id, WAITING_LOCK));
    await goesOn();
    assert.equal(locking(), OK);
  });

  const LATER: Record<string, () => Asked[]> = {
    "an open": () => [other.create(other.file("d\\f"))],
    "an unlink": () => requests.unlink("d\\f"),
    "a rename over the file": () => requests.rename("new", "d\\f"),
    "a rename of its directory": () => requests.rename("d", "e"),
  };
  for (const [call, asked] of Object.entries(LATER))
    for (const caches of [true, false])
      it(`${call} that comes later passes a locked handle that caches ${caches ? "writes" : "none"}`, async () => {
        await linux.send(...requests.mkdir("d"));
        const file = await linux.open("d\\f");
        for (const name of caches ? ["new"] : ["new", "d\\f"])
          await other.send(requests.close((await other.open(name)).id));
        await linux.send(requests.lock(file.id));
        await failOver();
        await goesOn();
        assert.equal(await other.send(...asked()), OK);
        assert.equal(await linux.reclaim(file), STATUS_OBJECT_NAME_NOT_FOUND.toString(16));
      });

  it("a file that was to go with the handle goes first, and not the one that is renamed over it", async () => {
    await linux.send(linux.create(linux.file("f"), Disposition.CREATE, DELETE_ON_CLOSE));
    await other.send(requests.close((await other.open("new")).id));
    const renamed = world.share.root.names?.get("new");
    await failOver();
    await goesOn();
    assert.equal(await other.send(...requests.rename("new", "f")), OK);
    await pass(1_000);
    assert.equal(world.share.root.names?.get("f"), renamed ?? assert.fail());
  });

  it("a handle that nobody has wanted is reclaimed late, with its lock, and is protected again", async () => {
    const file = await linux.open("f");
    await linux.send(requests.lock(file.id));
    await failOver();
    await goesOn();
    await pass(60_000);
    assert.equal(await linux.reclaim(file), OK);
    linux.smb.connection.end();
    await assert.rejects(other.open("f"), /no answer/);
    await linux.connect(n2);
    assert.equal(await linux.reclaim(file), OK);
    assert.equal(await linux.send(requests.unlock(file.id)), OK);
  });

  it("a client that stalls after its login keeps its lock, whatever it sends first", async () => {
    const [own, others] = await contended();
    await failOver();
    const locking = begin(requests.lock(others.id, WAITING_LOCK));
    await echoAfter(20_000);
    await echoAfter(1);
    assert.deepEqual([await linux.reclaim(own), locking()], [OK, "waits"]);
  });

  it("a client whose reclaim is slow keeps the lock of its next handle", async () => {
    const first = await linux.open("first");
    const [own, others] = await contended();
    await failOver();
    const locking = begin(requests.lock(others.id, WAITING_LOCK));
    await quiet();
    world.commitMs = 3 * limits.reclaimPauseMsMax;
    const reclaiming = linux.smb.ask(linux.reconnect(first));
    await quiet();
    world.commitMs = 0;
    void linux.smb.ask(linux.create(linux.file("f", own.key)));
    for (let round = 0; round < 3; round++) await goesOn();
    assert.equal(outcome(await reclaiming), OK);
    assert.deepEqual([await linux.reclaim(own), locking()], [OK, "waits"]);
  });

  it("another session of the client, which is not back yet, keeps its lock", async () => {
    const [own, others] = await contended();
    const sibling = await new LinuxClient(world, 1).connect(n2);
    world.lose("n1");
    const first = linux;
    linux = await sibling.connect(n2);
    const locking = begin(requests.lock(others.id, WAITING_LOCK));
    await goesOn();
    await first.connect(n2);
    assert.deepEqual([await first.reclaim(own), locking()], [OK, "waits"]);
  });

  for (const told of ["before", "after"])
    it(`a break that began ${told} the failover follows the reclaim after a pause and with a newer epoch, as Linux needs it`, async () => {
      const file = await linux.open("f");
      linux.smb.onNotice = () => {};
      if (told === "after") await failOver();
      begin(other.create(other.file("f")));
      await quiet();
      if (told === "before") await failOver();
      const epochs: number[] = [];
      linux.smb.onNotice = ({ body }) => void epochs.push(body.readUInt16LE(2));
      const [response] = (await linux.timed(linux.smb.ask(linux.reconnect(file)))).value;
      await pass(AFTER_RECLAIM_MS - 1);
      assert.deepEqual(epochs, [], "the client has time to store the handle's new id");
      await pass(1);
      const body = response?.body ?? assert.fail();
      const lease = body.subarray(body.indexOf(file.key));
      assert.equal(lease.readUInt32LE(20), BREAK_IN_PROGRESS);
      assert.deepEqual(epochs, [lease.readUInt16LE(48) + 1]);
    });

  it("an open of a locked file waits for its holder to return, and is refused only after that time", async () => {
    const [own] = await contended();
    world.lose("n1");
    const opening = begin(other.create(other.file("f")));
    await pass(OTHERS_RECONNECT_WITHIN_MS - 1_000);
    assert.equal(opening(), "waits");
    await linux.connect(n2);
    assert.equal(await linux.reclaim(own), OK);
    await pass(1_000);
    assert.equal(opening(), OK);
    linux.smb.connection.end();
    await quiet();
    const rejected = begin(other.create(other.file("f")));
    await pass(OTHERS_RECONNECT_WITHIN_MS);
    assert.equal(rejected(), STATUS_FILE_NOT_AVAILABLE.toString(16));
  });
});

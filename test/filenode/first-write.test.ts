import assert from "node:assert/strict";
import { access } from "../../src/wire/access.js";
import { v1 } from "../../src/wire/index.js";
import { noting } from "./held-commands.js";
import { guidOf, quiet, TestClient, type TestNode, World } from "./world.js";

/** A first write asks the log for the leases of others to be broken only where there may be some. */
describe("the first write through a handle", () => {
  let n1: TestNode;
  let n2: TestNode;
  let alice: TestClient;
  let bob: TestClient;
  /** Names of the commands that alice's node has sent. */
  let sent: string[];

  beforeEach(async () => {
    const world = new World();
    world.init();
    sent = [];
    n1 = await world.start("n1", { coordinator: noting(world.coordinator.client(), sent) });
    n2 = await world.start("n2");
    alice = await TestClient.make(1).open(n1);
    bob = await TestClient.make(2, "bob").open(n2);
    await bob.must({ makeDirectory: { share: "demo", path: "d" } });
  });

  const plain = { kind: v1.HandleKind.PLAIN, createGuid: null };
  const told = () => bob.notices.filter(({ leaseBreak }) => leaseBreak).length;

  async function write(open: v1.IOpenReply): Promise<string[]> {
    await quiet();
    sent.length = 0;
    await alice.write(open, 0, "text");
    return sent;
  }

  function leased(path: string, more: Partial<v1.IOpenRequest>): Promise<v1.IOpenReply> {
    return bob.openFile(path, {
      createGuid: guidOf("bob"),
      disposition: v1.Disposition.OPEN,
      desiredAccess: access.readData,
      lease: { key: guidOf("bob's lease"), state: 3, version: 2 },
      ...more,
    });
  }

  it("of a new file sends nothing", async () => {
    assert.deepEqual(await write(await alice.openFile("d/f", plain)), []);
  });

  it("of a new file that its client caches sends nothing either", async () => {
    const lease = { key: guidOf("alice's lease"), state: 7, version: 2 };
    const open = await alice.openFile("d/f", { ...plain, lease });
    assert.equal(open.lease?.state, 7);
    assert.deepEqual(await write(open), []);
  });

  it("of a file that was there sends nothing while nobody has a lease", async () => {
    const first = await bob.openFile("d/f");
    await bob.must({ close: { handle: first.handle ?? null } });
    assert.deepEqual(await write(await alice.openFile("d/f", plain)), []);
  });

  it("records that its create was answered, where the create may come again", async () => {
    const open = await alice.openFile("d/f");
    assert.deepEqual(await write(open), ["useHandle"]);
    assert.deepEqual(await write(open), []);
  });

  it("ends the lease that another had before", async () => {
    await alice.must({ close: { handle: (await alice.openFile("d/f")).handle ?? null } });
    await leased("d/f", {});
    assert.deepEqual(await write(await alice.openFile("d/f", plain)), ["breakLeases"]);
    await quiet();
    assert.equal(told(), 1);
  });

  it("ends the lease that another was granted since", async () => {
    const open = await alice.openFile("d/f", plain);
    await leased("d/f", {});
    assert.deepEqual(await write(open), ["breakLeases"]);
    await quiet();
    assert.equal(told(), 1);
  });

  it("leaves a lease of the directory, which the close ends", async () => {
    const open = await alice.openFile("d/f", plain);
    await leased("d", { wantDirectory: true });
    await write(open);
    await quiet();
    assert.equal(told(), 0);
    await alice.must({ close: { handle: open.handle ?? null } });
    await quiet();
    assert.equal(told(), 1);
  });
});

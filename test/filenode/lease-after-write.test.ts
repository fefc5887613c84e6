import assert from "node:assert/strict";
import type { MemoryFaults } from "../../src/testing/memory/memory-vfs.js";
import type { v1 } from "../../src/wire/index.js";
import { HeldCommands } from "./held-commands.js";
import { guidOf, quiet, TestClient, type TestNode, World } from "./world.js";

/** Who opens a file that somebody has just saved may cache it. */
describe("a lease that is granted after a write", () => {
  let world: World;
  let n1: TestNode;
  let n2: TestNode;
  let alice: TestClient;
  let open: v1.IOpenReply;
  let breaks: HeldCommands;
  /** Set: the next write stays in the kernel until it is called. */
  let held: Promise<void> | null;

  beforeEach(() => start());

  async function start(): Promise<void> {
    held = null;
    const faults: MemoryFaults = (operation, _path, phase) => {
      const wait = held;
      if (operation !== "write" || phase !== "before" || wait === null) return;
      held = null;
      return wait;
    };
    world = new World();
    world.init();
    breaks = new HeldCommands(world.coordinator.client(), "breakLeases");
    n1 = await world.start("n1", { faults, coordinator: breaks.coordinator });
    n2 = await world.start("n2");
    alice = await TestClient.make(1).open(n1);
    open = await alice.openFile("f");
  }

  const write = (text: string) =>
    alice.must({ write: { handle: open.handle ?? null, offset: 0, data: new TextEncoder().encode(text) } });

  /** Somebody opens the file, to cache what he reads. */
  async function lease(node: TestNode, name = "bob"): Promise<TestClient> {
    const reader = await TestClient.make(name.length, name).open(node);
    const key = guidOf(`${name}'s lease`);
    const reply = await reader.openFile("f", {
      createGuid: guidOf(name),
      lease: { key, state: 1, version: 2 },
    });
    assert.equal(reply.lease?.state, 1);
    await quiet();
    return reader;
  }

  const told = (client: TestClient) => client.notices.filter(({ leaseBreak }) => leaseBreak).length;

  it("at the same node stays, and ends with the next write", async () => {
    await write("saved");
    const bob = await lease(n1);
    assert.equal(told(bob), 0);
    await write("again");
    assert.equal(told(bob), 1);
  });

  it("at another node stays", async () => {
    await write("saved");
    assert.equal(told(await lease(n2)), 0);
  });

  for (const where of ["the same", "another"])
    it(`at ${where} node is reported only once a write in flight has ended`, async () => {
      await write("first");
      let land = () => {};
      held = new Promise((resolve) => (land = resolve));
      const writing = write("second");
      await quiet();
      const leasing = lease(where === "another" ? n2 : n1);
      assert.equal(await Promise.race([leasing, quiet().then(quiet).then(quiet)]), undefined);
      land();
      await writing;
      assert.equal(told(await leasing), 0);
    });

  it("ends when the write has asked for leases before, and has not begun", async () => {
    await lease(n1, "carol");
    const responses = breaks.holdResponses();
    const writing = write("saved");
    await quiet();
    const bob = await lease(n1);
    assert.equal(told(bob), 0);
    responses();
    await writing;
    await quiet();
    assert.equal(told(bob), 1);
  });
});

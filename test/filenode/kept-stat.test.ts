import assert from "node:assert/strict";
import { filenodeLimits } from "../../src/filenode/options.js";
import { Attribute } from "../../src/wire/attributes.js";
import { v1 } from "../../src/wire/index.js";
import { access } from "../../src/wire/access.js";
import { call, close } from "./delegated-world.js";
import { leased, PLAIN } from "./early-world.js";
import { guidOf, quiet, TestClient, type TestNode, World } from "./world.js";

const OPEN = { disposition: v1.Disposition.OPEN };
const ATTRIBUTES_ONLY = { ...OPEN, desiredAccess: access.writeAttributes };

describe("the stat that an open takes before its grant", () => {
  let world: World;
  let n1: TestNode;
  let alice: TestClient;
  /** At a node that applies the log late. */
  let bob: TestClient;
  let stats: number;
  /** Runs once, between a stat of Bob's node and his open's commit. */
  let beforeGrant: (() => Promise<unknown>) | null;

  beforeEach(async () => {
    world = new World();
    world.coordinator.keepsLog = true;
    world.init();
    beforeGrant = null;
    n1 = await world.start("n1");
    const n2 = await world.start("n2", {
      isLate: true,
      faults: (...call) => void (stats += call.join() === "stat,f,before" ? 1 : 0),
    });
    const { deferred } = n2.node.core;
    const execute = deferred.execute.bind(deferred);
    deferred.execute = async (command, ...more) => {
      if (command.openHandle) await beforeGrant?.().finally(() => (beforeGrant = null));
      return execute(command, ...more);
    };
    alice = await TestClient.make(1).open(n1);
    bob = await TestClient.make(2).open(n2);
    await close(alice, await alice.openFile("f", { createGuid: null, kind: v1.HandleKind.PLAIN }));
    world.catchUp();
    stats = 0;
  });

  const bobOpens = (more: Partial<v1.IOpenRequest> = leased("bob")) =>
    bob.openFile("f", { ...more, ...OPEN });
  const infoAtClose = async ({ handle }: v1.IOpenReply) =>
    (await call(bob, { close: { handle: handle ?? null } })).close?.info ?? {};
  const hide = (client: TestClient, { handle }: v1.IOpenReply) =>
    call(client, { setInfo: { handle: handle ?? null, attributes: Attribute.HIDDEN } });

  it("serves the open and its close", async () => {
    assert.equal((await infoAtClose(await bobOpens())).size, 0);
    assert.equal(stats, 1);
  });

  /** What becomes of the handle that has written. */
  const ENDS: Record<string, (open: v1.IOpenReply) => Promise<unknown>> = {
    "stays open": async () => {},
    "is closed": (open) => close(alice, open),
    "ends with its session": () => call(alice, { closeSession: {} }),
    "ends with its node": async () => world.kill(n1),
  };
  for (const [how, end] of Object.entries(ENDS))
    it(`is taken again after a write through a handle that ${how}`, async () => {
      beforeGrant = async () => {
        const open = await alice.openFile("f", { createGuid: null, kind: v1.HandleKind.PLAIN });
        await alice.write(open, 0, "abc");
        await end(open);
      };
      const opening = bobOpens();
      await quiet();
      world.catchUp();
      assert.equal((await opening).info?.size, 3);
    });

  it("does not hide another client's change from a close, before this node has heard of it", async () => {
    const open = await bobOpens();
    const other = await alice.openFile("f", ATTRIBUTES_ONLY);
    await hide(alice, other);
    await close(alice, other);
    assert.equal((await infoAtClose(open)).attributes, Attribute.HIDDEN);
  });

  for (const [kind, request] of Object.entries({ persistent: leased("bob"), sole: PLAIN })) {
    it(`does not hide the changes of a ${kind} handle from its close`, async () => {
      const written = await bobOpens(request);
      await bob.write(written, 0, "abc");
      assert.equal((await infoAtClose(written)).size, 3);
      const hidden = await bobOpens({ ...request, createGuid: request.createGuid ? guidOf("again") : null });
      await hide(bob, hidden);
      assert.equal((await infoAtClose(hidden)).attributes, Attribute.HIDDEN);
    });

    it(`hides what another program did from the close of a ${kind} handle only for a moment`, async () => {
      const open = await bobOpens(request);
      await (await n1.vfs.open("f", { write: true })).write(0, Buffer.from("abc"));
      world.time.advance(filenodeLimits.openStatKeptMs + 1);
      await quiet();
      assert.equal((await infoAtClose(open)).size, 3);
    });
  }
});

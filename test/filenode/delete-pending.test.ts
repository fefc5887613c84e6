import assert from "node:assert/strict";
import { LINGER_MS } from "../../src/filenode/commit/queue.js";
import { access } from "../../src/wire/access.js";
import { ErrorCode } from "../../src/wire/errors.js";
import { v1 } from "../../src/wire/index.js";
import { call, close, plain } from "./delegated-world.js";
import { assertWaits, DEFER_MS, PLAIN } from "./early-world.js";
import { guidOf, quiet, TestClient, World } from "./world.js";

const share = "demo";
const path = "d/new";
const DIRECTORY = { ...PLAIN, disposition: v1.Disposition.OPEN, wantDirectory: true };
const DELETING = { ...DIRECTORY, desiredAccess: access.delete };
const WATCHING = { ...DIRECTORY, desiredAccess: access.readData, unrecorded: false };

/** The directory d is empty. Alice is at n1; Bob is at n2, and has the file f open. */
async function scene() {
  const world = new World();
  world.init();
  world.coordinator.apply({ defineShare: { share: { name: share, continuouslyAvailable: false } } });
  const storage = { at: (_operation: string): Promise<void> | undefined => undefined };
  const faults = (operation: string, _path: string, phase: string) => storage.at(`${phase} ${operation}`);
  const n1 = await world.start("n1", { deferMs: DEFER_MS, faults });
  const n2 = await world.start("n2", { deferMs: DEFER_MS, delegateAfter: 2, faults });
  const [alice, bob] = [await TestClient.make(1).open(n1), await TestClient.make(2, "bob").open(n2)];
  await n1.vfs.makeDirectory("d");
  const file = await bob.openFile("f", { ...PLAIN, unrecorded: false, desiredAccess: access.all });
  /** Stops the next such step of the storage, until the result is called. */
  const hold = (step: string) => {
    const held = { release() {} };
    storage.at = (reached) => {
      if (reached !== step) return undefined;
      storage.at = () => undefined;
      return new Promise((resolve) => (held.release = resolve));
    };
    return () => held.release();
  };
  const pass = async (ms = LINGER_MS) => {
    world.time.advance(ms);
    await quiet();
  };
  const until = async <T>(work: Promise<T>) => {
    for (let round = 0; round < 4; round++) await quiet().then(() => pass(DEFER_MS));
    return work;
  };
  return { world, n1, n2, alice, bob, handle: file.handle ?? null, hold, pass, until };
}
type Scene = Awaited<ReturnType<typeof scene>>;

const marking = ({ handle }: v1.IOpenReply, deleteOnClose = true) => ({
  setInfo: { handle: handle ?? null, deleteOnClose },
});

/** Each returns Alice's handle, whose close removes the directory. */
const MARKS: Record<string, (at: Scene) => Promise<v1.IOpenReply>> = {
  async "by its handle"({ alice }) {
    const open = await alice.openFile("d", { ...DELETING, unrecorded: false });
    await call(alice, marking(open));
    return open;
  },
  async "by a sole handle, before that is committed"({ alice, world }) {
    const open = await alice.openFile("d", DELETING);
    const { revision } = world.coordinator;
    await call(alice, marking(open));
    assert.equal(world.coordinator.revision, revision);
    return open;
  },
  async "by a removal, while it is open without delete access"({ alice }) {
    const open = await alice.openFile("d", WATCHING);
    await call(alice, { remove: { share, path: "d", directory: true } });
    return open;
  },
};

const NEW_NAMES: Record<string, (at: Scene) => v1.IFileRequest> = {
  create: ({ bob }) => bob.openRequest(path, plain()),
  "create of a directory": ({ bob }) => bob.openRequest(path, plain({ wantDirectory: true })),
  mkdir: () => ({ makeDirectory: { share, path } }),
  put: () => ({ put: { share, path, staged: guidOf("put"), size: 1, content: Buffer.from("p") } }),
  rename: ({ handle }) => ({ rename: { handle, targetPath: path } }),
  "rename by path": () => ({ rename: { share, path: "f", targetPath: path } }),
  link: ({ handle }) => ({ link: { handle, targetPath: path } }),
};

const rejects = ({ bob, until }: Scene, request: v1.IFileRequest) =>
  until(bob.refused(ErrorCode.DELETE_PENDING, request, { request: bob.requestId() }));

describe("a directory that is delete pending", () => {
  for (const [how, mark] of Object.entries(MARKS))
    it(`takes no new name, and goes with its close: ${how}`, async () => {
      for (const request of Object.values(NEW_NAMES)) {
        const at = await scene();
        const open = await mark(at);
        await rejects(at, request(at));
        await at.until(close(at.alice, open));
        assert.equal(await at.n1.vfs.stat("d"), null);
      }
    });

  it("takes names again once that is undone", async () => {
    const at = await scene();
    const open = await at.alice.openFile("d", DELETING);
    await call(at.alice, marking(open));
    await call(at.alice, marking(open, false));
    await at.until(at.bob.openFile(path, plain()));
  });

  it("takes none under a delegation", async () => {
    const at = await scene();
    const { alice, bob, world } = at;
    const watching = await alice.openFile("d", WATCHING);
    const isDelegated = () =>
      world.coordinator.state.session(bob.info.sessionId ?? 0)?.delegations.length === 1;
    await call(alice, { remove: { share, path: "d", directory: true } });
    for (const name of ["d/1", "d/2"]) await rejects(at, bob.openRequest(name, plain()));
    assert.ok(isDelegated());
    await rejects(at, bob.openRequest(path, plain()));
    await at.until(close(alice, watching));
    assert.equal(await at.n1.vfs.stat("d"), null);
  });
});

describe("a directory does not become delete pending", () => {
  const notEmpty = ({ alice }: Scene, open: v1.IOpenReply) =>
    alice.refused(ErrorCode.DIRECTORY_NOT_EMPTY, marking(open), { request: alice.requestId() });

  it("by a delete on close while it has entries, but once it has none", async () => {
    const { n1, alice, bob, until } = await scene();
    const deleteOnClose = async () =>
      close(alice, await alice.openFile("d", { ...DELETING, deleteOnClose: true }));
    const watching = await bob.openFile("d", WATCHING);
    await n1.vfs.makeDirectory("d/entry");
    await until(deleteOnClose());
    await until(call(bob, { makeDirectory: { share, path } }));
    for (const entry of [path, "d/entry"])
      await until(call(bob, { remove: { share, path: entry, directory: true } }));
    await until(deleteOnClose());
    await bob.refused(
      ErrorCode.DELETE_PENDING,
      { makeDirectory: { share, path } },
      { request: bob.requestId() },
    );
    await until(close(bob, watching));
    assert.equal(await n1.vfs.stat("d"), null);
  });

  it("while a name is being made in it", async () => {
    const at = await scene();
    const release = at.hold("before create");
    const creating = at.bob.openFile(path, { ...PLAIN, unrecorded: false });
    await assertWaits(creating);
    await notEmpty(at, await at.alice.openFile("d", DELETING));
    release();
    await creating;
  });

  describe("by a removal that has found it empty", () => {
    const MAKERS: Record<string, (at: Scene) => Promise<unknown>> = {
      "a mkdir": ({ bob }) => call(bob, { makeDirectory: { share, path } }),
      "a rename": async ({ bob, handle }) => {
        await call(bob, { rename: { handle, targetPath: path } });
        await close(bob, { handle });
      },
      "creates under a delegation": async ({ bob }) => {
        for (const name of ["d/1", "d/2", "d/3"]) await close(bob, await bob.openFile(name, plain()));
      },
    };
    for (const [what, make] of Object.entries(MAKERS))
      it(`and is overtaken by ${what}`, async () => {
        const at = await scene();
        const { alice, bob, until } = at;
        await alice.openFile("d", WATCHING);
        const release = at.hold("after list");
        const remove = { share, path: "d", directory: true };
        const rejected = alice.refused(
          ErrorCode.DIRECTORY_NOT_EMPTY,
          { remove },
          { request: alice.requestId() },
        );
        await assertWaits(rejected);
        await until(make(at));
        release();
        await until(rejected);
        await until(bob.openFile("d/next", plain()));
      });
  });

  it("if a name was made in it since it was found empty", async () => {
    const at = await scene();
    const open = await at.alice.openFile("d", DELETING);
    const release = at.hold("after list");
    const rejected = notEmpty(at, open);
    await assertWaits(rejected);
    await at.until(call(at.bob, { makeDirectory: { share, path } }));
    release();
    await rejected;
    await at.until(at.bob.openFile("d/next", plain()));
  });
});

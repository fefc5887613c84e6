import assert from "node:assert/strict";
import { access } from "../../src/wire/access.js";
import { ErrorCode } from "../../src/wire/errors.js";
import { v1 } from "../../src/wire/index.js";
import { call, close, delegatedWorld, plain } from "./delegated-world.js";
import { DEFER_MS } from "./early-world.js";
import { guidOf, quiet, TestClient, type TestNode, World } from "./world.js";

const share = "demo";
const D = v1.Disposition;
const EVERYTHING = { desiredAccess: access.genericAll };

describe("a node that applies the log late", () => {
  let world: World;
  let n1: TestNode;
  let alice: TestClient;
  /** At the late node. */
  let bob: TestClient;
  let hold: Promise<void> | undefined;

  beforeEach(async () => {
    world = new World();
    world.coordinator.keepsLog = true;
    world.init();
    hold = undefined;
    n1 = await world.start("n1", {
      faults: (operation) => (operation === "syncDirectory" ? hold : undefined),
    });
    alice = await TestClient.make(1).open(n1);
    bob = await TestClient.make(2).open(await world.start("n2", { isLate: true }));
  });

  const rename = (path: string, targetPath: string) => call(alice, { rename: { share, path, targetPath } });
  async function put(path: string, text: string): Promise<void> {
    const open = await alice.openFile(path, { createGuid: guidOf(text) });
    await alice.write(open, 0, text);
    await close(alice, open);
  }
  const contentOf = async (path: string) =>
    Buffer.from(await (await n1.vfs.open(path, { write: false })).read(0, 99)).toString();

  /** Each: a request on the handle of "own", and what it has to show. */
  const REQUESTS: Record<string, (handle: v1.IHandleId | null) => Promise<void>> = {
    async write(handle) {
      await bob.must({ write: { handle, offset: 3, data: Buffer.from("!") } });
      assert.equal(await contentOf("y"), "own!");
    },
    async append(handle) {
      await call(bob, { write: { handle, append: true, data: Buffer.from("!") } });
      assert.equal(await contentOf("y"), "own!");
    },
    async read(handle) {
      assert.equal(await bob.read({ handle }), "own");
    },
    async query(handle) {
      const { size, path } = (await bob.must({ stat: { handle } })).stat?.info ?? {};
      assert.deepEqual([size, path], [3, "y"]);
    },
    async truncate(handle) {
      await call(bob, { setInfo: { handle, endOfFile: 1 } });
      assert.equal(await contentOf("y"), "o");
    },
    async flush(handle) {
      await bob.must({ flush: { handle } });
    },
    async link(handle) {
      await call(bob, { link: { handle, targetPath: "z" } });
      assert.equal(await contentOf("z"), "own");
    },
    async rename(handle) {
      await call(bob, { rename: { handle, targetPath: "z" } });
      assert.equal(await contentOf("z"), "own");
    },
    async copy(handle) {
      const staged = guidOf("staged");
      await bob.must({ stage: { share, path: "z", staged, copy: handle } });
      await call(bob, { put: { share, path: "z", staged, size: 3 } });
      assert.equal(await contentOf("z"), "own");
    },
    async delete(handle) {
      await call(bob, { setInfo: { handle, deleteOnClose: true } });
      await close(bob, { handle });
      assert.equal(await n1.vfs.stat("y"), null);
    },
    async close(handle) {
      assert.equal((await close(bob, { handle })).close?.info?.size, 3);
    },
  };

  for (const [name, request] of Object.entries(REQUESTS)) {
    it(`${name} reaches a file whose old name another file has`, async () => {
      await put("x", "own");
      const { handle = null } = await bob.openFile("x", EVERYTHING);
      await rename("x", "y");
      await put("x", "another");
      await n1.vfs.setAttributes("x", { readOnly: true });
      await request(handle);
      assert.equal(await contentOf("x"), "another");
    });

    it(`${name} reaches a file whose directory is gone`, async () => {
      await n1.vfs.makeDirectory("d");
      await put("d/x", "own");
      const { handle = null } = await bob.openFile("d/x", EVERYTHING);
      await rename("d/x", "y");
      await call(alice, { remove: { share, path: "d", directory: true } });
      await request(handle);
    });
  }

  for (const name of ["read", "query", "write"])
    it(`${name} reaches a file whose rename has no outcome yet`, async () => {
      await put("x", "own");
      const { handle = null } = await bob.openFile("x", EVERYTHING);
      const { promise, resolve } = gate();
      hold = promise;
      const renamed = rename("x", "y");
      await quiet();
      // It waits between its link and its unlink.
      if ((await n1.vfs.stat("x")) !== null) await n1.vfs.unlink("x");
      await REQUESTS[name]?.(handle);
      resolve();
      await renamed;
    });

  it("a listing shows the handle's directory", async () => {
    await n1.vfs.makeDirectory("d");
    await put("d/own", "own");
    const { handle = null } = await bob.openFile("d", { desiredAccess: access.readData });
    await rename("d", "e");
    await call(alice, { makeDirectory: { share, path: "d" } });
    const { list } = await bob.must({ list: { handle } });
    assert.deepEqual(
      list?.entries?.map(({ name }) => name),
      ["own"],
    );
  });

  it("a query describes no file that a program outside Holdfast has put in its place", async () => {
    const { handle = null } = await bob.openFile("x");
    await n1.vfs.unlink("x");
    await bob.refused(ErrorCode.OBJECT_NAME_NOT_FOUND, { stat: { handle } });
    await (await n1.vfs.create("x")).close();
    assert.match((await bob.ask({ stat: { handle } })).error?.message ?? "", /another file has this name/);
  });

  it("a write reaches a file that another client has superseded", async () => {
    await put("x", "own");
    const open = await bob.openFile("x");
    const superseding = alice.openFile("x", { disposition: D.SUPERSEDE, createGuid: guidOf("new") });
    while (!(await Promise.race([superseding, quiet()]))) world.catchUp();
    assert.equal((await superseding).createAction, v1.CreateAction.SUPERSEDED);
    await bob.write(open, 0, "!");
    assert.equal(await contentOf("x"), "!");
  });

  const named = (path: string) => ({ share, path, ignoreCase: true });
  const MAKERS: Record<string, (client: TestClient, path: string) => Promise<v1.IFileResponse>> = {
    create: (client, path) => client.ask(client.openRequest(path, plain({ disposition: D.CREATE }))),
    mkdir: (client, path) => client.ask({ makeDirectory: named(path) }),
    put: (client, path) => client.ask({ put: { ...named(path), onlyNew: true } }),
    rename: (client, targetPath) => client.ask({ rename: { ...named(`of ${client.guid[0]}`), targetPath } }),
  };

  for (const [first, makeFirst] of Object.entries(MAKERS))
    for (const [second, makeSecond] of Object.entries(MAKERS))
      for (const isAwaited of [true, false])
        it(`a ${second} of a case variant collides ${isAwaited ? "after" : "beside"} a ${first}`, async () => {
          for (const path of ["of 1", "of 2"]) await put(path, path);
          await bob.refused(ErrorCode.OBJECT_NAME_NOT_FOUND, { stat: named("missing") });
          const made = makeFirst(alice, "\u00e9t\u00e9");
          if (isAwaited) await made;
          const both = Promise.all([made, makeSecond(bob, "E\u0301TE\u0301")]);
          while (!(await Promise.race([both, quiet()]))) world.catchUp();
          const codes = (await both).map(({ error }) => error?.code ?? 0);
          assert.deepEqual(isAwaited ? codes : codes.sort((a, b) => a - b), [
            0,
            ErrorCode.OBJECT_NAME_COLLISION,
          ]);
        });

  it("a client that heeds case may create the variant", async () => {
    await put("lock", "first");
    await bob.openFile("LOCK", { disposition: D.CREATE });
  });

  it("a path through a case variant of a new directory is found", async () => {
    await bob.refused(ErrorCode.OBJECT_NAME_NOT_FOUND, { stat: named("missing") });
    await call(alice, { makeDirectory: named("docs") });
    assert.equal((await bob.openFile("DOCS/f", plain())).info?.path, "docs/f");
  });
});

function gate() {
  let resolve = () => {};
  const promise = new Promise<void>((done) => (resolve = done));
  return { promise, resolve };
}

describe("case variants under a delegation", () => {
  const creating = (client: TestClient, path: string) =>
    client.ask(client.openRequest(path, plain({ disposition: D.CREATE })));

  it("one of a session's creates at the same time wins", async () => {
    const w = await delegatedWorld();
    const all = Promise.all(["d/lock", "d/Lock", "d/LOCK"].map((path) => creating(w.alice, path)));
    while (!(await Promise.race([all, quiet()]))) await w.pass(DEFER_MS);
    assert.equal((await all).filter(({ error }) => !error).length, 1);
    assert.equal((await w.n1.vfs.list("d", "", 9)).names.length, 3);
  });

  it("another node finds a file that the log has not heard of", async () => {
    const w = await delegatedWorld();
    const stat = { share, path: "d/LOCK", ignoreCase: true };
    await w.bob.refused(ErrorCode.OBJECT_NAME_NOT_FOUND, { stat });
    await creating(w.alice, "d/lock");
    assert.equal((await w.bob.must({ stat })).stat?.info?.path, "d/lock");
  });
});

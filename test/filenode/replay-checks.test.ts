import assert from "node:assert/strict";
import { ErrorCode } from "../../src/wire/errors.js";
import { v1 } from "../../src/wire/index.js";
import { assertWaits, earlyWorld, leased } from "./early-world.js";
import { PosixClient } from "./posix-client.js";
import { guidOf, quiet, TestClient, World } from "./world.js";

const share = "demo";
const content = Buffer.from("new");
const put = (path: string, more: v1.IPutRequest = {}) => ({
  put: { share, path, content, size: 3, ...more },
});

describe("a request with the replay flag", () => {
  let w: Awaited<ReturnType<typeof earlyWorld>>;
  let handle: v1.IHandleId | null;

  beforeEach(async () => {
    w = await earlyWorld();
    for (const path of ["kept", "writable", "source"]) await (await w.n1.vfs.create(path)).close();
    await w.n1.vfs.setAttributes("kept", { readOnly: true });
    await w.n1.vfs.makeDirectory("directory");
    ({ handle = null } = await w.alice.openFile("open"));
  });

  const onto = (targetPath: string) => ({ targetPath, replace: true });
  const REJECTED: Record<string, [ErrorCode, () => v1.IFileRequest]> = {
    "a rename onto a read-only file": [
      ErrorCode.ACCESS_DENIED,
      () => ({ rename: { handle, ...onto("kept") } }),
    ],
    "a rename by path onto it": [
      ErrorCode.ACCESS_DENIED,
      () => ({ rename: { share, path: "source", ...onto("kept") } }),
    ],
    "a link onto it": [ErrorCode.ACCESS_DENIED, () => ({ link: { handle, ...onto("kept") } })],
    "a put onto it": [ErrorCode.ACCESS_DENIED, () => put("kept")],
    "a put onto a directory": [ErrorCode.FILE_IS_A_DIRECTORY, () => put("directory")],
    "a put of a new file only": [ErrorCode.OBJECT_NAME_COLLISION, () => put("writable", { onlyNew: true })],
    "a put instead of another version": [
      ErrorCode.PRECONDITION_FAILED,
      () => put("writable", { insteadOf: "other" }),
    ],
  };

  for (const [name, [code, request]] of Object.entries(REJECTED))
    it(`whose first attempt never arrived is checked: ${name}`, async () => {
      const targets = () => Promise.all(["kept", "writable", "directory"].map((path) => w.n1.vfs.stat(path)));
      const before = await targets();
      await w.alice.refused(code, request(), { replay: true, request: w.alice.requestId() });
      await w.alice.refused(code, request(), { replay: true });
      assert.deepEqual(await targets(), before);
    });

  it("whose first attempt was done gets its response, although the checks would reject it now", async () => {
    const instead = { insteadOf: (await w.n1.vfs.stat("writable"))?.fileId ?? "" };
    for (const asked of [
      put("new", { onlyNew: true }),
      put("writable", instead),
      { link: { handle, ...onto("source") } },
    ]) {
      const request = w.alice.requestId();
      await w.alice.must(asked, { request });
      await w.n1.vfs.unlink("source");
      await (await w.n1.vfs.create("source")).close();
      if ("link" in asked) await w.n1.vfs.setAttributes("source", { readOnly: true });
      await w.alice.must(asked, { replay: true, request });
    }
  });
});

describe("a replay of a call by path", () => {
  const PATHS = ["absent", "file", "empty", "full", "absent/below", "file/below"];
  const CALLS: Record<string, (path: string) => v1.IFileRequest> = {
    remove: (path) => ({ remove: { share, path } }),
    rmdir: (path) => ({ remove: { share, path, directory: true } }),
    "remove a tree": (path) => ({ remove: { share, path, directory: true, tree: true } }),
    mkdir: (path) => ({ makeDirectory: { share, path } }),
    "rename from": (path) => ({ rename: { share, path, targetPath: "target" } }),
    "rename onto a directory from": (path) => ({
      rename: { share, path, targetPath: "full", replace: true },
    }),
    "rename to": (targetPath) => ({ rename: { share, path: "full/inside", targetPath } }),
    link: (path) => ({ link: { share, path, targetPath: "target" } }),
    symlink: (path) => ({ symlink: { share, path, target: "anywhere" } }),
    mknod: (path) => ({ mknod: { share, path } }),
    truncate: (path) => ({ setAttributes: { share, path, size: 5 } }),
    put: (path) => put(path),
  };

  async function stage(isPosix: boolean) {
    const world = new World();
    world.init();
    const node = await world.start("n1");
    for (const path of ["empty", "full"]) await node.vfs.makeDirectory(path);
    for (const path of ["file", "full/inside"]) await (await node.vfs.create(path)).close();
    const client = await (isPosix ? new PosixClient(1) : TestClient.make(1)).open(node);
    const ask = async (asked: v1.IFileRequest, replay: boolean, request = client.requestId()) =>
      ErrorCode[(await client.ask(asked, { replay, request })).error?.code ?? 0];
    return { vfs: node.vfs, client, ask };
  }

  for (const [name, call] of Object.entries(CALLS))
    it(`gets the response of a first attempt that was done, although all names are gone: ${name}`, async () => {
      let done = 0;
      for (const isPosix of [false, true])
        for (const path of [...PATHS, "full/inside", "full/new"]) {
          const { vfs, client, ask } = await stage(isPosix);
          const request = client.requestId();
          if ((await ask(call(path), false, request)) !== ErrorCode[0]) continue;
          done++;
          const { names } = await vfs.list("", "", 100, { posix: true });
          for (const each of names) await vfs.rename(each, `${each}.old`);
          assert.equal(await ask(call(path), true, request), ErrorCode[0], `${path}, POSIX: ${isPosix}`);
        }
      assert.ok(done > 0);
    });

  for (const [name, call] of Object.entries(CALLS))
    it(`gets the response of a first attempt, if that never arrived: ${name}`, async () => {
      for (const isPosix of [false, true])
        for (const path of PATHS) {
          const first = await (await stage(isPosix)).ask(call(path), false);
          assert.equal(
            await (await stage(isPosix)).ask(call(path), true),
            first,
            `${path}, POSIX: ${isPosix}`,
          );
        }
    });

  /** The directory "d" goes between its stat and its listing. */
  async function withVanishingDirectory(client: TestClient): Promise<TestClient> {
    const world = new World();
    world.init();
    const other = await TestClient.make(2).open(await world.start("n2"));
    for (const path of ["d", "e"]) await other.must({ makeDirectory: { share, path } });
    const faults = async (operation: string, path: string, phase: string) => {
      if (operation === "list" && path === "d" && phase === "before")
        await other.must({ remove: { share, path, directory: true } });
    };
    return client.open(await world.start("n1", { faults }));
  }

  for (const tree of [false, true])
    it(`is told that the name is missing, and not its path, if the ${tree ? "tree" : "directory"} goes while it is checked`, async () => {
      const client = await withVanishingDirectory(TestClient.make(1));
      await client.refused(ErrorCode.OBJECT_NAME_NOT_FOUND, {
        remove: { share, path: "d", directory: true, tree },
      });
    });

  it("is told that the directory is not empty if a file is created and kept open there after its listing", async () => {
    const world = new World();
    world.init();
    const other = await TestClient.make(2).open(await world.start("n2"));
    await other.must({ makeDirectory: { share, path: "d" } });
    const faults = async (operation: string, path: string, phase: string) => {
      if (operation === "list" && path === "d" && phase === "after") await other.openFile("d/x");
    };
    const client = await TestClient.make(1).open(await world.start("n1", { faults }));
    await client.refused(ErrorCode.DIRECTORY_NOT_EMPTY, { remove: { share, path: "d", directory: true } });
  });

  it("is not reported as undone by a node that has lost its lease while it asked the log", async () => {
    const world = new World();
    world.init();
    const coordinator = world.coordinator.client();
    const node = await world.start("n1", {
      coordinator: {
        execute: (...command) => coordinator.execute(...command),
        watch: (...watch) => coordinator.watch(...watch),
        query(query, deadlineMs) {
          if (query.slot) node.lease.giveUp();
          return coordinator.query(query, deadlineMs);
        },
      },
    });
    const client = await TestClient.make(1).open(node);
    const { error, resolve } = await client.ask({ resolve: { request: client.requestId() } });
    assert.deepEqual([!!error, resolve ?? null], [true, null]);
  });

  describe("whose intent was committed after the deadline", () => {
    async function committedLate(client: TestClient, body: v1.IFileRequest) {
      const world = new World();
      world.init();
      const coordinator = world.coordinator.client();
      const node = await world.start("n1", {
        coordinator: {
          query: (...query) => coordinator.query(...query),
          watch: (...watch) => coordinator.watch(...watch),
          async execute(command, deadlineMs, take) {
            if (!command.beginEffect) return coordinator.execute(command, deadlineMs, take);
            await coordinator.execute(command);
            return { error: { code: ErrorCode.OUTCOME_UNKNOWN, message: "the deadline has passed" } };
          },
        },
      });
      await node.vfs.makeDirectory("there");
      await client.open(node);
      const request = client.requestId();
      await client.refused(ErrorCode.OUTCOME_UNKNOWN, body, { request });
      return { node, request };
    }

    for (const [who, makeClient, reconnects] of [
      ["its client", () => TestClient.make(1), false],
      ["its client has reconnected and", () => TestClient.make(1), true],
      ["the NFS server", () => new PosixClient(1), false],
    ] as const)
      it(`ends when ${who} only asks for the outcome`, async () => {
        const client = makeClient();
        const { node, request } = await committedLate(client, { makeDirectory: { share, path: "d" } });
        if (reconnects) await client.resume(node);
        await client.must({ resolve: { request } });
        await quiet();
        assert.ok(!(await client.must({ resolve: { request } })).resolve?.underWay);
      });

    it("ends although the checks reject the replay", async () => {
      const client = TestClient.make(1);
      const remove = { share, path: "there", directory: true };
      const { node, request } = await committedLate(client, { remove });
      await node.vfs.makeDirectory("there/new");
      await client.refused(ErrorCode.OUTCOME_UNKNOWN, { remove }, { request, replay: true });
      await quiet();
      await client.refused(ErrorCode.DIRECTORY_NOT_EMPTY, { remove }, { request, replay: true });
    });
  });

  it("gets the handle of its open although the directory was renamed since", async () => {
    const world = new World();
    world.init();
    const node = await world.start("n1");
    await node.vfs.makeDirectory("d");
    const client = await new PosixClient(1).open(node);
    const [open, request] = [client.openRequest("d/f"), client.requestId()];
    const first = await client.must(open, { request });
    await client.must({ rename: { share, path: "d", targetPath: "e" } }, { request: client.requestId(1) });
    const again = await client.must(open, { request, replay: true });
    assert.deepEqual(
      [...(again.open?.handle?.persistent ?? [])],
      [...(first.open?.handle?.persistent ?? [0])],
    );
    assert.equal(again.open?.createAction, v1.CreateAction.CREATED);
  });

  it("renames a directory although its target goes while it is checked", async () => {
    const client = await withVanishingDirectory(new PosixClient(1));
    await client.must({ rename: { share, path: "e", targetPath: "d", replace: true } });
    assert.equal((await client.must({ stat: { share, path: "d" } })).stat?.info?.directory, true);
  });

  it("does not run in place of a parked first attempt that is set back meanwhile", async () => {
    let afterLookUp = async () => {};
    const { world, n1, alice, bob } = await earlyWorld((inner) => ({
      ...inner,
      async query(query) {
        const response = await inner.query(query);
        if (query.slot && response.slots?.[0]?.underWay) await afterLookUp();
        return response;
      },
    }));
    await (await n1.vfs.create("job")).close();
    const { handle = null } = await bob.openFile("job", leased("job"));
    const [remove, request] = [{ remove: { share, path: "job" } }, alice.requestId()];
    await assertWaits(alice.ask(remove, { request }));
    await n1.vfs.unlink("job");
    afterLookUp = async () => {
      const [{ id: pendingId, sessionId } = assert.fail("nothing is parked")] =
        world.coordinator.state.pending();
      const fence = { sessionId, epoch: 1, node: "n1", nodeIncarnation: 1 };
      assert.ifError(
        world.coordinator.apply({ cancelPending: { fence, pendingId, callerGone: true } }).error,
      );
      await bob.must({ close: { handle } }, { request: bob.requestId() });
    };
    await alice.refused(ErrorCode.OUTCOME_UNKNOWN, remove, { request, replay: true });
    await alice.refused(ErrorCode.OBJECT_NAME_NOT_FOUND, remove, { request, replay: true });
  });

  it("gets its stored response, whatever has become of the name and its directory", async () => {
    const { vfs, client, ask } = await stage(false);
    const [rmdir, remove] = [client.requestId(0), client.requestId(1)];
    const both = async (replay: boolean) => [
      await ask({ remove: { share, path: "empty", directory: true } }, replay, rmdir),
      await ask({ remove: { share, path: "full/inside" } }, replay, remove),
    ];
    const first = await both(false);
    assert.deepEqual(first, [ErrorCode[0], ErrorCode[0]]);
    await vfs.rename("full", "empty");
    await vfs.rename("file", "empty/new");
    assert.deepEqual(await both(true), first);
    assert.notEqual(await vfs.stat("empty/new"), null);
  });
});

describe("a replay of a create with an allocation", () => {
  for (const by of ["request id", "create guid"])
    it(`is rejected on a full share unless its first attempt is known by its ${by}`, async () => {
      const { n1, alice } = await earlyWorld();
      const create = (path: string) =>
        alice.openRequest(path, { disposition: v1.Disposition.CREATE, allocation: 9 });
      const id = () => (by === "request id" ? { request: alice.requestId() } : {});
      const [first, superseding] = [id(), { disposition: v1.Disposition.OVERWRITE_IF, allocation: 9 }];
      const made = alice.openRequest("made", superseding);
      const { open } = await alice.must(made, first);
      n1.vfs.space = async () => ({ totalBytes: 100, freeBytes: 0, availableBytes: 0 });
      const again = await alice.must(made, { ...first, replay: true });
      assert.deepEqual(again.open?.handle, open?.handle);
      await alice.refused(ErrorCode.DISK_FULL, create("new"), { ...id(), replay: true });
      assert.equal(await n1.vfs.stat("new"), null);
    });
});

describe("a client that has lost the response to a lock", () => {
  for (const way of ["resolve", "replay"] as const)
    it(`learns of the grant by ${way} only once a write to the range has ended`, async () => {
      const world = new World();
      world.init();
      let endWrite = () => {};
      const held = new Promise<void>((resolve) => (endWrite = resolve));
      const node = await world.start("n1", {
        faults: (operation) => (operation === "write" ? held : undefined),
      });
      const [writer, locker] = [await TestClient.make(1).open(node), await TestClient.make(2).open(node)];
      const written = await writer.openFile("f");
      const { handle = null } = await locker.openFile("f", { createGuid: guidOf("other") });
      const write = writer.write(written, 0, "late");
      await quiet();
      const request = locker.requestId();
      const lock = { handle, elements: [{ length: 100, exclusive: true, failImmediately: true }] };
      void locker.ask({ lock }, { request });
      await quiet();
      const asked =
        way === "resolve"
          ? locker.must({ resolve: { request } })
          : locker.must({ lock }, { request, replay: true });
      assert.equal(await Promise.race([asked, quiet()]), undefined);
      endWrite();
      await write;
      const response = await asked;
      assert.equal((response.resolve?.response ?? response).lock?.held?.length, 1);
    });
});

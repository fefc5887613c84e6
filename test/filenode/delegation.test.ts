import assert from "node:assert/strict";
import type { CoordinatorClient } from "../../src/coordinator/api.js";
import type { ShareChange } from "../../src/filenode/api.js";
import { filenodeLimits } from "../../src/filenode/options.js";
import { LINGER_MS } from "../../src/filenode/commit/queue.js";
import { createStateMachine } from "../../src/state/index.js";
import { access } from "../../src/wire/access.js";
import { Attribute } from "../../src/wire/attributes.js";
import { decodeCommand } from "../../src/wire/decoded.js";
import { ErrorCode, errorDetail } from "../../src/wire/errors.js";
import { v1 } from "../../src/wire/index.js";
import { limits } from "../../src/wire/limits.js";
import { call, close, delegatedWorld, durable, plain } from "./delegated-world.js";
import { assertWaits, leased, PLAIN, READING, SteppedLog } from "./early-world.js";
import { guidOf, quiet } from "./world.js";

const share = "demo";
const D = v1.Disposition;
const { DURABLE } = v1.HandleKind;

describe("directory delegation: awaited rounds of the log", () => {
  let log: SteppedLog;
  let w: Awaited<ReturnType<typeof delegatedWorld>>;

  async function begin(options: Parameters<typeof delegatedWorld>[0] = {}): Promise<void> {
    log = new SteppedLog();
    w = await delegatedWorld({ through: log.through, ...options });
    log.entries = 0;
  }
  beforeEach(() => begin());

  const openAndClose = (path: string, more: Partial<v1.IOpenRequest>) =>
    log.rounds(async () => close(w.alice, await w.alice.openFile(path, more)));

  it("open, read and close of a durable handle with a lease: none, and no entry", async () => {
    const rounds = await log.rounds(async () => {
      const open = await w.alice.openFile("d/old", durable("a"));
      assert.deepEqual([open.kind, open.lease?.state, open.lease?.epoch], [DURABLE, 7, 1]);
      await w.alice.read(open, 0, 1);
      await close(w.alice, open);
    });
    await w.pass(LINGER_MS);
    assert.deepEqual([rounds, log.entries], [0, 0]);
  });

  it("create, set the end, write, set times and close: none, and one entry for ten files", async () => {
    for (let n = 0; n < 10; n++) {
      const rounds = await log.rounds(async () => {
        const open = await w.alice.openFile(`d/${n}`, { ...durable(`${n}`), disposition: D.CREATE });
        const handle = open.handle ?? null;
        await call(w.alice, { setInfo: { handle, endOfFile: 9 } });
        await w.alice.write(open, 0, "text");
        await call(w.alice, { setInfo: { handle, modifiedMs: 1_000 } });
        const info = (await close(w.alice, open)).close?.info;
        assert.deepEqual(
          [open.createAction, info?.size, info?.modifiedMs],
          [v1.CreateAction.CREATED, 9, 1_000],
        );
      });
      assert.equal(rounds, 0);
    }
    await w.pass(LINGER_MS);
    assert.equal(log.entries, 1);
  });

  it("a close reports what was written", async () => {
    const open = await w.alice.openFile("d/new", plain());
    await w.alice.write(open, 0, "text");
    assert.equal((await close(w.alice, open)).close?.info?.size, 4);
  });

  it("and the attributes of a directory, although a write to it has failed", async () => {
    await w.n1.vfs.makeDirectory("d/sub");
    const open = await w.alice.openFile("d/sub", plain({ desiredAccess: access.writeData }));
    await assert.rejects(w.alice.write(open, 0, "text"), /FILE_IS_A_DIRECTORY/);
    assert.equal((await close(w.alice, open)).close?.info?.directory, true);
  });

  it("a close reports the time that was set", async () => {
    await begin();
    const open = await w.alice.openFile("d/old", plain());
    await call(w.alice, { setInfo: { handle: open.handle ?? null, modifiedMs: 1_000 } });
    assert.equal((await close(w.alice, open)).close?.info?.modifiedMs, 1_000);
  });

  it("a writer sets its last write time through its descriptor: none, and watchers hear of it", async () => {
    await begin();
    const changes: string[] = [];
    w.n2.node.onChange((change) => changes.push(`${change?.action} ${change?.path}`));
    w.n1.vfs.setAttributes = () => assert.fail("it was set by name");
    const open = await w.alice.openFile("d/old", plain());
    const setInfo = { handle: open.handle ?? null, modifiedMs: 1_000 };
    assert.equal(await log.rounds(() => call(w.alice, { setInfo })), 0);
    await close(w.alice, open);
    await w.pass(LINGER_MS);
    assert.deepEqual([(await w.n2.vfs.stat("d/old"))?.modifiedMs, changes], [1_000, ["modified d/old"]]);
  });

  it("a handle cannot delete the file that it has just made read-only", async () => {
    const { handle = null } = await w.alice.openFile("d/old", plain());
    await call(w.alice, { setInfo: { handle, attributes: Attribute.READ_ONLY } });
    await assert.rejects(call(w.alice, { setInfo: { handle, deleteOnClose: true } }), /CANNOT_DELETE/);
  });

  it("a name that does not exist: none", async () => {
    const request = w.alice.openRequest("d/none", plain(READING));
    assert.equal(await log.rounds(() => w.alice.refused(ErrorCode.OBJECT_NAME_NOT_FOUND, request)), 0);
  });

  it("open, rename, close: one", async () => {
    const rounds = await log.rounds(async () => {
      const open = await w.alice.openFile("d/old", plain());
      await call(w.alice, { rename: { handle: open.handle ?? null, targetPath: "d/new" } });
      await close(w.alice, open);
    });
    assert.deepEqual([rounds, await w.n1.vfs.stat("d/old")], [1, null]);
  });

  it("delete on close: one", async () => {
    assert.equal(await openAndClose("d/old", plain({ deleteOnClose: true })), 1);
    assert.equal(await w.n1.vfs.stat("d/old"), null);
  });

  it("a file with a second name goes through the log", async () => {
    await w.n1.vfs.link("d/old", "other");
    assert.equal(await openAndClose("d/old", plain()), 1);
  });

  it("on a continuously available share, so do persistent handles and exclusive creates", async () => {
    await begin({ isAvailable: true });
    assert.equal(await openAndClose("d/a", plain()), 0);
    assert.equal(await openAndClose("d/b", plain({ disposition: D.CREATE })), 1);
    assert.equal(await openAndClose("d/old", plain(leased("p"))), 2);
  });
});

describe("directory delegation", () => {
  let w: Awaited<ReturnType<typeof delegatedWorld>>;
  beforeEach(async () => {
    w = await delegatedWorld();
  });

  const exclusive = () => w.alice.openFile("d/old", plain({ shareMode: {} }));

  it("another client meets the share mode of a handle that the log did not know", async () => {
    const open = await exclusive();
    await w.bob.refused(ErrorCode.SHARING_VIOLATION, w.bob.openRequest("d/old", plain()));
    assert.deepEqual(w.delegations(), []);
    await close(w.alice, open);
    await w.bob.openFile("d/old", plain());
  });

  it("so does the same session", async () => {
    await exclusive();
    await w.alice.refused(ErrorCode.SHARING_VIOLATION, w.alice.openRequest("d/old", plain()));
    assert.equal(w.delegations().length, 1);
  });

  for (const [what, request, code] of [
    ["a delete by path", { remove: { share, path: "d/old" } }, ErrorCode.SHARING_VIOLATION],
    ["a rename of the directory", { rename: { share, path: "d", targetPath: "e" } }, ErrorCode.ACCESS_DENIED],
    [
      "a rename over the file",
      { rename: { share, path: "f", targetPath: "d/old", replace: true } },
      ErrorCode.ACCESS_DENIED,
    ],
  ] as const)
    it(`and ${what}`, async () => {
      await (await w.n1.vfs.create("f")).close();
      await exclusive();
      await w.bob.refused(code, request, { request: w.bob.requestId() });
    });

  it("its lease is broken, and no read passes it by", async () => {
    const open = await w.alice.openFile("d/old", durable("a"));
    assert.ok(!(await w.bob.must({ fetch: { share, path: "d/old" } })).fetched?.whole);
    const reading = w.bob.openFile("d/old", plain({ ...READING, inPassing: true }));
    await assertWaits(reading);
    assert.equal(w.alice.notices.at(-1)?.leaseBreak?.breakTo, 3);
    await w.alice.must({ ackLease: { key: open.lease?.key ?? null, state: 3 } });
    await reading;
  });

  it("a lease key is for one file", async () => {
    await w.alice.openFile("d/old", durable("a"));
    const again = { ...durable("a"), createGuid: guidOf("b") };
    await w.alice.refused(ErrorCode.INVALID_PARAMETER, w.alice.openRequest("d/first", again));
  });

  it("a directory lease recalls it, and is broken by the next create", async () => {
    const lease = { key: guidOf("d"), state: 3, version: 2 };
    await w.bob.openFile("d", plain({ ...READING, lease }));
    assert.deepEqual(w.delegations(), []);
    await w.alice.openFile("d/new", plain());
    assert.equal(w.bob.notices.at(-1)?.leaseBreak?.breakTo, 0);
  });

  it("another node finds a new file by a case variant, and each node tells its watchers in order", async () => {
    const changes: (ShareChange | null)[] = [];
    for (const { node } of [w.n1, w.n2]) node.onChange((change) => changes.push(change));
    await w.bob.refused(ErrorCode.OBJECT_NAME_NOT_FOUND, {
      stat: { share, path: "d/NEW", ignoreCase: true },
    });
    const open = await w.alice.openFile("d/new", plain());
    await w.alice.write(open, 0, "text");
    await close(w.alice, open);
    assert.equal((await w.bob.openFile("d/NEW", plain())).info?.path, "d/new");
    assert.deepEqual(
      changes.map((change) => `${change?.action} ${change?.path}`),
      ["added d/new", "modified d/new", "added d/new", "modified d/new"],
    );
  });

  it("a recall waits for a create that is still in the storage", async () => {
    const create = w.n1.vfs.create.bind(w.n1.vfs);
    let finish = () => {};
    const slow = new Promise<void>((resolve) => (finish = resolve));
    w.n1.vfs.create = (path) => slow.then(() => create(path));
    const creating = w.alice.openFile("d/new", plain({ shareMode: {} }));
    await assertWaits(creating);
    const other = w.bob.ask(w.bob.openRequest("d/new", plain()));
    await assertWaits(other);
    finish();
    assert.equal((await creating).createAction, v1.CreateAction.CREATED);
    assert.equal((await other).error?.code, ErrorCode.SHARING_VIOLATION);
  });

  it("a watcher does not hear of what any session of its node has done before", async () => {
    const open = await w.alice.openFile("d/new", plain());
    const changes: (ShareChange | null)[] = [];
    w.n1.node.onChange((change) => changes.push(change));
    await call(w.alice, { setInfo: { handle: open.handle ?? null, modifiedMs: 1_000 } });
    await w.pass(LINGER_MS);
    assert.deepEqual(
      changes.map((change) => change?.action),
      ["modified"],
    );
  });

  it("a durable handle survives its connection", async () => {
    const request = durable("a");
    const { handle } = await w.alice.openFile("d/old", request);
    w.alice.hangUp();
    await quiet();
    assert.deepEqual(w.delegations(), []);
    await w.alice.resume(w.n1);
    const reconnect = {
      handleId: handle?.persistent ?? null,
      createGuid: request.createGuid,
      lease: request.lease ?? null,
    };
    assert.equal((await call(w.alice, { reconnect })).open?.lease?.state, 7);
  });

  it("a repeat of the open gets the same handle", async () => {
    const request = w.alice.openRequest("d/new", plain({ disposition: D.CREATE, shareMode: {} }));
    const first = await w.alice.must(request);
    const again = await w.alice.must(request, { replay: true });
    assert.deepEqual(
      [again.open?.handle, again.open?.createAction],
      [first.open?.handle, v1.CreateAction.CREATED],
    );
  });

  it("ends with its node: files stay, handles do not, and other nodes read the directory again", async () => {
    await w.bob.refused(ErrorCode.OBJECT_NAME_NOT_FOUND, {
      stat: { share, path: "d/NEW", ignoreCase: true },
    });
    await w.alice.write(await w.alice.openFile("d/new", plain({ shareMode: {} })), 0, "text");
    w.freeze();
    const opening = w.bob.openFile("d/NEW", plain());
    await assertWaits(opening);
    w.world.kill(w.n1);
    assert.deepEqual([(await opening).info?.path, (await opening).info?.size], ["d/new", 4]);
  });

  it("ends when its node restarts before it was declared down", async () => {
    const changes: (ShareChange | null)[] = [];
    w.n2.node.onChange((change) => changes.push(change));
    await w.alice.write(await w.alice.openFile("d/new", plain({ shareMode: {} })), 0, "text");
    w.freeze();
    const opening = w.bob.openFile("d/new", plain());
    await assertWaits(opening);
    w.n1.lease.held = false;
    await w.world.start("n1");
    assert.deepEqual([(await opening).info?.size, w.delegations(), changes[0]], [4, [], null]);
  });

  it("ends with a forced transfer of its session, and other nodes read the directory again", async () => {
    const changes: (ShareChange | null)[] = [];
    w.n2.node.onChange((change) => changes.push(change));
    await w.alice.openFile("d/new", plain());
    w.freeze();
    const sessionId = w.alice.info.sessionId ?? 0;
    const fence = { sessionId, epoch: w.world.coordinator.state.session(sessionId)?.epoch ?? 0 };
    const moveSession = { fence, to: "n2", toIncarnation: 1, forced: true };
    assert.ifError(w.world.coordinator.apply({ moveSession }).error);
    await quiet();
    assert.deepEqual([w.delegations(), changes], [[], [null]]);
  });

  it("is recalled by a member that has loaded a snapshot", async () => {
    const [replayed, loaded] = [createStateMachine(), createStateMachine()];
    for (const [i, { command, clusterTimeMs }] of w.entries.entries())
      replayed.apply(decodeCommand(command), { index: i + 1, clusterTimeMs });
    loaded.load(replayed.takeDirty().flatMap(({ key, value }) => (value ? [{ key, value }] : [])));
    loaded.finishLoad();
    const index = w.entries.length + 1;
    await w.bob.openFile("d/old", plain());
    const { command, clusterTimeMs } = w.entries[index - 1] ?? assert.fail("the open has no entry");
    const { result } = loaded.apply(decodeCommand(command), { index, clusterTimeMs });
    assert.equal(result.open?.status, v1.OpenResult.Status.PARKED);
  });

  it("is replaced before its volatile ids run out", async () => {
    const id = w.delegations()[0]?.id ?? 0;
    for (let n = 0; n < limits.delegationNumbers; n++)
      await close(w.alice, await w.alice.openFile(n % 2 ? "d/old" : "d/first", plain()));
    const open = await exclusive();
    await w.pass(LINGER_MS);
    await w.alice.write(open, 0, "text");
    assert.deepEqual(
      w.delegations().map((each) => (each.id ?? 0) > id),
      [true],
    );
  });

  it("does not hide a rename from its replay", async () => {
    await w.alice.openFile("d/new", plain());
    await call(w.alice, { rename: { share, path: "d/old", targetPath: "d/renamed" } });
    await w.pass(LINGER_MS);
    w.world.kill(w.n1);
    await w.alice.resume(w.n2);
    const { resolve } = await w.alice.must({ resolve: { share, path: "d/old" } });
    assert.equal(resolve?.change?.targetPath, "d/renamed");
  });

  it("a handle stays when its node has missed events", async () => {
    const open = await exclusive();
    w.world.coordinator.resync();
    await quiet();
    await w.alice.write(open, 0, "text");
    await w.bob.refused(ErrorCode.SHARING_VIOLATION, w.bob.openRequest("d/old", plain()));
  });

  it("is returned when its session is idle", async () => {
    assert.equal(w.delegations().length, 1);
    for (let i = 0; i < 2; i++) await w.pass(filenodeLimits.delegationIdleMs);
    assert.deepEqual(w.delegations(), []);
  });

  it("several are returned in one entry", async () => {
    for (const path of ["e", "f"]) {
      await w.n1.vfs.makeDirectory(path);
      await close(w.alice, await w.alice.openFile(`${path}/new`, plain()));
    }
    await w.pass(filenodeLimits.delegationIdleMs);
    assert.equal(w.delegations().length, 3);
    const before = w.entries.length;
    await w.pass(filenodeLimits.delegationIdleMs);
    assert.deepEqual([w.delegations(), w.entries.length - before], [[], 1]);
  });

  it("is not requested again right after a recall", async () => {
    const work = async () => {
      for (const path of ["d/first", "d/old", "d/first"])
        await close(w.alice, await w.alice.openFile(path, plain()));
      return w.delegations().length;
    };
    await close(w.bob, await w.bob.openFile("d/old", plain()));
    assert.equal(await work(), 0);
    await w.pass(filenodeLimits.delegationBackoffMs);
    assert.equal(await work(), 1);
  });

  it("a session that has one requests the next with its first open of a file, not of anything else", async () => {
    for (const path of ["e", "f", "f/directory", "g"]) await w.n1.vfs.makeDirectory(path);
    await w.alice.openFile("e/new", plain());
    await w.alice.openFile("f/directory", plain(READING));
    await w.alice.refused(ErrorCode.OBJECT_NAME_NOT_FOUND, w.alice.openRequest("g/none", plain(READING)));
    assert.deepEqual(
      w.delegations().map(({ path }) => path),
      ["d", "e"],
    );
  });

  it("a session keeps those that it has used last", async () => {
    const { delegationsPerSessionMax } = filenodeLimits;
    for (let n = 0; n < delegationsPerSessionMax; n++) {
      await w.n1.vfs.makeDirectory(`${n}`);
      for (const name of ["a", "b"]) await close(w.alice, await w.alice.openFile(`${n}/${name}`, plain()));
    }
    const paths = w.delegations().map(({ path }) => path);
    assert.deepEqual([paths.length, paths.includes("d")], [delegationsPerSessionMax, false]);
  });
});

describe("directory delegation, and commands of its own session that are slow", () => {
  /** Keeps the next entry with an open of d/old from the log. `fails`: the node is told that its outcome is unknown. */
  function late(fails: boolean) {
    const held = { isArmed: false, commit: async (): Promise<unknown> => assert.fail("nothing is held") };
    const through = (inner: CoordinatorClient): CoordinatorClient => ({
      ...inner,
      execute: (command, deadlineMs, take) => {
        if (!held.isArmed || !command.openHandle) return inner.execute(command, deadlineMs, take);
        held.isArmed = false;
        return new Promise((resolve) => {
          held.commit = () => inner.execute(command, deadlineMs, fails ? undefined : take).then(resolve);
          if (fails) resolve({ error: errorDetail(ErrorCode.OUTCOME_UNKNOWN, "no response") });
        });
      },
    });
    return { held, through };
  }

  const logged = { ...PLAIN, shareMode: {} };

  it("the node does not decide about a name that the log is deciding about", async () => {
    const { held, through } = late(false);
    const w = await delegatedWorld({ through });
    held.isArmed = true;
    const first = w.alice.ask(w.alice.openRequest("d/old", logged));
    await quiet();
    const second = await w.alice.openFile("d/old", plain({ shareMode: {} }));
    await held.commit();
    assert.equal((await first).error?.code, ErrorCode.SHARING_VIOLATION);
    await w.pass(LINGER_MS);
    await w.alice.write(second, 0, "text");
  });

  it("a handle stays when the result of its record and the return is lost", async () => {
    let loses = false;
    const through = (inner: CoordinatorClient): CoordinatorClient => ({
      ...inner,
      execute: async (command, deadlineMs, take) => {
        if (!loses) return inner.execute(command, deadlineMs, take);
        loses = false;
        await inner.execute(command);
        return { error: errorDetail(ErrorCode.OUTCOME_UNKNOWN, "no response") };
      },
    });
    const w = await delegatedWorld({ through });
    const open = await w.alice.openFile("d/old", plain());
    loses = true;
    await w.bob.openFile("d/first", plain());
    await w.pass(LINGER_MS);
    assert.deepEqual([loses, w.n1.node.core.deferred.commandsOf(w.alice.info.sessionId ?? 0)], [false, []]);
    await w.alice.write(open, 0, "text");
  });

  it("a file that got a second name after the node looked at it is not opened alone", async () => {
    const w = await delegatedWorld();
    const { revision } = w.world.coordinator;
    const fileId = (await w.n1.vfs.stat("d/old"))?.fileId ?? "";
    const fence = { sessionId: w.alice.info.sessionId ?? 0 };
    const observed = { exists: true, fileId, revision };
    const preview = () =>
      w.world.coordinator.state.previewOpen({
        fence,
        share,
        path: "d/old",
        handleId: guidOf("h"),
        disposition: D.OPEN,
        observed,
      });
    assert.ok(preview()?.open);
    const open = await w.alice.openFile("d/old", plain());
    await call(w.alice, { link: { handle: open.handle ?? null, targetPath: "other" } });
    await close(w.alice, open);
    await w.pass(LINGER_MS);
    assert.deepEqual([w.delegations().length, preview()], [1, null]);
  });

  it("one whose outcome was unknown recalls later delegations", async () => {
    const { held, through } = late(true);
    const w = await delegatedWorld({ through });
    held.isArmed = true;
    await w.alice.refused(ErrorCode.OUTCOME_UNKNOWN, w.alice.openRequest("d/old", logged));
    for (const path of ["d/a", "d/b"]) await close(w.alice, await w.alice.openFile(path, plain()));
    assert.equal(w.delegations().length, 1);
    const open = await w.alice.openFile("d/old", plain({ shareMode: {} }));
    await held.commit();
    await w.pass(LINGER_MS);
    await w.alice.write(open, 0, "text");
    assert.equal([...w.world.coordinator.state.handlesOfFile(share, "d/old")].length, 1);
  });
});

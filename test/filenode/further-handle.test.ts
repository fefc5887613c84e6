import assert from "node:assert/strict";
import { LINGER_MS } from "../../src/filenode/sessions/deferred.js";
import { access } from "../../src/wire/access.js";
import { ErrorCode } from "../../src/wire/errors.js";
import { v1 } from "../../src/wire/index.js";
import { call, close, delegatedWorld, durable, plain } from "./delegated-world.js";
import { assertWaits, READING, SteppedLog } from "./early-world.js";
import { guidOf } from "./world.js";

const share = "demo";
const ALL = { read: true, write: true, delete: true };
const WRITING = { desiredAccess: access.readData | access.writeData };

const listing = (more: Partial<v1.IOpenRequest> = {}) => plain({ ...READING, shareMode: ALL, ...more });
const stating = () => listing({ desiredAccess: access.readAttributes });
const caching = (path: string, more: Partial<v1.IOpenRequest> = {}) =>
  listing({ wantDirectory: true, lease: { key: guidOf(path), state: 3, version: 2 }, ...more });

describe("a further handle under a directory delegation", () => {
  let log: SteppedLog;
  let w: Awaited<ReturnType<typeof delegatedWorld>>;

  async function begin(level = 9): Promise<void> {
    log = new SteppedLog();
    w = await delegatedWorld({ through: log.through, level });
    await w.n1.vfs.makeDirectory("d/sub");
  }
  beforeEach(() => begin());

  /** A handle that the state has. */
  async function recorded(path: string, request: Partial<v1.IOpenRequest>): Promise<v1.IOpenReply> {
    const open = await w.alice.openFile(path, request);
    await w.pass(LINGER_MS);
    return open;
  }
  const openAndClose = (path: string, request: Partial<v1.IOpenRequest>) =>
    log.rounds(async () => close(w.alice, await w.alice.openFile(path, request)));
  const inState = ({ handle }: v1.IOpenReply) =>
    w.world.coordinator.state.handle(handle?.persistent ?? new Uint8Array(0));

  /** What Linux sends for each directory of a tree walk. */
  const visit = (path: string) =>
    log.rounds(async () => {
      await w.alice.openFile(path, caching(path));
      const second = await w.alice.openFile(path, listing());
      await w.alice.must({ list: { handle: second.handle ?? null } });
      await close(w.alice, second);
    });

  it("Linux caches and lists a directory with one commit, and one entry", async () => {
    log.entries = 0;
    assert.deepEqual([await visit("d/sub"), log.entries], [1, 1]);
  });

  it("with three below cluster version 9", async () => {
    await begin(8);
    assert.equal(await visit("d/sub"), 3);
  });

  it("a tree walk requests the next delegation with its first further handle", async () => {
    for (const path of ["e", "e/1", "e/2"]) await w.n1.vfs.makeDirectory(path);
    await visit("e/1");
    assert.deepEqual(
      w.delegations().map(({ path }) => path),
      ["d", "e"],
    );
    assert.equal(await visit("e/2"), 1);
  });

  it("a stat of an open file waits for no commit, and leaves its lease alone", async () => {
    await recorded("d/old", { ...durable("a"), ...WRITING });
    assert.equal(await openAndClose("d/old", stating()), 0);
    assert.deepEqual(w.alice.notices, []);
  });

  it("its close reports what the other handle has written", async () => {
    const writer = await recorded("d/old", plain(WRITING));
    const second = await w.alice.openFile("d/old", stating());
    await w.alice.write(writer, 0, "text");
    assert.equal(inState(second), undefined);
    assert.equal((await close(w.alice, second)).close?.info?.size, 4);
  });

  it("a read of the file goes through the log, and breaks the lease", async () => {
    await recorded("d/old", { ...durable("a"), ...WRITING, shareMode: ALL });
    await assertWaits(w.alice.openFile("d/old", listing()));
    assert.equal(w.alice.notices.at(-1)?.leaseBreak?.breakTo, 3);
  });

  for (const [what, more] of [
    ["a lease", { lease: { key: guidOf("second"), state: 1 } }],
    ["write access", { desiredAccess: access.writeAttributes }],
    ["a disposition that overwrites", { disposition: v1.Disposition.OVERWRITE }],
  ] as const)
    it(`so does an open with ${what}`, async () => {
      await recorded("d/old", plain({ ...WRITING, shareMode: ALL }));
      assert.ok(inState(await w.alice.openFile("d/old", { ...stating(), ...more })));
    });

  it("and one beside a handle of another session", async () => {
    await w.bob.openFile("d/old", listing());
    await w.pass(5_000);
    for (const path of ["d/first", "d/sub"]) await close(w.alice, await w.alice.openFile(path, listing()));
    assert.equal(w.delegations().length, 1);
    assert.ok(inState(await w.alice.openFile("d/old", stating())));
  });

  it("or beside one that its client has not reclaimed yet", async () => {
    await recorded("d/old", { ...durable("a"), ...WRITING });
    assert.equal((await w.alice.resume(w.n1)).error ?? null, null);
    for (const path of ["d/first", "d/sub"]) await close(w.alice, await w.alice.openFile(path, listing()));
    assert.equal(w.delegations().length, 1);
    assert.ok(inState(await w.alice.openFile("d/old", stating())));
  });

  for (const path of ["d/old", "d/moved"])
    it(`or of ${path}, when another program has put a new file in the place of the open one`, async () => {
      await recorded("d/old", listing());
      await w.n1.vfs.rename("d/old", "d/moved");
      await (await w.n1.vfs.create("d/old")).close();
      assert.ok(inState(await w.alice.openFile(path, stating())));
    });

  it("it meets the share mode of the first handle", async () => {
    await recorded("d/sub", listing({ shareMode: {} }));
    await w.alice.refused(ErrorCode.SHARING_VIOLATION, w.alice.openRequest("d/sub", listing()));
  });

  it("and its delete pending, which the log has not heard of", async () => {
    const { handle = null } = await recorded("d/old", listing({ desiredAccess: access.delete }));
    await call(w.alice, { setInfo: { handle, deleteOnClose: true } });
    await w.alice.refused(ErrorCode.DELETE_PENDING, w.alice.openRequest("d/old", stating()));
  });

  it("and a delete pending that a delete by path has left", async () => {
    await recorded("d/old", listing());
    await call(w.alice, { remove: { share, path: "d/old" } });
    await w.alice.refused(ErrorCode.DELETE_PENDING, w.alice.openRequest("d/old", stating()));
  });

  it("another client meets its share mode", async () => {
    await recorded("d/sub", listing());
    const second = await w.alice.openFile("d/sub", listing({ shareMode: { read: true } }));
    assert.equal(inState(second), undefined);
    const deleting = w.bob.openRequest("d/sub", listing({ desiredAccess: access.delete }));
    await w.bob.refused(ErrorCode.SHARING_VIOLATION, deleting);
  });

  it("it keeps its directory in place after the first handle has closed", async () => {
    const first = await recorded("d/sub", listing());
    await w.alice.openFile("d/sub", listing());
    await close(w.alice, first);
    const rename = { share, path: "d", targetPath: "e" };
    await w.bob.refused(ErrorCode.ACCESS_DENIED, { rename }, { request: w.bob.requestId() });
  });

  it("once it is in the log, neither handle is sole, and each close is awaited", async () => {
    const opens = [await recorded("d/sub", listing()), await recorded("d/sub", listing())];
    assert.deepEqual(
      opens.map((open) => inState(open)?.sole ?? false),
      [false, false],
    );
    for (const open of opens) assert.equal(await log.rounds(() => close(w.alice, open)), 1);
  });

  it("the state ends the sole handle that the node has not released", async () => {
    const first = await recorded("d/sub", listing());
    // As after a replayed create.
    for (const handle of w.n1.node.core.sessions.get(w.alice.info.sessionId ?? 0)?.handles.values() ?? [])
      handle.sole = false;
    await recorded("d/sub", listing());
    assert.ok(!inState(first)?.sole);
  });

  it("a sole handle that cannot be released sends it through the log", async () => {
    const first = await recorded("d/old", plain(WRITING));
    // A request that has failed may still change the handle.
    await assert.rejects(call(w.alice, { setInfo: { handle: first.handle ?? null, attributes: 2 } }));
    const second = await w.alice.openFile("d/old", stating());
    assert.ok(inState(second));
  });
});

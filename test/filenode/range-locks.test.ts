import assert from "node:assert/strict";
import { OpenFile } from "../../src/filenode/files/open-file.js";
import { idKey } from "../../src/filenode/ids.js";
import { ErrorCode } from "../../src/wire/errors.js";
import { fromBigInt, U64_MAX, type v1 } from "../../src/wire/index.js";
import { isParked, World as State } from "../state/harness.js";
import { guidOf, TestClient, World } from "./world.js";

/** A file as a node sees it, with the handles "a" and "b". `lock` is one of "a". */
function openFile(nodeOfB = "n1") {
  const state = new State({ level: 7 });
  const file = new OpenFile("ca", state.file("file"), (io) => state.machine.lockAgainst(io));
  const client = state.client("a");
  const handle = state.opened(client);
  const keys = { a: idKey(handle.id), b: idKey(state.opened(state.client("b", nodeOfB)).id) };
  const lock = (offset: number, length: number, exclusive: boolean) =>
    state.lock(client, handle, offset, length, { exclusive });
  return { file, keys, lock };
}

/** Finds what forbids an I/O, while "a" holds this lock. */
function locked(offset: number, length: number, exclusive: boolean) {
  const { file, keys, lock } = openFile();
  assert.equal(lock(offset, length, exclusive).lock?.held?.length, 1);
  return (by: "a" | "b", at: number, bytes: number, write: boolean) =>
    file.lockAgainst(keys[by], at, bytes, write);
}

describe("I/O and byte-range locks (semantics.md F2)", () => {
  // existing lock x who x what: the table of F2.
  const cells: readonly (readonly [exclusive: boolean, own: boolean, write: boolean, conflict: boolean])[] = [
    [false, true, false, false],
    [false, true, true, true],
    [false, false, false, false],
    [false, false, true, true],
    [true, true, false, false],
    [true, true, true, false],
    [true, false, false, true],
    [true, false, true, true],
  ];
  for (const [exclusive, own, write, conflict] of cells)
    it(`${exclusive ? "exclusive" : "shared"} lock of ${own ? "the same" : "another"} open, ${write ? "write" : "read"}: ${conflict ? "conflict" : "ok"}`, () => {
      const against = locked(10, 10, exclusive);
      const found = against(own ? "a" : "b", 15, 1, write);
      assert.equal(found !== undefined, conflict);
    });

  it("meets at the edges and nowhere else", () => {
    const against = locked(10, 10, true);
    const write = (offset: number, length: number) => against("b", offset, length, true);
    assert.equal(write(0, 10), undefined);
    assert.notEqual(write(0, 11), undefined);
    assert.notEqual(write(19, 1), undefined);
    assert.equal(write(20, 5), undefined);
    assert.equal(write(12, 0), undefined);
  });

  it("treats locks of zero length as a point that is strictly spanned", () => {
    const point = locked(10, 0, true);
    assert.notEqual(point("b", 9, 2, true), undefined);
    assert.equal(point("b", 10, 1, true), undefined);
    assert.equal(point("b", 9, 1, true), undefined);
    assert.equal(locked(0, 0, true)("b", 0, 100, true), undefined);
  });

  it("reaches to 2^64-1 without losing its place", () => {
    const far = locked(fromBigInt(U64_MAX - 5n), 5, true);
    assert.equal(far("b", 0, 2 ** 40, true), undefined);
    const wide = locked(0, fromBigInt(U64_MAX), true);
    assert.notEqual(wide("b", 2 ** 50, 1, false), undefined);
  });

  it("lets a new lock settle only when the I/O under way in its range has ended", async () => {
    const { file, keys, lock } = openFile("n2");
    const inside = file.begin(keys.b, 10, 5, true);
    const outside = file.begin(keys.b, 100, 5, true);
    assert.ok(isParked(lock(0, 20, true)), "announced, and not granted yet");
    let settled = false;
    const wait = file.settled().then(() => {
      settled = true;
    });
    await Promise.resolve();
    assert.equal(settled, false);
    file.end(inside);
    await wait;
    file.end(outside);
  });

  it("goes by the present locks when an earlier lock call is repeated", async () => {
    const world = new World();
    world.init();
    const alice = await TestClient.make(1).open(await world.start("n1"));
    const bob = await TestClient.make(2).open(await world.start("n2"));
    const hers = await alice.openFile("file");
    const his = await bob.openFile("file", { createGuid: guidOf("his") });
    const lock = (more: v1.ILockElement): v1.IFileRequest => ({
      lock: { handle: hers.handle ?? null, elements: [{ length: 5, ...more }], omitHeld: true },
    });
    const request = alice.requestId(1);
    const granted = await alice.must(lock({ exclusive: true }), { request });
    assert.equal(granted.lock?.held?.length, 0);
    await bob.refused(ErrorCode.FILE_LOCK_CONFLICT, { read: { handle: his.handle ?? null, length: 1 } });
    await alice.must(lock({ unlock: true }), { request: alice.requestId(2) });
    await alice.must(lock({ exclusive: true }), { request, replay: true });
    await bob.write(his, 0, "free");
  });
});

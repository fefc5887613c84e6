import assert from "node:assert/strict";
import type { MemoryInode } from "../../../src/testing/memory/memory-share.js";
import { limits } from "../../../src/wire/limits.js";
import { TestClient } from "../../filenode/world.js";
import type { NfsTalker } from "./client.js";
import * as ops from "./operations.js";
import { NfsWorld } from "./world.js";

const OFFSET_MS = limits.clockOffsetMsMax;
const SETTLED_MS = 2 * OFFSET_MS + limits.storageTickMsMax;
const DAY_MS = 86_400_000;

/** As on CephFS: a ctime comes from the clock of the host that writes, in ticks, and never goes back. */
class SkewedWorld {
  tickMs = 10;
  /** The host whose call the storage is processing. */
  private writer = "n1";

  constructor(readonly world: NfsWorld) {
    // The storage's clocks are away from whole seconds, unless it has no finer ticks.
    world.pass(130);
    world.storageFaults = (_operation, _path, _phase, node) => void (this.writer = node);
    world.share.touch = (inode: MemoryInode | null | undefined) => {
      const nowMs = world.clockOf(this.writer).wallMs();
      if (inode) inode.changed = Math.max(inode.changed ?? 0, (nowMs - (nowMs % this.tickMs)) * 1e6);
    };
  }
}

interface Scene {
  readonly a: NfsTalker;
  readonly directory: Buffer;
  readonly file: Buffer;
  /** With SMB's rules, at n2. */
  readonly other: TestClient;
}

const handleOf = async ({ other }: Scene) => (await other.openFile("d/f")).handle ?? null;
const ask = ({ other }: Scene, request: Parameters<TestClient["must"]>[0]) =>
  other.must(request, { request: other.requestId() });
const named = (path: string) => ({ share: "demo", path });

/** Each with what it changes. */
const AT_ANOTHER_NODE: Readonly<Record<string, ["file" | "directory", (scene: Scene) => Promise<unknown>]>> =
  {
    write: ["file", async ({ other }) => other.write(await other.openFile("d/f"), 0, "new")],
    truncation: ["file", async (s) => ask(s, { setInfo: { handle: await handleOf(s), endOfFile: 1 } })],
    attributes: ["file", async (s) => ask(s, { setInfo: { handle: await handleOf(s), attributes: 2 } })],
    link: ["file", async (s) => ask(s, { link: { handle: await handleOf(s), targetPath: "g" } })],
    create: ["directory", ({ other }) => other.openFile("d/g")],
    mkdir: ["directory", (s) => ask(s, { makeDirectory: named("d/g") })],
    rename: ["directory", (s) => ask(s, { rename: { ...named("d/f"), targetPath: "d/g" } })],
    remove: ["directory", (s) => ask(s, { remove: named("d/f") })],
  };

describe("NFS: the change attribute", () => {
  let world: NfsWorld;
  let storage: SkewedWorld;
  let a: NfsTalker;
  beforeEach(async () => {
    world = await NfsWorld.start();
    storage = new SkewedWorld(world);
    a = await world.mount("a");
  });
  const changeOf = async (fh: Buffer) => (await a.on(fh, ops.getattr)).change;

  /** It is read at once, and again when it has settled. */
  async function assertAltered(fh: Buffer, change: () => Promise<unknown>): Promise<void> {
    const before = await changeOf(fh);
    await world.until(change());
    assert.notEqual(await changeOf(fh), before, "at once");
    world.pass(SETTLED_MS + storage.tickMs);
    assert.notEqual(await changeOf(fh), before, "later");
  }

  for (const [name, [changed, change]] of Object.entries(AT_ANOTHER_NODE))
    it(`${name} by another protocol shows, at a host whose clock is behind`, async () => {
      world.aheadMs.set("n1", OFFSET_MS);
      const directory = await a.mkdir("d");
      const file = await a.put("f", "old", directory);
      const scene = { a, directory, file, other: await TestClient.make(1).open(world.nodeOf("n2")) };
      await assertAltered(scene[changed], () => change(scene));
    });

  it("shows a write however long after the former it comes", async () => {
    world.aheadMs.set("n1", OFFSET_MS);
    const file = await a.create("f");
    const other = await TestClient.make(1).open(world.nodeOf("n2"));
    const theirs = await other.openFile("f");
    for (let afterMs = 0; afterMs <= SETTLED_MS; afterMs += 9) {
      await a.write(file, 0, "old");
      world.pass(afterMs);
      await assertAltered(file.fh, () => other.write(theirs, 0, "new"));
    }
  });

  it("shows a write after a failover to a host whose clock is behind", async () => {
    world.aheadMs.set("n1", OFFSET_MS);
    const file = await a.create("f");
    await assertAltered(file.fh, async () => {
      await world.failOver();
      await a.write(file, 0, "new");
    });
  });

  it("differs between two nodes whose clocks show the same", async () => {
    const file = await a.create("f");
    const other = await TestClient.make(1).open(world.nodeOf("n3"));
    const theirs = await other.openFile("f");
    const seen = [await changeOf(file.fh)];
    world.serving = "n2";
    const b = await world.mount("b");
    for (let i = 0; i < 20; i++)
      for (const reader of [b, a]) {
        await other.write(theirs, 0, "new");
        seen.push((await reader.on(file.fh, ops.getattr)).change);
      }
    assert.equal(new Set(seen).size, seen.length);
  });

  it("shows each of two writes within one tick, in one compound and in a listing", async () => {
    const { fh, stateid } = await a.create("f");
    const write = ops.write(stateid, 0, "x");
    const [, , first, , second] = await a.must(ops.putfh(fh), write, ops.getattr, write, ops.getattr);
    const listed = async () => (await a.on(a.root, ops.readdir(0n))).entries[0]?.change;
    const third = await listed();
    await a.on(fh, write);
    assert.equal(new Set([first.change, second.change, third, await listed()]).size, 4);
  });

  it("comes with the size from an open file as from its name, to every client and after the close", async () => {
    const b = await world.mount("b");
    const file = await a.create("f");
    await a.write(file, 0, "old");
    const other = await TestClient.make(1).open(world.nodeOf("n2"));
    await other.write(await other.openFile("f"), 0, "longer");
    world.pass(SETTLED_MS);
    const expected = { change: await changeOf(file.fh), size: 6 };
    for (const client of [a, b]) assert.deepEqual(await client.on(file.fh, ops.sizeAndTimes), expected);
    await a.close(file);
    assert.deepEqual(await a.on(file.fh, ops.sizeAndTimes), expected);
  });

  it("shows a write within the same second on storage that keeps whole seconds", async () => {
    storage.tickMs = 1000;
    const file = await a.create("f");
    world.pass(SETTLED_MS);
    await assertAltered(file.fh, () => a.write(file, 0, "new"));
  });

  it("shows a write to a file whose ctime is far in the future, which does not wait for that", async () => {
    world.aheadMs.set("n1", DAY_MS);
    const file = await a.create("f");
    await world.failOver();
    await assertAltered(file.fh, () => a.write(file, 0, "new"));
  });

  it("is not that of a settled ctime if the stat was made before it settled", async () => {
    const file = await a.create("f");
    const { storageFaults } = world;
    const other = await TestClient.make(1).open(world.nodeOf("n2"));
    const theirs = await other.openFile("f");
    world.storageFaults = async (operation, path, phase) => {
      if (operation !== "stat" || path !== "f" || phase !== "after") return;
      world.storageFaults = storageFaults;
      await other.write(theirs, 0, "new");
      world.pass(SETTLED_MS);
    };
    const slow = await a.on(file.fh, ops.getattr);
    assert.equal(slow.size, 0);
    assert.notEqual(await changeOf(file.fh), slow.change);
  });

  it("stays as it is once the ctime has settled, through reads and a failover", async () => {
    world.aheadMs.set("n1", OFFSET_MS);
    const fh = await a.put("f", "text");
    world.pass(SETTLED_MS);
    const settled = [await changeOf(fh), await changeOf(a.root)];
    await a.read(await a.open("f"));
    await world.failOver();
    assert.deepEqual([await changeOf(fh), await changeOf(a.root)], settled);
  });
});

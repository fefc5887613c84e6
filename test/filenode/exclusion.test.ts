import assert from "node:assert/strict";
import type { MemoryFaults } from "../../src/testing/memory/memory-vfs.js";
import { Attribute } from "../../src/wire/attributes.js";
import { ErrorCode } from "../../src/wire/errors.js";
import { v1 } from "../../src/wire/index.js";
import { guidOf, quiet, TestClient, type TestNode, World } from "./world.js";

const LEASED = { lease: { key: guidOf("lease"), state: 1, version: 2 } };

describe("exclusion between locks, leases, appends, truncations and writes", () => {
  let world: World;
  let n1: TestNode;
  let n2: TestNode;
  let clients: number;
  const held = new Map<string, Promise<void>>();
  const faults: MemoryFaults = (operation) => {
    const wait = held.get(operation);
    held.delete(operation);
    return wait;
  };

  beforeEach(async () => {
    held.clear();
    clients = 0;
    world = new World();
    world.coordinator.keepsLog = true;
    world.init();
    n1 = await world.start("n1", { faults });
    n2 = await world.start("n2", { faults });
  });

  /** The next such operation stays in the storage until the result is called. */
  function stall(operation: string): () => void {
    let land = () => {};
    held.set(operation, new Promise((resolve) => (land = resolve)));
    return land;
  }

  async function waits(call: Promise<unknown>): Promise<boolean> {
    return Promise.race([call.then(() => false), quiet().then(() => true)]);
  }

  /** A new client with a handle of the one file. */
  async function open(node: TestNode, more: Partial<v1.IOpenRequest> = {}) {
    const client = await TestClient.make(++clients).open(node);
    const file = await client.openFile("f", { createGuid: guidOf(`open ${clients}`), ...more });
    const handle = file.handle ?? null;
    const ask = (body: v1.IFileRequest, request = client.requestId()) => client.ask(body, { request });
    return {
      leaseState: file.lease?.state ?? 0,
      breaks: () => client.notices.filter(({ leaseBreak }) => leaseBreak).length,
      read: () => client.read(file),
      write: (offset: number, text: string) => client.write(file, offset, text),
      append: (text: string, request?: v1.IRequestId) =>
        ask({ write: { handle, append: true, data: Buffer.from(text) } }, request),
      truncate: (endOfFile: number) => ask({ setInfo: { handle, endOfFile } }),
      hide: () => ask({ setInfo: { handle, attributes: Attribute.HIDDEN } }),
      lock: (offset: number, length: number) =>
        ask({ lock: { handle, elements: [{ offset, length, exclusive: true, failImmediately: true }] } }),
      close: () => ask({ close: { handle } }),
    };
  }
  type Opened = Awaited<ReturnType<typeof open>>;

  /** Parks the next effect behind a change of attributes, until the result is called. */
  async function blockEffects(): Promise<() => Promise<unknown>> {
    const other = await open(n2);
    const land = stall("setAttributes");
    const hiding = other.hide();
    assert.ok(await waits(hiding));
    return () => {
      land();
      return hiding;
    };
  }

  async function resolveAbandoned(): Promise<void> {
    await quiet();
    world.time.advance(1000);
    await quiet();
  }

  for (const closes of [false, true])
    it(`an inherited append keeps what ${closes ? "a closed" : "an open"} handle wrote at its new node`, async () => {
      const [appender, writer, reader] = [await open(n1), await open(n2), await open(n2)];
      const unblock = await blockEffects();
      assert.ok(await waits(appender.append("never replayed")));
      world.kill(n1);
      await writer.write(0, "kept");
      if (closes) await writer.close();
      await unblock();
      await resolveAbandoned();
      assert.equal(await reader.read(), "kept");
    });

  const CUTS: Record<string, () => Promise<unknown>> = {
    truncation: async () => (await open(n1)).truncate(0),
    overwrite: () => open(n1, { disposition: v1.Disposition.OVERWRITE }),
  };
  for (const [name, cut] of Object.entries(CUTS))
    it(`an inherited ${name} holds back writes at its new node`, async () => {
      const writer = await open(n2);
      await writer.write(0, "old data");
      const unblock = await blockEffects();
      assert.ok(await waits(cut()));
      world.kill(n1);
      await unblock();
      await quiet();
      const writing = writer.write(0, "new");
      await resolveAbandoned();
      await writing;
      assert.equal(await writer.read(), "new");
    });

  it("a change of attributes does not lift the write barrier of an append", async () => {
    const [appender, writer] = [await open(n1), await open(n2)];
    await open(await world.start("n3", { isLate: true }));
    const appending = appender.append("appended");
    assert.ok(await waits(appending));
    await writer.hide();
    const writing = writer.write(0, "A");
    assert.ok(await waits(writing));
    world.catchUp();
    await Promise.all([appending, writing]);
    assert.equal(await writer.read(), "Appended");
  });

  const CHANGES = [
    { name: "an append", stalled: "write", run: (by: Opened) => by.append("ef"), after: "abcdef" },
    { name: "a truncation", stalled: "truncate", run: (by: Opened) => by.truncate(2), after: "ab" },
  ];
  for (const { name, stalled, run, after } of CHANGES) {
    for (const where of ["the same", "another"])
      it(`a lock waits for ${name} in its range at ${where} node`, async () => {
        const [changer, locker] = [await open(n1), await open(where === "another" ? n2 : n1)];
        await changer.write(0, "abcd");
        const land = stall(stalled);
        assert.ok(await waits(run(changer)));
        assert.ok((await locker.lock(0, 2)).lock);
        const locking = locker.lock(2, 100);
        assert.ok(await waits(locking));
        land();
        assert.ok((await locking).lock);
        assert.equal(await locker.read(), after);
      });

    it(`no lease is granted during ${name}`, async () => {
      const changer = await open(n1);
      const land = stall(stalled);
      const changing = run(changer);
      assert.ok(await waits(changing));
      assert.equal((await open(n2, LEASED)).leaseState, 0);
      land();
      await changing;
      assert.equal((await open(n2, LEASED)).leaseState, 1);
    });
  }

  it("an append is rejected by a lock that was granted while it was parked", async () => {
    const [appender, locker] = [await open(n1), await open(n2)];
    const unblock = await blockEffects();
    const appending = appender.append("late");
    assert.ok(await waits(appending));
    assert.ok((await locker.lock(0, 100)).lock);
    await unblock();
    assert.equal((await appending).error?.code, ErrorCode.FILE_LOCK_CONFLICT);
    assert.ok((await locker.append("own")).write);
    assert.equal(await locker.read(), "own");
  });

  it("the replay of an append gets its response although the file is locked by now", async () => {
    const [appender, locker] = [await open(n1), await open(n2)];
    const request = { slot: 1, sequence: 1 };
    await appender.append("once", request);
    await locker.lock(0, 100);
    assert.equal((await appender.append("once", request)).write?.written, 4);
  });

  describe("while a writer's node lags", () => {
    let late: TestNode;
    let writer: Opened;
    let opening: Promise<Opened>;
    let other: Opened;

    beforeEach(async () => {
      late = await world.start("n3", { isLate: true });
      other = await open(n1);
      writer = await open(late);
      await writer.write(0, "old");
      opening = open(n2, LEASED);
      await quiet();
      await writer.write(0, "new");
      world.time.advance(60_000);
      assert.ok(await waits(opening));
    });

    it("a lease waits until that node has heard of it", async () => {
      world.catchUp();
      const reader = await opening;
      assert.deepEqual([reader.leaseState, await reader.read(), reader.breaks()], [1, "new", 0]);
      await writer.write(0, "newer");
      assert.equal(reader.breaks(), 1);
    });

    it("a write at another node goes on, and the open gets no lease", async () => {
      await other.write(0, "now");
      assert.equal((await opening).leaseState, 0);
    });

    it("an open without a lease does not wait", async () => {
      assert.equal(await (await open(n2)).read(), "new");
    });
  });
});

import assert from "node:assert/strict";
import { type Directory, Listing, Listings } from "../../../src/protocols/nfs/listings.js";
import { ResponseQueue, UnreadResponses } from "../../../src/protocols/nfs/responses.js";
import { Turns } from "../../../src/protocols/nfs/turns.js";
import { ErrorCode, HoldfastError } from "../../../src/wire/errors.js";
import { limits } from "../../../src/wire/limits.js";
import { quiet } from "../../filenode/world.js";
import { recordOf, type Wire } from "./client.js";
import * as ops from "./operations.js";
import { useNfs } from "./world.js";

const MIB = 2 ** 20;
const never = new Promise<void>(() => {});

describe("what an NFS client may cost", () => {
  const at = useNfs();

  it("a turn of the event loop has a limit of steps, and then addresses alternate", async () => {
    const soon: (() => void)[] = [];
    const turns = new Turns({ soon: (run) => void soon.push(run) });
    const ran: string[] = [];
    const step = async (address: string) => {
      await turns.take(address);
      ran.push(address);
    };
    for (let i = 0; i < 10 * limits.nfsStepsPerTurnMax; i++) void step("greedy");
    void step("modest");
    await quiet();
    assert.deepEqual([ran.splice(0).length, soon.length], [limits.nfsStepsPerTurnMax, 1]);
    soon.shift()?.();
    await quiet();
    assert.deepEqual([ran.length, ran.indexOf("modest")], [limits.nfsStepsPerTurnMax, 1]);
  });

  it("a compound whose operations need no I/O lets the event loop turn", async () => {
    const unknown = Array.from({ length: 256 }, (_, i) => Buffer.alloc(16, 1 + (i % 200)));
    let turns = 0;
    let timer = setImmediate(function count() {
      turns += 1;
      timer = setImmediate(count);
    });
    const wire = at.world.connect();
    await wire.call(recordOf([at.a.nextSequence()]));
    turns = 0;
    await wire.send(recordOf([at.a.nextSequence(), ...[1, 2, 3, 4].map(() => ops.testStateid(...unknown))]));
    clearImmediate(timer);
    assert.ok(turns >= (4 * 256) / limits.nfsStepsPerTurnMax, `${turns} turns`);
  });

  it("a READ inside a file takes no stat, unless the file was changed", async () => {
    const { a, world } = at;
    await a.put("f", "12345678");
    const { fh, stateid } = await a.open("f", { access: ops.READ });
    let stats = 0;
    world.storageFaults = (operation) => void (stats += Number(operation === "stat"));
    const endsAfter = async (offset: number) => (await a.on(fh, ops.read(stateid, offset, 4))).isEnd;
    assert.deepEqual([await endsAfter(0), stats, await endsAfter(4)], [false, 0, true]);
    await (await world.mount("b")).on(fh, ops.setattr({ size: 4 }));
    assert.equal(await endsAfter(0), true);
  });

  describe("in unread responses", () => {
    let all: UnreadResponses;
    beforeEach(() => (all = new UnreadResponses()));

    /** A client that asks for 64 MiB and reads nothing. */
    async function reader() {
      const seen = { responses: 0, isReset: false };
      const queue: ResponseQueue = new ResponseQueue(at.world.time.runtime(1), all, () => {
        seen.isReset = true;
        queue.end();
      });
      for (let i = 0; i < 64; i++)
        void Promise.resolve(queue.reserve(MIB)).then(() => {
          seen.responses += 1;
          queue.sending(MIB);
        });
      await Promise.resolve();
      return seen;
    }

    it("a connection has 16 MiB, then one response once the node has half its limit, and beyond that the stalest is reset", async () => {
      const readers = [];
      while (all.bytes < limits.nfsNodeUnreadBytesMax) readers.push(await reader());
      const full = limits.nfsNodeUnreadBytesMax / 2 / limits.nfsResponseBytesMax;
      assert.deepEqual(
        readers.map(({ responses }) => responses),
        readers.map((_, i) => (i < full ? limits.nfsResponseBytesMax / MIB : 1)),
      );
      assert.ok(!readers.some(({ isReset }) => isReset));
      await reader();
      assert.deepEqual(
        readers.filter(({ isReset }) => isReset),
        [readers[0]],
      );
      assert.equal(readers[0]?.isReset, true);
    });
  });

  describe("in listings", () => {
    let listings: Listings;
    let reads: number;
    beforeEach(() => {
      listings = new Listings(at.world.time.runtime(1));
      reads = 0;
    });
    const directory = (more: Partial<Directory> = {}, size = 1, takes = async () => {}): Directory => ({
      account: "anna/demo",
      fileId: "1",
      change: 1n,
      async read() {
        reads += 1;
        await takes();
        return Object.assign(new Listing(), { size });
      },
      ...more,
    });

    it("the clients of an account share one, and first pages share the read that begins after them", async () => {
      const slow = directory({}, 1, quiet);
      const first = listings.of(slow, true);
      while (reads === 0) await Promise.resolve();
      const later = await Promise.all(Array.from({ length: 64 }, () => listings.of(slow, true)));
      assert.notEqual(later[0], await first);
      for (let page = 0; page < 100; page++) assert.equal(await listings.of(slow, false), later[0]);
      assert.equal(reads, 2);
    });

    it("a shared read that its user is denied fails no other user", async () => {
      const denied = directory({}, 1, () => Promise.reject(new HoldfastError(ErrorCode.ACCESS_DENIED, "d")));
      await Promise.all([assert.rejects(listings.of(denied, true)), listings.of(directory(), true)]);
    });

    it("a node reads few directories at a time for an account, and another account does not wait", async () => {
      for (let i = 0; i <= limits.nfsListingsReadMax; i++)
        void listings.of(
          directory({ fileId: `${i}` }, 1, () => never),
          true,
        );
      await quiet();
      assert.equal(reads, limits.nfsListingsReadMax);
      await listings.of(directory({ account: "ben/demo" }), true);
    });

    it("a listing goes when it is idle, or when the node has too many names", async () => {
      const [large, small] = [directory({}, limits.nfsKeptNamesMax - 1), directory({ fileId: "2" })];
      for (const each of [large, small, large, small]) await listings.of(each, false);
      assert.equal(reads, 2);
      for (const each of [directory({ fileId: "3" }), small]) await listings.of(each, false);
      assert.equal(reads, 3);
      at.world.pass(limits.nfsListingIdleMs - 1);
      await listings.of(small, false);
      assert.equal(reads, 3);
      at.world.pass(limits.nfsListingIdleMs);
      for (const each of [small, large]) await listings.of(each, false);
      assert.equal(reads, 5);
    });

    it("a directory that changes between all pages is read for a tenth of the time", async () => {
      for (let page = 0; page < 200; page++) {
        await listings.of(
          directory({ change: BigInt(page) }, 1, async () => at.world.pass(1000)),
          page === 0,
        );
        at.world.pass(100);
      }
      assert.equal(reads, 3);
    });

    it("a listing that a client resumes has the names that were made since", async () => {
      const { a, world } = at;
      const listed = await a.mkdir("d");
      for (let i = 0; i < 8; i++) await a.mkdir(`old-${i}`, listed);
      const { entries } = await a.on(listed, ops.readdir(0n, 400));
      const cookie = entries.at(-1)?.cookie ?? 0n;
      for (let i = 0; i < 8; i++) await a.must(...a.renaming(listed, `old-${i}`, listed, `new-${i}`));
      world.pass(1_000);
      const resumed = (await a.on(listed, ops.readdir(cookie))).entries.map(({ name }) => name);
      const fresh = (await a.on(listed, ops.readdir(0n))).entries.filter((entry) => entry.cookie > cookie);
      assert.deepEqual(
        resumed,
        fresh.map(({ name }) => name),
      );
      assert.ok(resumed.length > 0);
    });
  });

  it("a connection from an address without an export makes one audit line", async () => {
    const stranger = at.world.talker("stranger", "198.51.100.1");
    for (let i = 0; i < 20; i++) assert.equal((await stranger.send([])).status, "denied");
    assert.equal(at.world.audited.length, 1);
  });
});

describe("a mount that cannot work", () => {
  const at = useNfs();
  const lines = () => at.world.log.lines.filter(({ message }) => message.includes("cannot mount"));
  const attempts: Record<string, (wire: Wire) => Promise<unknown>> = {
    "NFS 4.0": (wire) => wire.call(recordOf([ops.putrootfh], { minorVersion: 0 })),
    "NFS 3": (wire) => wire.call(recordOf([], { version: 3, procedure: 0 })),
    "the MOUNT protocol": (wire) => wire.call(recordOf([], { program: 100005, procedure: 0 })),
    "a security flavor": (wire) => wire.call(recordOf([], { flavor: 6, procedure: 0 })),
    "/srv": (wire) => wire.call(recordOf([at.a.nextSequence(), ops.putrootfh, ops.lookup("srv")])),
  };

  for (const [asked, attempt] of Object.entries(attempts))
    it(`leaves one line with the address and what works, if it asks for ${asked}`, async () => {
      const wire = at.world.connect();
      for (let i = 0; i < 3; i++) await attempt(wire);
      const [line, ...more] = lines();
      assert.deepEqual(more, []);
      assert.equal(
        line?.message,
        "an NFS client cannot mount: mount /demo with -o vers=4.1,sec=sys,nosuid,nodev",
      );
      assert.match(JSON.stringify(line), new RegExp(`"192.0.2.1".*it asks for ${asked}`));
    });

  it("leaves few lines, however often it connects", async () => {
    for (let i = 0; i < 50; i++) await attempts["NFS 3"]?.(at.world.connect());
    assert.equal(lines().length, 10);
  });
});

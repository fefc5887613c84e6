import assert from "node:assert/strict";
import { MemoryVfs } from "../../src/testing/memory/memory-vfs.js";
import type { Vfs } from "../../src/vfs/api.js";
import { access } from "../../src/wire/access.js";
import { decodeCommand } from "../../src/wire/decoded.js";
import { ErrorCode } from "../../src/wire/errors.js";
import { U64_MAX, v1 } from "../../src/wire/index.js";
import { limits } from "../../src/wire/limits.js";
import { lockOf, PosixClient, READ_WRITE, testOf } from "./posix-client.js";
import { guidOf, quiet, TestClient, type TestNode, World } from "./world.js";

const SHARES_ALL = { read: true, write: true, delete: true };
const data = Buffer.from("x");

describe("POSIX sessions (semantics.md P1 to P3)", () => {
  let world: World;
  let n1: TestNode;
  let n2: TestNode;
  let n3: TestNode;
  let a: PosixClient;
  let b: PosixClient;
  let smb: TestClient;
  /** While set, writes at n1 wait for it. */
  let held: Promise<void> | null;

  /** As the kernel: a descriptor that is not for writing does not write. */
  function strictVfs(): Vfs {
    const vfs = new MemoryVfs(world.share, "n1");
    const open = vfs.open.bind(vfs);
    vfs.open = async (path, options) => {
      const file = await open(path, options);
      const write = file.write.bind(file);
      file.write = async (offset, bytes) => {
        assert.ok(options.write, "the descriptor is not for writing");
        await held;
        return write(offset, bytes);
      };
      return file;
    };
    return vfs;
  }

  beforeEach(async () => {
    held = null;
    world = new World();
    world.coordinator.keepsLog = true;
    world.init();
    n1 = await world.start("n1", { vfs: strictVfs(), deferMs: 1_000 });
    [n2, n3] = [await world.start("n2"), await world.start("n3")];
    a = await new PosixClient(1).open(n1);
    b = await new PosixClient(2).open(n2);
    smb = await TestClient.make(3).open(n3);
  });

  const sessionOf = ({ info }: TestClient) => world.coordinator.state.session(info.sessionId ?? 0);
  const handleOf = ({ handle }: v1.IOpenReply) => handle ?? null;

  async function entriesOf(work: () => Promise<unknown>): Promise<number> {
    const before = world.coordinator.revision;
    await work();
    return world.coordinator.revision - before;
  }

  /** A write of `a` that stays in the kernel until the returned function is called. */
  async function slowWrite(open: v1.IOpenReply): Promise<() => void> {
    let release = (): void => {};
    held = new Promise((resolve) => (release = resolve));
    void a.ask({ write: { handle: handleOf(open), data } });
    await quiet();
    return release;
  }

  describe("sessions", () => {
    it("follows its client from a living owner to a cordoned node, once the owner's writes have ended", async () => {
      await b.openFile("f");
      const open = await a.openFile("f");
      const release = await slowWrite(open);
      const former = a.channel;
      world.coordinator.apply({ scheduleNode: { node: "n2", cordoned: true, draining: true } });
      const moving = a.moveTo(n2);
      await quiet();
      assert.equal(sessionOf(a)?.owner, "n1");
      release();
      await moving;
      assert.equal(sessionOf(a)?.owner, "n2");
      assert.equal(await a.read(open), "x");
      assert.ok(a.notices.some(({ closing }) => closing));
      const late = await former?.call({ write: { handle: handleOf(open), data } });
      assert.equal(late?.error?.code, ErrorCode.NOT_OWNER);
    });

    it("comes back at another node than its takeover chose, with all handles in one entry", async () => {
      const opens = [await a.openFile("f"), await a.openFile("g"), await a.openFile("h")];
      world.kill(n1);
      await quiet();
      const other = sessionOf(a)?.owner === "n2" ? n3 : n2;
      const entries = await entriesOf(async () => {
        await a.moveTo(other);
        for (const open of opens) assert.equal(await a.read(open), "");
      });
      assert.equal(entries, 1);
      const [failover] = world.coordinator.state.failovers();
      assert.deepEqual([failover?.sessions, failover?.sessionsBack], [1, 1]);
    });

    it("is resumed by its id only by its principal, and gives no other session its handles", async () => {
      const open = await a.openFile("f");
      const resumed = async (principal: string, sessionId: number) => {
        const client = new PosixClient(9, principal);
        client.info = { sessionId };
        return ErrorCode[(await client.resume(n1)).error?.code ?? 0];
      };
      assert.equal(await resumed("bob", a.info.sessionId ?? 0), "ACCESS_DENIED");
      assert.equal(await resumed("alice", smb.info.sessionId ?? 0), "ACCESS_DENIED");
      assert.equal(await resumed("alice", 777), "UNKNOWN_SESSION");
      const tokenless = TestClient.make(1);
      tokenless.info = { sessionId: a.info.sessionId ?? 0 };
      assert.equal((await tokenless.resume(n1)).error?.code, ErrorCode.ACCESS_DENIED);
      await b.refused(ErrorCode.FILE_CLOSED, { read: { handle: handleOf(open), length: 1 } });
      await a.write(open, 0, "still mine");
      a.hangUp();
      await quiet();
      const reconnect = { handleId: open.handle?.persistent ?? null, persistent: true };
      await smb.refused(ErrorCode.OBJECT_NAME_NOT_FOUND, { reconnect });
    });

    it("ends the session of before a reboot, with its locks, once its writes have ended", async () => {
      const theirs = await b.openFile("f");
      const open = await a.openFile("f");
      await a.must(lockOf(open, "p", 0, 0));
      const release = await slowWrite(open);
      await new PosixClient(1, "bob").open(n2);
      const rebooting = new PosixClient(1).open(n2);
      await quiet();
      await b.refused(ErrorCode.LOCK_NOT_GRANTED, lockOf(theirs, "p", 0, 1));
      release();
      await rebooting;
      assert.equal(sessionOf(a), undefined);
      await b.must(lockOf(theirs, "p", 0, 1));
    });

    it("outlives an open that its client has given up, and that is committed late", async () => {
      const inner = world.coordinator.client();
      let commit = () => {};
      const delayed = new Promise<void>((resolve) => (commit = resolve));
      const execute: typeof inner.execute = async (command, ...more) => {
        if (command.openSession) await delayed;
        return inner.execute(command, ...more);
      };
      const slow = await world.start("n4", { coordinator: { ...inner, execute } });
      const givenUp = new PosixClient(7).askForSession(slow);
      await quiet();
      const client = await new PosixClient(7).open(n2);
      await client.must(lockOf(await client.openFile("f"), "p", 0, 0));
      commit();
      assert.equal((await givenUp).error?.code, ErrorCode.NOT_READY);
      await b.refused(ErrorCode.LOCK_NOT_GRANTED, lockOf(await b.openFile("f"), "p", 0, 1));
      await new PosixClient(7).open(slow);
      assert.equal(sessionOf(client), undefined, "a reboot still ends it");
    });

    it("outlives an open that its client has given up, and that arrives late", async () => {
      const givenUp = new PosixClient(7);
      givenUp.dial(n2);
      const client = await new PosixClient(7).open(n2);
      const open = { clientGuid: givenUp.guid, protocolVersion: 1, posix: true };
      await givenUp.refused(ErrorCode.NOT_READY, { attach: { open } });
      assert.equal(sessionOf(client)?.connected, true);
      await givenUp.must({ attach: { open } });
      assert.equal(sessionOf(client), undefined, "a client that asks again has rebooted");
    });

    for (const [late, at] of [
      [1, "n2"],
      [1, "n3"],
      [2, "n3"],
    ] as const)
      it(`stays on the connection of round 2 at n2 when a resume of round ${late} arrives at ${at}`, async () => {
        const context = { sessionId: a.info.sessionId ?? 0, protocolVersion: 1 };
        a.dial(n2);
        await a.must({ attach: { resume: { context, round: 2 } } });
        const open = await a.openFile("f");
        const givenUp = new PosixClient(1);
        givenUp.dial(at === "n2" ? n2 : n3);
        await givenUp.refused(ErrorCode.NOT_READY, { attach: { resume: { context, round: late } } });
        assert.equal(await a.read(open), "");
      });

    it("while absent holds nobody off, and keeps locks and share mode as long as the session lives", async () => {
      const open = await a.openFile("f", { timeoutMs: 1_000, shareMode: { read: true, write: true } });
      await a.must(lockOf(open, "p", 0, 1));
      world.kill(n1);
      await quiet();
      world.coordinator.advance(89_000);
      const theirs = await smb.openFile("f", { desiredAccess: READ_WRITE });
      await smb.refused(ErrorCode.FILE_LOCK_CONFLICT, { read: { handle: handleOf(theirs), length: 1 } });
      await smb.refused(ErrorCode.SHARING_VIOLATION, smb.openRequest("f", { createGuid: guidOf("2") }));
      world.coordinator.advance(2_000);
      await smb.read(theirs);
      assert.equal((await a.resume(n2)).error?.code, ErrorCode.UNKNOWN_SESSION);
    });

    it("lets an operator close a handle that was not used since the move, but not move one alone", async () => {
      const open = await a.openFile("f");
      await a.moveTo(n2);
      const handleId = open.handle?.persistent ?? null;
      const fence = { sessionId: a.info.sessionId ?? 0, epoch: sessionOf(a)?.epoch ?? 0 };
      const moved = world.coordinator.apply({ moveSession: { fence, handleId, to: "n3", forced: true } });
      assert.match(moved.error?.message ?? "", /does not move alone/);
      world.coordinator.apply({ forceClose: { handleId, whenIdle: true } });
      await quiet();
      await a.refused(ErrorCode.FILE_CLOSED, { read: { handle: handleOf(open), length: 1 } });
    });
  });

  describe("opens", () => {
    it("gives an owner one handle of a file, under any name, and upgrades its descriptor", async () => {
      const link = { handle: handleOf(await smb.openFile("f")), targetPath: "g" };
      await smb.must({ link }, { request: smb.requestId() });
      const first = await a.openFile("f", { desiredAccess: access.readData });
      await a.read(first);
      const again = await a.openFile("g", { desiredAccess: access.writeData });
      assert.deepEqual(again.handle, first.handle);
      assert.deepEqual([first.openSequence, again.openSequence, again.grantedAccess], [1, 2, READ_WRITE]);
      await a.write(first, 0, "text");
      const other = await a.openFile("f", { openOwner: Buffer.from("another") });
      assert.notDeepEqual(other.handle, first.handle);
    });

    it("gives two concurrent creates of one owner one handle", async () => {
      await a.moveTo(n2);
      const both = await Promise.all(
        [0, 1].map((slot) => a.must(a.openRequest("f"), { request: a.requestId(slot) })),
      );
      assert.deepEqual(
        new Set(both.map(({ open }) => `${open?.openSequence} ${open?.createAction}`)),
        new Set(["1 2", "2 1"]),
      );
      assert.equal(world.coordinator.state.counts().handles, 1);
    });

    it("waits for a lease break when it widens a handle, and leaves no second one", async () => {
      const key = guidOf("lease");
      const lease = { key, state: 3, version: 2 };
      const theirs = await smb.openFile("f", {
        lease,
        desiredAccess: access.readData,
        shareMode: { read: true },
      });
      const first = await a.openFile("f", { desiredAccess: access.readData });
      const widening = a.openFile("f");
      await quiet();
      assert.ok(smb.notices.some(({ leaseBreak }) => leaseBreak));
      await smb.must({ close: { handle: handleOf(theirs) } });
      assert.deepEqual((await widening).handle, first.handle);
      assert.equal(world.coordinator.state.counts().handles, 1);
    });

    it("downgrades and closes only under the present open sequence", async () => {
      const open = await a.openFile("f", { shareMode: { read: true } });
      await a.openFile("f");
      const handle = handleOf(open);
      const downgrade = { handle, desiredAccess: access.readData, shareMode: SHARES_ALL };
      await a.refused(ErrorCode.PRECONDITION_FAILED, { downgrade: { ...downgrade, ifOpenSequence: 1 } });
      await b.refused(ErrorCode.SHARING_VIOLATION, b.openRequest("f"));
      assert.equal((await a.must({ downgrade: { ...downgrade, ifOpenSequence: 2 } })).open?.openSequence, 3);
      await b.openFile("f");
      await a.refused(ErrorCode.ACCESS_DENIED, { write: { handle, data } });
      await a.refused(ErrorCode.INVALID_PARAMETER, {
        downgrade: { ...downgrade, desiredAccess: READ_WRITE },
      });
      await a.refused(ErrorCode.PRECONDITION_FAILED, { close: { handle, ifOpenSequence: 2 } });
      await a.read(open);
      await a.must({ close: { handle, ifOpenSequence: 3 } });
    });

    it("awaits two commits for create, write and close, and for open, read and close", async () => {
      const use = (io: (open: v1.IOpenReply) => Promise<unknown>) => async () => {
        const open = await a.openFile("f");
        await io(open);
        await a.must({ close: { handle: handleOf(open), briefly: true } }, { request: a.requestId() });
      };
      assert.equal(await entriesOf(use((open) => a.write(open, 0, "text"))), 2);
      assert.equal(await entriesOf(use((open) => a.read(open))), 2);
    });

    it("tells each lost response at another node, and repeats nothing", async () => {
      const lost = async (body: v1.IFileRequest) => {
        const request = a.requestId();
        const first = await a.must(body, { request });
        await a.moveTo(a.servedBy === "n2" ? n3 : n2);
        const { response } = (await a.must({ resolve: { request } })).resolve ?? {};
        const digest = world.coordinator.state.digest();
        const replayed = await a.must(body, { request, replay: true });
        assert.equal(world.coordinator.state.digest(), digest);
        const told = ({ open, lock, close }: v1.IFileResponse) => [
          Buffer.from(open?.handle?.persistent ?? []),
          open?.openSequence,
          open?.createAction,
          lock?.revision,
          !!close,
        ];
        assert.deepEqual(told(response ?? {}), told(first));
        assert.deepEqual(told(replayed), told(first));
        if (body.open) assert.equal(response?.open?.info?.fileId, first.open?.info?.fileId);
        return first.open ?? {};
      };
      const open = await lost(a.openRequest("f", { disposition: v1.Disposition.CREATE }));
      await lost(a.openRequest("f"));
      await lost(lockOf(open, "p", 0, 10));
      await lost(lockOf(open, "p", 2, 2, { unlock: true }));
      await lost({
        downgrade: { handle: handleOf(open), desiredAccess: access.readData, shareMode: SHARES_ALL },
      });
      await lost({ close: { handle: handleOf(open), ifOpenSequence: 3 } });
    });
  });

  describe("locks", () => {
    let mine: v1.IOpenReply;
    let theirs: v1.IOpenReply;

    beforeEach(async () => {
      theirs = await b.openFile("f");
      mine = await a.openFile("f");
    });

    it("are advisory between POSIX handles, and take one entry each", async () => {
      assert.equal(await entriesOf(() => a.must(lockOf(mine, "p", 0, 0))), 1);
      await b.refused(ErrorCode.LOCK_NOT_GRANTED, lockOf(theirs, "p", 5, 1, { exclusive: false }));
      await b.write(theirs, 0, "text");
      const reader = {
        desiredAccess: access.readData,
        inPassing: true,
        openOwner: null,
        kind: v1.HandleKind.PLAIN,
      };
      assert.equal(await b.read(await b.openFile("f", reader)), "text");
      assert.equal(await entriesOf(() => a.must(lockOf(mine, "p", 0, 0, { unlock: true }))), 1);
    });

    it("are mandatory against other protocols, both ways, once their nodes enforce them", async () => {
      const handle = handleOf(await smb.openFile("f"));
      const smbLock = (offset: number) => ({
        lock: { handle, elements: [{ offset, length: 1, exclusive: true, failImmediately: true }] },
      });
      const from = world.coordinator.log.length;
      await a.must(lockOf(mine, "p", 10, 0));
      const prepared = world.coordinator.log
        .slice(from)
        .flatMap((record) => decodeCommand(v1.LogRecord.decode(record).command).lockPrepared?.node ?? []);
      assert.deepEqual(prepared, ["n3"]);
      await smb.refused(ErrorCode.LOCK_NOT_GRANTED, smbLock(2 ** 40));
      await smb.refused(ErrorCode.FILE_LOCK_CONFLICT, { write: { handle, offset: 10, data } });
      await smb.must(smbLock(0));
      await b.refused(ErrorCode.LOCK_NOT_GRANTED, lockOf(theirs, "p", 0, 1));
      await b.refused(ErrorCode.FILE_LOCK_CONFLICT, { read: { handle: handleOf(theirs), length: 1 } });
      assert.equal((await b.must(testOf(theirs, "p", 0, 5))).testLock?.conflict?.length, 1);
    });

    it("wait until they are granted, also at another node, or cancelled", async () => {
      await a.must(lockOf(mine, "p", 0, 10));
      const cancelled = b.ask(lockOf(theirs, "q", 0, 1, { wait: true }), {
        id: 900,
        request: b.requestId(1),
      });
      const [shared, request] = [lockOf(theirs, "p", 0, 0, { exclusive: false, wait: true }), b.requestId()];
      void b.ask(shared, { request });
      await quiet();
      await b.must({ cancel: { callId: 900 } });
      assert.equal((await cancelled).error?.code, ErrorCode.CANCELLED);
      await b.moveTo(n3);
      assert.equal((await b.must({ resolve: { request } })).resolve?.underWay, true);
      const waiting = b.must(shared, { request, replay: true });
      await a.must(lockOf(mine, "p", 0, 10, { exclusive: false }));
      await waiting;
    });

    it("reach the highest offset, and name their owner only to their own session", async () => {
      await a.must(lockOf(mine, "p", 0, 0));
      await a.must(lockOf(mine, "p", 0, U64_MAX, { unlock: true }));
      const conflictOf = async (client: PosixClient) => {
        const { offset, length, owner } =
          (await client.must(testOf(mine, "q", 0, 0))).testLock?.conflict ?? {};
        return [offset, length, Buffer.from(owner ?? []).toString()];
      };
      assert.deepEqual(await conflictOf(a), [U64_MAX, 0, "p"]);
      assert.deepEqual(await conflictOf(b), [U64_MAX, 0, ""]);
      await a.refused(ErrorCode.INVALID_LOCK_RANGE, lockOf(mine, "p", U64_MAX, 2));
    });

    it("refuse what is not for the handle or its kind of session", async () => {
      const reader = await a.openFile("f", { openOwner: Buffer.from("r"), desiredAccess: access.readData });
      await a.refused(ErrorCode.ACCESS_DENIED, lockOf(reader, "p", 0, 1));
      await a.must(lockOf(reader, "p".repeat(limits.ownerBytesMax), 0, 1, { exclusive: false }));
      for (const owner of ["", "p".repeat(limits.ownerBytesMax + 1)])
        await a.refused(ErrorCode.INVALID_PARAMETER, lockOf(mine, owner, 0, 1));
      await a.refused(ErrorCode.NOT_SUPPORTED, {
        lock: { handle: handleOf(mine), elements: [{ length: 1 }] },
      });
      const open = await smb.openFile("f");
      for (const request of [
        lockOf(open, "p", 0, 1),
        testOf(open, "p", 0, 1),
        { downgrade: { handle: handleOf(open) } },
        a.openRequest("f"),
      ])
        await smb.refused(ErrorCode.NOT_SUPPORTED, request);
    });
  });
});

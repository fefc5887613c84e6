import assert from "node:assert/strict";
import { UnaryCalls } from "../../src/protocols/stateless-sessions.js";
import { v1 } from "../../src/wire/index.js";
import { limits } from "../../src/wire/limits.js";
import { runLean } from "./lean/run.js";
import { codeOf, PEER, type Program, Stage } from "./named-lock-stage.js";

const BYTE = { offset: 0, length: 1 };

describe("a named lock", () => {
  it(
    "has one holder or shared ones, also within a session, under any name",
    Stage.play(async (stage) => {
      const [a, b] = [await stage.program(0), await stage.program(1)];
      const first = await a.session.lock("nightly");
      assert.deepEqual(
        [await a.session.tryLock("nightly"), await b.session.tryLock("nightly")],
        [null, null],
      );
      await first[Symbol.asyncDispose]();
      await first.release();
      assert.deepEqual([first.lost.aborted, first.leftMs()], [false, 0]);
      const shared = [
        await a.session.lock("nightly", { shared: true }),
        await b.session.tryLock("nightly", { shared: true }),
      ];
      assert.ok(shared.every((lock) => lock !== null && lock.token > first.token));
      assert.equal(await a.session.tryLock("nightly"), null);
      await a.session.close();
      assert.deepEqual([shared[0]?.lost.aborted, first.lost.aborted], [true, false]);
      for (const name of ["", "a\0b", "x".repeat(256)])
        assert.equal(await codeOf(b.session.lock(name)), "OBJECT_NAME_INVALID", name);
      for (const name of ["orders/17", "db:migrate", "sync-OFFICE\\anna", ":first", "..", "a\nb", "größe"]) {
        await b.session.lock(name);
        assert.equal(await b.session.tryLock(name), null, name);
      }
      assert.equal(await b.session.tryLock(".cluster:/.locks/orders/17"), null, "as holdfast locks shows it");
      assert.equal(await codeOf(b.session.stat("demo:/.locks")), "OBJECT_NAME_NOT_FOUND");
      assert.equal(await codeOf(b.session.lock("x".repeat(255), { timeoutMs: 1_000 })), "success");
      assert.equal(await codeOf(b.session.lock("a", { timeoutMs: 999 })), "INVALID_ARGUMENT");
    }),
  );

  it(
    "costs one log entry to take, one to release and none to renew, and leaves nothing behind",
    Stage.play(async (stage) => {
      const programs = [await stage.program(0), await stage.program(1), await stage.program(2)];
      const tokens: number[] = [];
      for (const { session } of [...programs, ...programs]) {
        const lock = await session.lock(`new name ${tokens.length}`);
        tokens.push(lock.token);
        await lock.release();
      }
      // A token is the grant's place in the log.
      assert.deepEqual(
        tokens.slice(1).map((token, i) => token - (tokens[i] ?? 0)),
        [2, 2, 2, 2, 2],
      );
      const held = await programs[0]?.session.lock("busy");
      const next = programs[1]?.session.lock("busy");
      await stage.waiters(1);
      await held?.release();
      assert.equal((await next)?.token, (held?.token ?? 0) + 2, "the release's own commit passes it on");
      await (await next)?.release();
      const renewed = await programs[2]?.session.lock("renewed", { timeoutMs: 1_000 });
      const { revision } = stage;
      await stage.pass(10_000);
      assert.deepEqual([renewed?.lost.aborted, stage.revision], [false, revision]);
      await renewed?.release();
      assert.deepEqual([[...stage.state.lockClaims()], stage.state.firstHolderForgottenMs()], [[], Infinity]);
    }),
  );

  for (const fault of ["cut off", "blocked"])
    it(
      `tells a holder that is ${fault} first, and passes on at its timeout`,
      Stage.play(async (stage) => {
        const [a, b] = [await stage.program(0), await stage.program(1)];
        const { lost } = await a.session.lock("leader", { timeoutMs: 3_000 });
        let hasHeard = false;
        lost.addEventListener("abort", () => (hasHeard = true));
        await stage.pass(10_000);
        assert.equal(lost.aborted, false);
        if (fault === "blocked") a.process.pause(true);
        else a.cutOff();
        const sinceMs = stage.nowMs;
        await b.session.lock("leader");
        const tookMs = stage.nowMs - sinceMs;
        assert.ok(tookMs > 2_500 && tookMs < 3_300, `${tookMs} ms`);
        assert.equal(hasHeard, fault === "cut off");
        assert.throws(() => lost.throwIfAborted(), /no node has confirmed the lock/);
        a.process.pause(false);
        a.cutOff(false);
        assert.equal(await a.session.tryLock("leader"), null);
      }),
    );

  it(
    "tells the holder of a range too, whose handle goes on if the cluster has kept it",
    Stage.play(async (stage) => {
      const a = await stage.program(0);
      const handle = await a.session.open("demo:/ranges", { disposition: "open-if", timeoutMs: 3_000 });
      await handle.lock(BYTE);
      const { lost } = handle;
      for (const node of stage.world.nodes) node.crash(false);
      await stage.pass(3_000);
      assert.equal(lost.aborted, true);
      for (const node of stage.world.nodes) node.start();
      await handle.write(0, Uint8Array.of(1));
      await handle.unlock(BYTE);
      await handle.lock(BYTE);
      assert.equal(handle.lost.aborted, false);
    }),
  );

  it(
    "outlasts failovers with its waiters' order, and passes by a waiter that has died",
    Stage.play(async (stage) => {
      const a = await stage.program(0);
      const held = await a.session.lock("queue");
      const order: number[] = [];
      const waiters: Program[] = [];
      for (const i of [0, 1, 2, 3]) {
        const waiter = await stage.program(i % 2);
        waiters.push(waiter);
        waiter.session.lock("queue").then(
          (lock) => (order.push(i), lock.release()),
          () => undefined,
        );
        await stage.waiters(i + 1);
      }
      waiters[1]?.session.abandon();
      await stage.waiters(3);
      stage.ownerOf(a).crash(true);
      await stage.pass(70_000);
      assert.equal(held.lost.aborted, false);
      await held.release();
      await stage.pass(1_000);
      assert.deepEqual(order, [0, 2, 3]);
    }),
  );

  it(
    "is waited for, or tried, while its crashed holder times out",
    Stage.play(async (stage) => {
      const [a, b] = [await stage.program(0), await stage.program(1, { deadlineMs: 2_000 })];
      await (await a.session.lock("idle")).release();
      await a.session.lock("held", { timeoutMs: 20_000 });
      a.session.abandon();
      await stage.pass(500);
      assert.notEqual(await b.session.tryLock("idle"), null);
      assert.equal(await b.session.tryLock("held"), null);
      assert.equal(await codeOf(b.session.lock("held", { deadlineMs: 5_000 })), "DEADLINE_EXCEEDED");
      await b.session.lock("held", { deadlineMs: 20_000 });
    }),
  );

  it(
    "is not granted after a wait has timed out at a node that is cut off",
    Stage.play(async (stage) => {
      const [a, b] = [await stage.program(0), await stage.program(1)];
      const open = ({ session }: Program) => session.open("demo:/late", { disposition: "open-if" });
      const [held, wanted] = [await open(a), await open(b)];
      await held.lock(BYTE);
      const waited = codeOf(wanted.lock(BYTE, { deadlineMs: 1_000 }));
      await stage.pass(900);
      stage.isolate(stage.ownerOf(b));
      assert.equal(await waited, "OUTCOME_UNKNOWN");
      await stage.pass(6_000);
      await held.unlock(BYTE);
      assert.equal(await held.tryLock(BYTE), true);
    }),
  );

  it(
    "holds up no other lock of a session that waits for many",
    Stage.play(async (stage) => {
      const [a, b] = [await stage.program(0), await stage.program(1)];
      const names = Array.from({ length: limits.renewalsPerCallMax + 1 }, (_, i) => `many ${i}`);
      const held = await Promise.all(names.map((name) => a.session.lock(name, { timeoutMs: 3_000 })));
      const waits = names.map((name) => b.session.lock(name));
      await stage.waiters(names.length);
      await b.session.lock("free", { deadlineMs: 1_000 });
      await stage.pass(4_000);
      assert.ok(held.every(({ lost }) => !lost.aborted));
      await a.session.close();
      await Promise.all(waits);
    }),
  );

  it(
    "is not granted after its wait was given up, and an outage is not reported as another holder",
    Stage.play(async (stage) => {
      const [a, b] = [await stage.program(0), await stage.program(1)];
      const held = await a.session.lock("job");
      const giveUp = new AbortController();
      const aborted = codeOf(b.session.lock("job", { signal: giveUp.signal }));
      await assert.rejects(b.session.lock("job", { deadlineMs: 1_000 }), /while waiting for lock job/);
      giveUp.abort();
      assert.equal(await aborted, "CANCELLED");
      await stage.waiters(0);
      assert.equal(stage.state.firstHolderForgottenMs(), Infinity, "each request has had its response");
      assert.equal(await codeOf(b.session.lock("job", { deadlineMs: 1 })), "DEADLINE_EXCEEDED");
      await stage.until(
        "a holder with a request in flight is remembered",
        () => stage.state.firstHolderForgottenMs() < Infinity,
      );
      await held.release();
      assert.notEqual(await a.session.tryLock("job"), null);
      for (const node of stage.world.nodes) node.crash(false);
      await assert.rejects(b.session.lock("job", { deadlineMs: 5_000 }), /before the cluster responded/);
    }),
  );

  it(
    "is asked for again by a waiter that was blocked for longer than its timeout",
    Stage.play(async (stage) => {
      const [a, b] = [await stage.program(0), await stage.program(1)];
      const held = await a.session.lock("job");
      const next = b.session.lock("job", { timeoutMs: 1_000 });
      await stage.waiters(1);
      b.process.pause(true);
      await stage.waiters(0);
      await held.release();
      b.process.pause(false);
      assert.ok((await next).leftMs() > 500);
    }),
  );

  it(
    "of a share is a lock of its own, and a file's lock waits for a reader",
    Stage.play(async (stage) => {
      const [a, b] = [await stage.program(0), await stage.program(1)];
      await a.session.lock("nightly");
      await a.session.lock("demo:/.locks/nightly");
      assert.equal(await b.session.tryLock("DEMO:/.locks/nightly"), null);
      assert.equal(await codeOf(b.session.lock("dmeo:/.locks/nightly")), "UNKNOWN_SHARE");
      await a.session.writeFile("demo:/job.lock", "");
      const reader = await a.session.open("demo:/job.lock", { access: "read", shareMode: { read: true } });
      assert.equal(await b.session.tryLock("demo:/job.lock"), null);
      assert.equal(await codeOf(b.session.lock("demo:/job.lock", { deadlineMs: 500 })), "DEADLINE_EXCEEDED");
      const waiting = b.session.lock("demo:/job.lock");
      await stage.pass(2_000);
      await reader.close();
      await waiting;
      assert.equal(await a.session.tryLock("demo:/job.lock"), null);
    }),
  );

  it(
    "ends at once for an operator who says now, and for the next run of a program with an identity",
    Stage.play(async (stage) => {
      const [a, other] = [await stage.program(0, { identity: "cron" }), await stage.program(1)];
      const { lost } = await a.session.lock("closed");
      const [claim] = stage.state.lockClaims();
      await stage.world
        .leader()
        ?.propose({ forceClose: { handleId: claim?.id ?? null, now: true, reason: "test" } });
      await stage.pass(100);
      assert.match(String(lost.reason), /taken away by an operator/);
      await a.session.lock("job");
      a.session.abandon();
      await stage.pass(500);
      assert.equal(await other.session.tryLock("job"), null);
      const nextRun = await stage.program(2, { identity: "cron" });
      assert.notEqual(await nextRun.session.tryLock("job"), null);
    }),
  );

  it(
    "outlives a session whose timeout is shorter",
    Stage.play(async (stage) => {
      const [a, b] = [await stage.program(0, { sessionTimeoutMs: 1_000 }), await stage.program(1)];
      const held = await a.session.lock("long", { timeoutMs: 60_000 });
      a.cutOff();
      await stage.until("the session has expired", () => stage.state.session(a.session.id) === undefined);
      a.cutOff(false);
      await stage.pass(100_000);
      assert.deepEqual([held.lost.aborted, await b.session.tryLock("long")], [false, null]);
    }),
  );

  it(
    "goes on while the share hangs",
    Stage.play(async (stage) => {
      const [a, b] = [await stage.program(0), await stage.program(1)];
      const held = await a.session.lock("job", { timeoutMs: 1_000 });
      stage.world.shareTimes.hungUntilUs = (stage.nowMs + 60_000) * 1_000;
      for (let i = 0; i < 300; i++) void codeOf(a.session.mkdir(`demo:/${i}`));
      const next = b.session.lock("job");
      await stage.pass(20_000);
      assert.equal(held.lost.aborted, false);
      const sinceMs = stage.nowMs;
      await held.release();
      await next;
      assert.ok(stage.nowMs - sinceMs < 100, `${stage.nowMs - sinceMs} ms`);
    }),
  );

  it(
    "goes on while the fence of its node fails, and so does a session that has no files",
    Stage.play(async (stage) => {
      const [a, b] = [await stage.program(0), await stage.program(0)];
      const held = [
        await a.session.lock("a", { timeoutMs: 5_000 }),
        await b.session.lock("b", { timeoutMs: 5_000 }),
      ];
      await b.session.open("demo:/file", { disposition: "open-if" });
      const dead = stage.ownerOf(a);
      stage.world.fences.fence = () => Promise.reject(new Error("the storage does not respond"));
      dead.crash(true);
      await stage.pass(20_000);
      assert.deepEqual(
        held.map(({ lost }) => lost.aborted),
        [false, false],
      );
      const ownerOf = ({ session }: Program) => stage.state.session(session.id)?.owner;
      assert.deepEqual([ownerOf(a) === dead.name, ownerOf(b) === dead.name], [false, true]);
      await a.session.mkdir("demo:/served");
      await held[1]?.release();
      assert.notEqual(await a.session.tryLock("b"), null);
    }),
  );
});

describe("holders of a named lock in the lean world", () => {
  it("never overlap, although they act on `lost` alone", async () => {
    const unseen = new Set([
      "named lock passed on from a holder that knew first",
      "watchdog reported a holder",
      "watchdog reported a key server",
      "holder of a named lock observed",
      "holder of a named lock recalled",
    ]);
    for (let seed = 1_008; unseen.size > 0 && seed < 1_128; seed += 3) {
      const { failure, tally } = await runLean(seed);
      assert.equal(failure, null, `make sim WORLD=lean SEED=${seed}`);
      for (const situation of tally.situations.keys()) unseen.delete(situation);
    }
    assert.deepEqual([...unseen], []);
  });
});

describe("a fencing token", () => {
  it(
    "keeps a former leader out after the close, a restart of all nodes and a rename, until the file is deleted",
    Stage.play(async (stage) => {
      const [a, b] = [await stage.program(0), await stage.program(1)];
      const open = async (
        { session }: Program,
        file: string,
        fence: number,
        access: "read" | "all" = "all",
      ) =>
        codeOf(
          session.open(file, { disposition: "open-if", fence, access }).then((handle) => handle.close()),
        );
      await b.session.mkdir("demo:/logs");
      assert.equal(await open(b, "demo:/logs/jobs", 8), "success");
      assert.equal(await open(a, "demo:/logs/jobs", 7), "FILE_FORCED_CLOSED");
      assert.equal(await open(a, "demo:/logs/jobs", 99, "read"), "success");
      await b.session.writeFile("demo:/logs/jobs", "another file under the name");
      for (const node of stage.world.nodes) node.crash(true);
      for (const node of stage.world.nodes) node.start();
      await b.session.rename("demo:/logs", "demo:/old");
      assert.equal(await open(a, "demo:/old/jobs", 7), "FILE_FORCED_CLOSED");
      assert.equal(await open(b, "demo:/old/jobs", 8), "success");
      await b.session.remove("demo:/old/jobs");
      assert.equal(await open(a, "demo:/old/jobs", 7), "success");
    }),
  );
});

describe("a session of unary RPCs", () => {
  it(
    "keeps its handles by any keepalive, also one that reaches the new owner first",
    Stage.play(async (stage) => {
      const unaryAt = (name: string) => {
        const node = stage.world.node(name)?.fileNode ?? assert.fail(name);
        const calls = new UnaryCalls(node, stage.process().runtime());
        node.onUnattended(() => {});
        return calls;
      };
      const [first, second] = [unaryAt("n1"), unaryAt("n2")];
      const client = { clientGuid: new Uint8Array(16).fill(1), protocolVersion: 1 };
      const { sessionId = 0, resumeToken = null } = await first.openSession(PEER, {
        ...client,
        timeoutMs: 5_000,
      });
      const context = { ...client, sessionId, resumeToken };
      const kind = v1.HandleKind.PERSISTENT;
      const open = {
        share: "demo",
        path: "kept",
        desiredAccess: 3,
        disposition: v1.Disposition.OPEN_IF,
        kind,
      };
      await first.call(PEER, context, { open: { ...open, createGuid: client.clientGuid, timeoutMs: 5_000 } });
      stage.world.node("n1")?.crash(true);
      for (let i = 0; i < 12; i++) {
        await stage.pass(1_000);
        await codeOf(second.call(PEER, context, { stat: { share: "demo", path: "kept" } }));
      }
      const handles = [...stage.state.handlesOfSession(sessionId ?? 0)];
      assert.deepEqual(
        handles.map(({ state, connected }) => [state, connected]),
        [[v1.HandleState.HANDLE_OPEN, true]],
      );
    }),
  );
});

import assert from "node:assert/strict";
import { HoldfastError, type LockHolder, type Session } from "../../src/client/index.js";
import { acquire, observe, renew } from "../../src/protocols/grpc/lock-holders.js";
import type { v1 } from "../../src/wire/index.js";
import { limits } from "../../src/wire/limits.js";
import { endDigestOf } from "../../src/wire/named-locks.js";
import { codeOf, PEER, Stage } from "./named-lock-stage.js";

const anna = { name: "leader", holder: "anna's random id", timeoutMs: 3_000 };

/** Collects the values that an observer sees, and how it ends. */
function follow(holders: AsyncIterable<Partial<LockHolder> | v1.IObserveReply | null>) {
  const seen: (string | null)[] = [];
  const collect = async () => {
    for await (const holder of holders) seen.push(holder?.token ? (holder.value ?? "") : null);
  };
  return { seen, end: codeOf(collect()) };
}

const recall = (stage: Stage, token: number, force = false) =>
  stage.world
    .leader()
    ?.propose({ recallLock: { name: "leader", token, force } })
    .then(({ error }) => (error ? HoldfastError.fromDetail(error).codeName : "success"));

const lead = (session: Session, value: string) => session.lock("leader", { value, timeoutMs: 10_000 });

describe("an observer of a named lock", () => {
  it(
    "sees the present holder and each change, at both entrances, until its session is closed",
    Stage.play(async (stage) => {
      const [a, b] = [await stage.program(0), await stage.program(1)];
      const first = await lead(a.session, "first");
      const node = stage.world.node("n3")?.fileNode ?? assert.fail();
      const gone = new AbortController();
      const call = { node, peer: PEER, signal: gone.signal, runtime: stage.process().runtime() };
      const all = [follow(b.session.observe("leader")), follow(observe(call, { name: "leader" }))];
      await stage.until("both see the holder", () => all.every(({ seen }) => seen.length === 1));
      await first.release();
      for (const value of ["second", "third"]) await (await lead(a.session, value)).release();
      const shared = await a.session.lock("leader", { shared: true, value: "older" });
      await (await a.session.lock("leader", { shared: true, value: "newer" })).release();
      await shared.release();
      await stage.pass(100);
      for (const { seen } of all)
        assert.deepEqual(seen, ["first", null, "second", null, "third", null, "older", null]);
      await b.session.close();
      gone.abort();
      assert.deepEqual(await Promise.all(all.map(({ end }) => end)), ["success", "success"]);
    }),
  );

  it(
    "leaves a node without a quorum, and ends with an error when no node has one",
    Stage.play(async (stage) => {
      const [a, b] = [await stage.program(0), await stage.program(1)];
      const alone = stage.ownerOf(b);
      const call = { peer: PEER, signal: new AbortController().signal, runtime: stage.process().runtime() };
      const atNode = follow(observe({ ...call, node: alone.fileNode ?? assert.fail() }, { name: "leader" }));
      const { seen, end } = follow(b.session.observe("leader", { deadlineMs: 10_000 }));
      await stage.until("both see that nobody leads", () => seen.length + atNode.seen.length === 2);
      stage.isolate(alone);
      await lead(a.session, "first");
      await stage.until("it sees the leader", () => seen.at(-1) === "first");
      assert.match(await atNode.end, /NO_QUORUM|NOT_READY/);
      assert.deepEqual(atNode.seen, [null]);
      for (const node of stage.world.nodes) stage.isolate(node);
      assert.equal(await end, "NO_QUORUM");
    }),
  );

  it(
    "has its limits",
    Stage.play(async (stage) => {
      const { session } = await stage.program(0);
      const longest = "ä".repeat(limits.lockValueBytesMax / 2);
      assert.equal(await codeOf(lead(session, `${longest}x`)), "INVALID_ARGUMENT");
      assert.equal(
        await codeOf(stage.call("n1", acquire, { ...anna, value: `${longest}x` })),
        "INVALID_ARGUMENT",
      );
      assert.equal(await codeOf(session.lock("demo:/file", { value: "x" })), "NOT_SUPPORTED");
      assert.equal(await follow(session.observe("demo:/file")).end, "OBJECT_NAME_INVALID");
      await lead(session, longest);
      const stop = new AbortController();
      const start = (signal: AbortSignal) => follow(session.observe("leader", { signal }));
      const others = Array.from({ length: limits.observersPerSessionMax - 1 }, () =>
        start(new AbortController().signal),
      );
      const all = [start(stop.signal), ...others];
      await stage.until("all see the value", () => all.every(({ seen }) => seen[0] === longest));
      assert.equal(await follow(session.observe("leader")).end, "LIMIT_EXCEEDED");
      stop.abort();
      await all[0]?.end;
      const { seen } = follow(session.observe("leader"));
      await stage.until("there is room for another", () => seen.length === 1);
    }),
  );
});

describe("a recall of a named lock", () => {
  it(
    "asks the holder only while somebody waits, and a late copy asks no successor",
    Stage.play(async (stage) => {
      const [a, b] = [await stage.program(0), await stage.program(1)];
      const first = await a.session.lock("leader");
      assert.equal(await recall(stage, first.token), "NO_CHANGE");
      const next = b.session.lock("leader");
      await stage.waiters(1);
      assert.equal(first.recalled.aborted, false);
      await recall(stage, first.token);
      await stage.pass(100);
      assert.equal(first.recalled.aborted, true);
      await stage.pass(70_000);
      assert.equal(first.lost.aborted, false, "without force the holder decides");
      await first.release();
      const second = await next;
      void a.session.lock("leader");
      await stage.waiters(1);
      assert.equal(await recall(stage, first.token, true), "NO_CHANGE");
      await stage.pass(100);
      assert.deepEqual([second.recalled.aborted, second.lost.aborted], [false, false]);
    }),
  );

  it(
    "with force ends the renewals, and passes the lock on when the time that was promised has run out",
    Stage.play(async (stage) => {
      const { session } = await stage.program(0);
      const token = (await stage.call("n1", acquire, anna)).token ?? 0;
      const next = session.lock("leader");
      await stage.waiters(1);
      await recall(stage, token);
      const sentMs = stage.nowMs;
      assert.deepEqual(await stage.call("n2", renew, anna), { validMs: 2_850, recalled: true });
      await recall(stage, token, true);
      await stage.pass(2_000);
      assert.equal(await codeOf(stage.call("n2", renew, anna)), "UNKNOWN_HANDLE");
      assert.equal(await codeOf(stage.call("n3", acquire, anna)), "PRECONDITION_FAILED");
      const second = await next;
      const afterMs = stage.nowMs - sentMs;
      assert.ok(afterMs >= 2_850 && afterMs < 3_500, `${afterMs} ms`);

      const third = session.lock("leader");
      await stage.waiters(1);
      await recall(stage, second.token, true);
      await stage.pass(100);
      assert.deepEqual([second.recalled.aborted, second.lost.aborted], [true, true]);
      await stage.waiters(1);
      const releasedMs = stage.nowMs;
      await second.release();
      await third;
      assert.ok(stage.nowMs - releasedMs < 100, "a revoked holder may still release the lock");
    }),
  );
});

describe("a watchdog's report", () => {
  it(
    "ends all claims of its process and its late requests, and nothing of another run",
    Stage.play(async (stage) => {
      const [secret, next] = [Buffer.alloc(32, 1), Buffer.alloc(32, 2)];
      const endDigest = endDigestOf(secret);
      const report = () => stage.world.node("n2")?.coordinator?.reportEnd("", secret);
      const names = Array.from({ length: limits.claimsEndedPerEntry + 1 }, (_, i) => `name ${i}`);
      await Promise.all(
        names.map((name) => stage.call("n1", acquire, { ...anna, name, endDigest, timeoutMs: 60_000 })),
      );
      await report();
      // The state of the node that has responded: the leader may apply the last entry later.
      const { state } = stage.world.node("n2")?.replica ?? assert.fail("n2 is down");
      assert.deepEqual([...state.lockClaims()], []);
      assert.equal(await codeOf(stage.call("n3", acquire, { ...anna, endDigest })), "PRECONDITION_FAILED");
      const nextRun = { ...anna, holder: "the next run", endDigest: endDigestOf(next) };
      await stage.call("n3", acquire, nextRun);
      await report();
      assert.equal(await codeOf(stage.call("n1", renew, nextRun)), "success");
      const short = { ...anna, endDigest: secret.subarray(1) };
      assert.equal(await codeOf(stage.call("n1", acquire, short)), "INVALID_ARGUMENT");
    }),
  );
});

import assert from "node:assert/strict";
import { acquire, release, renew } from "../../src/protocols/grpc/lock-holders.js";
import type { v1 } from "../../src/wire/index.js";
import { limits } from "../../src/wire/limits.js";
import { codeOf, Stage } from "./named-lock-stage.js";

describe("the Locks service", () => {
  const anna = { name: "leader", holder: "anna's random id", timeoutMs: 3_000 };
  const bert = { ...anna, holder: "bert's random id" };

  it(
    "takes the library's lock, at any node, and each call may be repeated",
    Stage.play(async (stage) => {
      const { session } = await stage.program(0);
      const twice = await Promise.all(["n1", "n2"].map((node) => stage.call(node, acquire, anna)));
      assert.deepEqual([twice[1], await stage.call("n3", acquire, anna)], [twice[0], twice[0]]);
      assert.equal(await session.tryLock("leader"), null);
      for (const waitMs of [0, 500])
        assert.equal(await codeOf(stage.call("n2", acquire, { ...bert, waitMs })), "LOCK_NOT_GRANTED");
      assert.equal(await codeOf(stage.call("n1", renew, bert)), "UNKNOWN_HANDLE");
      await stage.call("n1", release, anna, { principal: "another" });
      assert.deepEqual(await stage.call("n1", renew, anna), { validMs: 2_850 });
      for (const node of ["n2", "n3"]) await stage.call(node, release, anna);
      assert.equal(await codeOf(stage.call("n1", renew, anna)), "UNKNOWN_HANDLE");
      assert.ok(((await session.tryLock("leader"))?.token ?? 0) > (twice[0]?.token ?? Infinity));
      for (const wrong of [
        { holder: "" },
        { holder: "x".repeat(257) },
        { timeoutMs: 999 },
        { timeoutMs: 300_001 },
      ])
        assert.equal(await codeOf(stage.call("n1", acquire, { ...bert, ...wrong })), "INVALID_ARGUMENT");
    }),
  );

  it(
    "does not take a new member's empty state for an old cluster",
    Stage.play(async (stage) => {
      const joining = stage.world.addNode(true);
      joining.start();
      await stage.until("it runs", () => joining.fileNode !== null);
      assert.equal(await codeOf(stage.call(joining.name, acquire, { ...anna, value: "a" })), "NO_QUORUM");
    }),
  );

  it(
    "keeps a renewed lock through a failover, and gives it away soon after the time that it has promised",
    Stage.play(async (stage) => {
      await stage.call("n1", acquire, anna);
      const gone = new AbortController();
      const givenUp = codeOf(stage.call("n2", acquire, { ...bert, holder: "gone" }, { signal: gone.signal }));
      await stage.waiters(1);
      gone.abort();
      assert.equal(await givenUp, "NOT_READY");
      let grantedAtMs = 0;
      const next = stage.call("n3", acquire, bert).then(() => (grantedAtMs = stage.nowMs));
      let validUntilMs = 0;
      for (let i = 0; i < 8; i++) {
        if (i === 2) stage.world.node("n1")?.crash(true);
        validUntilMs = stage.nowMs + ((await stage.call(i < 2 ? "n1" : "n2", renew, anna)).validMs ?? 0);
        await stage.pass(900);
      }
      await next;
      assert.ok(
        grantedAtMs > validUntilMs && grantedAtMs < validUntilMs + 500,
        `${grantedAtMs - validUntilMs} ms`,
      );
      assert.equal(await codeOf(stage.call("n2", renew, anna)), "UNKNOWN_HANDLE");
    }),
  );

  it(
    "costs one log entry to take, one to release and none to renew, at any node",
    Stage.play(async (stage) => {
      for (const node of ["n1", "n2", "n3"]) {
        const mine = { name: `new at ${node}`, holder: node };
        const entries: number[] = [];
        for (const method of [acquire, renew, release]) {
          const { revision } = stage;
          await stage.call<v1.IAcquireRequest, unknown>(node, method, mine);
          await stage.pass(50);
          entries.push(stage.revision - revision);
        }
        assert.deepEqual(entries, [1, 0, 1], node);
      }
      assert.deepEqual([...stage.state.sessions()], []);
    }),
  );

  it(
    "gives no lock to a holder that was released or has lost it, for a minute",
    Stage.play(async (stage) => {
      const early = { ...anna, holder: "released before its Acquire" };
      await stage.call("n1", release, early);
      const { token = 0 } = await stage.call("n1", acquire, anna);
      const waiting = codeOf(stage.call("n2", acquire, bert));
      await stage.waiters(1);
      await stage.call("n3", release, bert);
      assert.equal(await waiting, "PRECONDITION_FAILED");
      await stage.until("anna has lost it", () => [...stage.state.lockClaims()].length === 0);
      stage.world.nodes.find(({ replica }) => replica?.leader().isLeader)?.crash(false);
      await stage.pass(limits.endedHolderMs - 5_000);
      const node = stage.world.nodes.find(({ serves }) => serves)?.name ?? "";
      for (const ended of [early, anna, bert])
        assert.equal(await codeOf(stage.call(node, acquire, ended)), "PRECONDITION_FAILED", ended.holder);
      await stage.until("they are forgotten", () => stage.state.firstHolderForgottenMs() === Infinity);
      const again = await stage.call(node, acquire, anna);
      assert.equal(await codeOf(stage.call(node, renew, { ...anna, token })), "UNKNOWN_HANDLE");
      assert.equal(await codeOf(stage.call(node, renew, { ...anna, ...again })), "success");
    }),
  );

  it(
    "keeps the place of a waiter that repeats its call, and forgets one that does not",
    Stage.play(async (stage) => {
      const long = { ...anna, timeoutMs: 60_000 };
      await stage.call("n1", acquire, long);
      const cutShort = async (request: v1.IAcquireRequest, others: number) => {
        const gone = new AbortController();
        const call = codeOf(stage.call("n2", acquire, request, { signal: gone.signal }));
        await stage.waiters(others + 1);
        gone.abort();
        await call;
        await stage.waiters(others);
      };
      await cutShort({ ...long, holder: "never again" }, 0);
      await cutShort(bert, 0);
      const order: string[] = [];
      const waitAs = (holder: string) =>
        stage.call("n3", acquire, { ...bert, holder }).then(() => order.push(holder));
      void waitAs("later");
      await stage.waiters(1);
      const repeated = waitAs(bert.holder);
      await stage.pass(limits.awayWaiterMs + 1_000);
      assert.equal([...stage.state.lockClaims()].length, 3);
      await stage.call("n1", release, long);
      await repeated;
      assert.deepEqual(order, [bert.holder]);
    }),
  );

  it(
    "lets a caller try again under the same holder after it was not granted",
    Stage.play(async (stage) => {
      await stage.call("n1", acquire, anna);
      assert.equal(await codeOf(stage.call("n2", acquire, { ...bert, waitMs: 0 })), "LOCK_NOT_GRANTED");
      await stage.call("n1", release, anna);
      assert.equal(await codeOf(stage.call("n2", acquire, { ...bert, waitMs: 0 })), "success");
      assert.equal(await codeOf(stage.call("n2", acquire, { ...bert, shared: true })), "REQUEST_MISMATCH");
    }),
  );

  it(
    "is not renewed by a leader that is cut off, nor ended by it when it returns",
    Stage.play(async (stage) => {
      const former = stage.world.nodes.find(({ replica }) => replica?.leader().isLeader) ?? assert.fail();
      const other = stage.world.nodes.find((node) => node !== former)?.name ?? "";
      const short = { ...anna, timeoutMs: 1_000 };
      await stage.call(other, acquire, short);
      // The former leader decides on the expiry before it notices that it is alone.
      await stage.pass(950);
      stage.isolate(former);
      const stale = codeOf(stage.call(former.name, renew, short, { signal: AbortSignal.abort() }));
      for (let i = 0; i < 30; i++) {
        if (i === 10) stage.isolate(former, false);
        await stage.call(other, renew, short);
        await stage.pass(250);
      }
      assert.equal(await stale, "NO_QUORUM");
    }),
  );
});

import assert from "node:assert/strict";
import { engineOf } from "../../src/client/session.js";
import { acquire, release, renew } from "../../src/protocols/grpc/lock-holders.js";
import { codeOf, Stage } from "./named-lock-stage.js";

const BYTE = { offset: 0, length: 1 };
const WITH_LOCK_FILES = 13;

describe("named locks, from cluster version 13 to 14", () => {
  it(
    "keep their holders, waiters and tokens, and get no second holder",
    Stage.play(async (stage) => {
      const [a, b, c] = [await stage.program(0), await stage.program(1), await stage.program(2)];
      const held = await a.session.lock("job");
      const ofShare = await a.session.lock("demo:/.locks/other");
      const unary = { name: "unary", holder: "before the upgrade" };
      const { token = 0 } = await stage.call("n1", acquire, unary);
      assert.equal(await codeOf(a.session.lock("orders/17")), "OBJECT_NAME_INVALID");
      const first = b.session.lock("job");
      await stage.waiters(1);
      await stage.upgrade();
      await stage.waiters(1);
      const second = c.session.lock("job");
      await stage.waiters(2);
      for (const name of ["job", "other", "demo:/.locks/other", "unary"])
        assert.equal(await c.session.tryLock(name), null, name);
      assert.deepEqual([held.lost.aborted, ofShare.lost.aborted], [false, false]);
      await held.release();
      await (await first).release();
      assert.ok(held.token < (await first).token && (await first).token < (await second).token);

      assert.deepEqual(await stage.call("n2", acquire, unary), { token });
      await stage.call("n3", renew, { ...unary, token });
      const afterUnary = c.session.lock("unary");
      await stage.waiters(1);
      await stage.call("n2", release, unary);
      assert.ok((await afterUnary).token > (token ?? Infinity));
      assert.equal(await codeOf(stage.call("n1", acquire, unary)), "PRECONDITION_FAILED");
    }, WITH_LOCK_FILES),
  );

  it(
    "pass on when a holder from before has died",
    Stage.play(async (stage) => {
      const a = await stage.program(0);
      await a.session.lock("job", { timeoutMs: 20_000 });
      await stage.upgrade();
      const b = await stage.program(1);
      const next = b.session.lock("job", { deadlineMs: 25_000 });
      await stage.waiters(1);
      a.session.abandon();
      await next;
    }, WITH_LOCK_FILES),
  );

  it(
    "tell a program that takes them as files what to do",
    Stage.play(async (stage) => {
      const { session } = await stage.program(0);
      const asks = engineOf(session).call({ body: { ping: { lockShare: true } }, mutating: false });
      const outdated = ({ extras }: { extras: { next: string } }) =>
        extras.next.startsWith("update the holdfast");
      await assert.rejects(asks, outdated);
      await session.mkdir("demo:/.locks");
      const handle = await session.open("demo:/.locks/job", { disposition: "open-if" });
      await assert.rejects(handle.lock(BYTE), outdated);
      await handle.lock({ offset: 0, length: 100 });
      assert.notEqual(await session.tryLock("job"), null, "no other lock on that file keeps the name");
    }),
  );
});

/** What programs of that release did with what it added. The functions need a cluster and are only compiled; the rest runs too. */
import assert from "node:assert/strict";
import { connectKeys, type Handle, type NamedLock, type Session, v1 } from "holdfast/client";
import { CommandRecorder, fileServerConformance } from "holdfast/testing";

export async function count(coordinator: string): Promise<number> {
  const recorder = await CommandRecorder.start(coordinator);
  const recalled: string[] = [];
  const keys = connectKeys({
    nodes: [recorder.address],
    server: "kv-a",
    group: "counters",
    leaseMs: 2000,
    resolve: (intent: { value: number }) => intent,
    onRecall: ({ key }) => void recalled.push(key),
  });
  const { value } = await keys.once("counters/c", 1, {
    intent: () => ({ value: 5 }),
    effect(intent, { checkLease }) {
      checkLease();
      return intent;
    },
  });
  await keys.claim("counters/d", new Uint8Array(), { expectEpoch: 1 });
  await recorder.resend();
  await keys.leave();
  recorder.close();
  return value;
}

export async function tokensOf(session: Session, handle: Handle): Promise<(number | undefined)[]> {
  const lock: NamedLock = await session.lock("backup", { timeoutMs: 5000 });
  const shared = await session.tryLock("report", { shared: true });
  const grant = await handle.tryLockWithToken({ offset: 0, length: 1 });
  if (!lock.lost.aborted && lock.leftMs() > 0) await lock.release();
  return [lock.token, shared?.token, grant?.token];
}

assert.ok(fileServerConformance.some(({ needs }) => needs === "resendCommands"));
assert.equal(Number(v1.StoreKey.decode(v1.StoreKey.encode({ key: "counters/c", sequence: 7 }).finish()).sequence), 7);
assert.equal(Number(v1.AcquireRequest.decode(v1.AcquireRequest.encode({ waitMs: 250 }).finish()).waitMs), 250);

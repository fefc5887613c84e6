import assert from "node:assert/strict";
import { NEWEST_LEVEL } from "../../src/state/index.js";
import { ErrorCode } from "../../src/wire/errors.js";
import type { v1 } from "../../src/wire/index.js";
import { limits } from "../../src/wire/limits.js";
import { guid, World } from "./harness.js";

const acquire = (holder: string, claim: v1.ILockClaimRecord = {}, waits = true) => ({
  acquireLock: { claim: { id: guid(holder), name: "job", timeoutMs: 5_000, node: "n1", ...claim }, waits },
});
const release = (holder: string) => ({ releaseLock: { id: guid(holder) } });

class Locks extends World {
  constructor() {
    super({ level: NEWEST_LEVEL });
  }

  get holders(): string[] {
    const held = [...this.machine.lockClaims()].filter(({ token }) => token !== 0);
    return held.map(({ id }) => Buffer.from(id).toString().replace(/\.+$/, ""));
  }

  /** Names the claim as it is now. */
  asItIs(holder: string) {
    return { id: guid(holder), changedRevision: this.machine.lockClaim(guid(holder))?.changedRevision ?? 0 };
  }
}

describe("named locks in the state", () => {
  it("are granted in order, to shared waiters together, also after a restart", () => {
    const world = new Locks();
    const shared = { shared: true };
    for (const [holder, claim] of Object.entries({ a: shared, b: {}, c: shared, d: shared, e: {}, f: {} }))
      world.ok(acquire(holder, claim));
    world.ok({ leaveLockQueue: world.asItIs("e") });
    const turns = [world.holders];
    for (const holder of ["a", "b", "c", "d"]) {
      world.restart();
      world.ok(release(holder));
      turns.push(world.holders);
    }
    assert.deepEqual(turns, [["a"], ["b"], ["c", "d"], ["d"], ["f"]]);
    assert.equal(world.machine.counts().locks, 1);
  });

  it("do not end by an expiry that a request or a grant has overtaken", () => {
    const world = new Locks();
    world.ok(acquire("a"));
    world.ok(acquire("b"));
    const [ofA, ofB] = [world.asItIs("a"), world.asItIs("b")];
    world.ok(acquire("a"));
    world.refused({ expireLockClaim: ofA }, ErrorCode.NO_CHANGE);
    world.ok({ expireLockClaim: world.asItIs("a") });
    world.refused({ expireLockClaim: ofB }, ErrorCode.NO_CHANGE);
    world.refused({ leaveLockQueue: world.asItIs("b") }, ErrorCode.NO_CHANGE);
    assert.deepEqual(world.holders, ["b"]);
  });

  it("forget ended holders in slices, and then leave no record", () => {
    const world = new Locks();
    world.flush();
    const records = world.disk.size;
    for (let i = 0; i <= limits.holdersForgottenPerEntry; i++) world.ok(release(`${i}`));
    world.restart();
    world.nowMs += limits.endedHolderMs - 1;
    world.ok({ forgetLockHolders: {} });
    world.refused(acquire("0"), ErrorCode.PRECONDITION_FAILED);
    world.nowMs += 1;
    world.ok({ forgetLockHolders: {} });
    world.refused(acquire(`${limits.holdersForgottenPerEntry}`), ErrorCode.PRECONDITION_FAILED);
    world.ok({ forgetLockHolders: {} });
    world.flush();
    assert.equal(world.disk.size, records);
  });

  it("have a limit of waiters, and a release changes as few records with all of them as with one", () => {
    const changesOfRelease = (waiters: number) => {
      const world = new Locks();
      for (let i = 0; i <= waiters; i++) world.ok(acquire(`${i}`));
      if (waiters === limits.waitersPerNameMax) {
        world.refused(acquire("one more"), ErrorCode.LIMIT_EXCEEDED);
        world.ok(acquire(`${waiters}`));
      }
      world.flush();
      world.ok(release("0"));
      return [world.machine.takeDirty().length, world.events.length];
    };
    assert.deepEqual(changesOfRelease(limits.waitersPerNameMax), changesOfRelease(1));
  });

  it("show a claim under a session only for that session's client", () => {
    const world = new Locks();
    const { sessionId, guid: clientGuid, principal } = world.client("anna");
    world.ok(acquire("own", { sessionId, clientGuid, principal }));
    world.ok(acquire("forged", { sessionId, clientGuid, principal: "bert" }));
    assert.deepEqual(
      [...world.machine.lockClaims()].map((claim) => claim.sessionId),
      [sessionId, 0],
    );
  });

  it("are rejected below cluster version 14", () => {
    const world = new World({ level: 13 });
    for (const command of [acquire("a"), release("a")]) world.refused(command, ErrorCode.UNSUPPORTED_VERSION);
  });
});

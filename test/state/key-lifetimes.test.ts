import assert from "node:assert/strict";
import { Departures } from "../../src/coordinator/departures.js";
import { keyConditions } from "../../src/coordinator/key-checks.js";
import { NEWEST_LEVEL } from "../../src/state/index.js";
import { v1 } from "../../src/wire/index.js";
import { assertCode, World } from "./harness.js";

const { ErrorCode } = v1;
const INTENT = Uint8Array.of(7);
const ofGroup = (group: string) => ({ foreign: true, handsOverKeys: true, labels: { group } });

/** The servers s1 and s2 of one group. */
function servers(level = NEWEST_LEVEL): World {
  const world = new World({ nodes: [], level });
  for (const name of ["s1", "s2"]) world.register(name, 1, ofGroup("billing"));
  return world;
}

const by = (node: string) => ({ key: "k", node, nodeIncarnation: 1 });
const claim = (node: string, more: v1.IClaimKey = {}) => ({ claimKey: { ...by(node), ...more } });
const finish = (effectId?: number | null) => ({ finishEffect: { ...by("s1"), effectId: effectId ?? 0 } });
const keyOf = (world: World) => world.machine.key("k");

describe("the claim of a resume key", () => {
  it("begins its intent only with a new key, and once", () => {
    const world = servers();
    const first = claim("s1", { intent: INTENT, sequence: 1 });
    const { begunEffectId } = world.ok(first);
    assert.ok(begunEffectId);
    world.restart();
    assert.equal(world.ok(first).begunEffectId, begunEffectId);
    const next = world.ok(claim("s1", { intent: INTENT, sequence: 2 }));
    assert.deepEqual([next.begunEffectId, next.effects?.map(({ id }) => id)], [0, [begunEffectId]]);
    world.kill("s1");
    assert.equal(world.ok(claim("s2", { intent: INTENT, sequence: 1 })).begunEffectId, 0);
    assert.equal([...world.machine.effects()].length, 1);
  });

  it("shows a peer the state beside NOT_OWNER, and gives another group neither that nor an orphan", () => {
    const world = servers();
    world.register("m1", 1, ofGroup("mail"));
    world.ok(claim("s1", { state: INTENT }));
    const { error, key } = world.run(claim("s2"));
    assert.deepEqual([error?.code, [...(key?.state ?? [])]], [ErrorCode.NOT_OWNER, [7]]);
    for (const dead of ["s2", "s1", ""]) {
      const { error, key } = world.run(claim("m1"));
      assert.deepEqual([error?.code, error?.owner, key], [ErrorCode.PERMISSION_DENIED, undefined, undefined]);
      if (dead) world.kill(dead);
    }
  });

  it("cannot be bypassed by a restart in another group", () => {
    const world = servers();
    world.ok(claim("s1"));
    for (const incarnation of [1, 2]) {
      const node = { name: "s1", incarnation, ...ofGroup("mail") };
      assertCode(world.run({ registerNode: { node } }), ErrorCode.PRECONDITION_FAILED);
    }
    world.register("s2", 2, ofGroup("mail"));
  });

  it("recalls it from a living owner, whose hand-over alone moves it", () => {
    const world = servers();
    world.ok(claim("s1"));
    assertCode(world.run(claim("s2", { expectEpoch: 1 })), ErrorCode.FROZEN);
    assert.deepEqual([world.eventsOf("key-recalled")[0]?.node, keyOf(world)?.owner], ["s1", "s1"]);
    world.restart();
    world.ok({ handOverKey: { ...by("s1"), epoch: 1 } });
    assert.equal(world.ok(claim("s2", { expectEpoch: 1 })).key?.epoch, 2);
    assertCode(world.run({ handOverKey: { ...by("s2"), epoch: 2 } }), ErrorCode.NO_CHANGE);
  });

  it("fails if the owner cannot be asked, and moves nothing to a claimant that has died", () => {
    const world = servers();
    world.ok(claim("s1"));
    world.run(claim("s2", { expectEpoch: 1 }));
    world.kill("s2");
    assertCode(world.run({ handOverKey: { ...by("s1"), epoch: 1 } }), ErrorCode.NO_CHANGE);
    world.register("deaf", 1, { ...ofGroup("billing"), handsOverKeys: false });
    world.ok(claim("deaf", { key: "other" }));
    assertCode(world.run(claim("s1", { key: "other", expectEpoch: 1 })), ErrorCode.NOT_OWNER);
  });

  it("means at cluster version 13 what it did in that release", () => {
    const world = servers(13);
    world.register("m1", 1, ofGroup("mail"));
    const lasting = claim("s1", { intent: INTENT, ttlMs: 1 });
    world.ok(lasting);
    world.pass(1_000);
    assert.equal(world.ok(claim("m1", { expectEpoch: 1 })).key?.owner, "m1");
    assert.deepEqual([...world.machine.effects()], []);
  });
});

describe("the time to live of a resume key", () => {
  it("runs from its last change, through a restart and a failover", () => {
    const world = servers();
    world.ok(claim("s1", { ttlMs: 5_000 }));
    world.pass(4_000);
    world.ok({ storeKey: { ...by("s1"), epoch: 1 } });
    world.pass(4_000);
    world.restart();
    world.kill("s1");
    world.ok(claim("s2", { ttlMs: 5_000 }));
    world.pass(999);
    assert.equal(keyOf(world)?.epoch, 2);
    world.pass(1);
    assert.equal(keyOf(world), undefined);
    assert.equal(world.ok(claim("s2")).key?.epoch, 3);
  });

  it("stands still during an effect, and yields to a change that was committed before the expiry", () => {
    const world = servers();
    const { begunEffectId } = world.ok(claim("s1", { ttlMs: 1_000, intent: INTENT }));
    world.pass(60_000);
    world.ok(finish(begunEffectId));
    assert.deepEqual(world.eventsOf("effect-finished"), [], "no watcher gets the intent");
    world.nowMs += 1_000;
    const [expiry = {}] = world.machine.due(world.nowMs, 1);
    world.ok({ storeKey: { ...by("s1"), epoch: 1 } });
    assertCode(world.run(expiry), ErrorCode.NO_CHANGE);
    world.pass(1_000);
    assert.equal(keyOf(world), undefined);
  });

  it("leaves nothing in the queue of a follower, which never asks what is due", () => {
    const world = servers();
    const keys = Array.from({ length: 50 }, (_, i) => `k${i}`);
    const deadlineMs = world.nowMs + 1_000;
    world.ok(claim("s1", { ttlMs: 9_000 }));
    for (const key of keys) world.ok(claim("s1", { key, ttlMs: 1_000 }));
    world.nowMs = deadlineMs;
    for (const key of keys) world.ok({ expireKey: { key, epoch: 1, deadlineMs } });
    assert.equal(world.machine.nextDueMs(), deadlineMs + 8_000);
  });
});

describe("an operator", () => {
  const drop = { dropIntents: { key: "k" } };

  it("drops an intent that its owner has reported, which is a condition until then", () => {
    const world = servers();
    const effectId = world.ok(claim("s1", { intent: INTENT })).begunEffectId ?? 0;
    assertCode(world.run(drop), ErrorCode.PRECONDITION_FAILED);
    assertCode(world.run({ reportUnresolved: { ...by("s2"), effectId, reason: "r" } }), ErrorCode.NO_CHANGE);
    world.ok({ reportUnresolved: { ...by("s1"), effectId, reason: "r" } });
    world.restart();
    assert.equal(keyConditions(world.machine)[0]?.code, "KEY_INTENT_UNRESOLVED");
    assert.match(keyConditions(world.machine)[0]?.text ?? "", /blocks 1 resume key of s1$/);
    world.ok(drop);
    assert.deepEqual([keyConditions(world.machine), world.machine.effectsOfKey("k")], [[], []]);
    assertCode(world.run(drop), ErrorCode.NO_CHANGE);
  });

  it("removes no key that has an unfinished effect, or has changed since it was shown", () => {
    const world = servers();
    const remove = (version: number) =>
      world.ok({ removeKeys: { keys: [{ key: "k", epoch: 1, version }], now: true, reason: "test" } })
        .takeover?.keys;
    const { begunEffectId } = world.ok(claim("s1", { intent: INTENT }));
    assert.equal(remove(1), 0);
    world.ok({ storeKey: { ...by("s1"), epoch: 1 } });
    world.ok(finish(begunEffectId));
    assert.deepEqual([remove(1), remove(2), keyOf(world)], [0, 1, undefined]);
  });
});

describe("a file server that has ended", () => {
  const register = (name: string, seenRevision: number) => ({
    registerNode: { node: { name, incarnation: 1, foreign: true }, seenRevision },
  });

  /** Returns what lets a leader look, so many ms after its first look. */
  function leaderOf(world: World): (nowMs: number) => void {
    let atMs = 0;
    world.ok({ setMember: { member: { raftId: 1, name: "n1" } } });
    const departures = new Departures({
      nowMs: () => atMs,
      state: () => world.machine,
      ready: () => true,
      propose: (command) => Promise.resolve(world.run(command)),
    });
    return (nowMs) => {
      atMs = nowMs;
      departures.tick();
    };
  }
  const names = (world: World) => [...world.machine.nodes()].map(({ name }) => name);

  it("is forgotten after a minute, and no late copy of its commands brings it back", () => {
    const world = new World({ nodes: [], level: NEWEST_LEVEL });
    const look = leaderOf(world);
    const late = register("gone", world.index);
    for (const command of [late, register("undated", 0), register("cordoned", world.index)])
      world.ok(command);
    world.ok({ scheduleNode: { node: "cordoned", cordoned: true } });
    world.ok({
      registerNode: { node: { name: "owner", incarnation: 1, ...ofGroup("g") }, seenRevision: world.index },
    });
    world.ok(claim("owner"));
    for (const name of names(world)) world.kill(name);
    for (const nowMs of [0, 59_000]) look(nowMs);
    assert.equal(names(world).length, 4);
    look(60_000);
    assert.deepEqual(names(world), ["undated", "cordoned", "owner"]);
    world.restart();
    const { error } = world.run(late);
    assert.equal(error?.code, ErrorCode.STALE_EPOCH);
    assertCode(world.run(claim("gone", { key: "late" })), ErrorCode.UNKNOWN_NODE);
    world.ok(register("gone", error.epoch ?? 0));
  });

  it("is forgotten at once when a hundred have ended after it", () => {
    const world = new World({ nodes: [], level: NEWEST_LEVEL });
    const all = Array.from({ length: 103 }, (_, i) => `pod-${i}`);
    for (const name of all) {
      world.ok(register(name, 0));
      world.kill(name);
    }
    leaderOf(world)(0);
    assert.deepEqual(names(world), all.slice(3));
  });
});

describe("what a server on own needs of the state", () => {
  it("starts a key's time to live again at a claim that renews it, and at no other", () => {
    const world = servers();
    world.ok(claim("s1", { ttlMs: 1_000 }));
    const endMs = keyOf(world)?.expiresMs ?? 0;
    world.pass(400);
    world.ok(claim("s1", { ttlMs: 1_000 }));
    assert.equal(keyOf(world)?.expiresMs, endMs);
    assertCode(world.run(claim("s2", { renews: true })), ErrorCode.NOT_OWNER);
    assert.equal(keyOf(world)?.expiresMs, endMs);
    world.ok(claim("s1", { renews: true }));
    assert.deepEqual([keyOf(world)?.expiresMs, keyOf(world)?.ttlMs], [endMs + 400, 1_000]);
  });

  it("lets a running server say that it hands keys over, which a late registration does not undo", () => {
    for (const level of [13, NEWEST_LEVEL]) {
      const world = new World({ nodes: [], level });
      for (const handsOverKeys of [false, true, false])
        world.register("s1", 1, { foreign: true, handsOverKeys });
      assert.equal(world.machine.node("s1")?.handsOverKeys, level === NEWEST_LEVEL);
    }
  });
});

import assert from "node:assert/strict";
import { NEWEST_LEVEL, REVISIONS_PASSED } from "../../src/state/index.js";
import { v1 } from "../../src/wire/index.js";
import { limits } from "../../src/wire/limits.js";
import { assertCode, World } from "./harness.js";

const { ErrorCode } = v1;
const UID = "1".repeat(32);
const MANY = 2 * limits.keysPerEntryMax + 1;

function servers(...names: string[]): World {
  const world = new World({ nodes: [], level: NEWEST_LEVEL });
  for (const name of names) world.register(name, 1, { foreign: true });
  return world;
}

const by = (node: string, key = "k") => ({ key, node, nodeIncarnation: 1 });
const claim = (node: string, sequence: number, more: v1.IClaimKey = {}) => ({
  claimKey: { ...by(node), sequence, ...more },
});
const store = (sequence: number, text: string, more: v1.IStoreKey = {}) => ({
  storeKey: { ...by("s1"), epoch: 1, sequence, state: Buffer.from(text), ...more },
});
const begin = (sequence: number, key = "k") => ({
  beginEffect: {
    fence: { ...by("s1"), epoch: 1 },
    effect: { kind: v1.EffectKind.EFFECT_FOREIGN, key },
    sequence,
  },
});
const stateOf = (world: World) => Buffer.from(world.machine.key("k")?.state ?? []).toString();
const epochOf = (world: World) => world.machine.key("k")?.epoch ?? 0;
const release = (world: World, node: string, sequence = 0) =>
  world.ok({ releaseKey: { ...by(node), epoch: epochOf(world), sequence } });
const keysOf = (world: World, node: string) => world.machine.loadOf(node).keys;

function claimMany(world: World, timeoutMs = 0): void {
  for (let i = 0; i < MANY; i++) world.ok({ claimKey: { ...by("s1", `k${i}`), timeoutMs } });
}

/** Applies what the leader would propose until nothing is due, and returns the number of entries. */
function slices(world: World): number {
  for (let entries = 0; ; entries++) {
    const [command] = world.machine.due(world.nowMs, 1);
    if (command === undefined) return entries;
    world.ok(command);
    world.restart();
  }
}

function transfer(world: World, item: v1.IOperationItem, forced = false): void {
  world.ok({
    beginOperation: {
      operation: { id: "op", kind: "transfer", forced, items: [{ from: "s1", keys: 1, ...item }] },
    },
  });
}

describe("commands on a resume key", () => {
  it("store once, and never after a later store, also across a restart", () => {
    const world = servers("s1");
    world.ok(claim("s1", 1));
    const first = world.ok(store(2, "old")).key;
    assert.deepEqual(world.ok(store(2, "old")).key, first);
    world.ok(store(3, "new"));
    world.restart();
    assertCode(world.run(store(2, "old")), ErrorCode.SEQUENCE_MISORDERED);
    assert.deepEqual([stateOf(world), world.machine.key("k")?.version], ["new", 3]);
  });

  it("reject a copy of a rejected store again, and shut out what came before it", () => {
    const world = servers("s1");
    world.ok(claim("s1", 1));
    for (const _ of [1, 2])
      assertCode(world.run(store(3, "b", { expectVersion: 2 })), ErrorCode.PRECONDITION_FAILED);
    assertCode(world.run(store(2, "a")), ErrorCode.SEQUENCE_MISORDERED);
  });

  it("shut out a store of unknown outcome by a claim", () => {
    const world = servers("s1");
    world.ok(claim("s1", 1));
    world.ok(claim("s1", 3));
    assertCode(world.run(store(2, "late")), ErrorCode.SEQUENCE_MISORDERED);
  });

  it("begin an effect once, and not again after its outcome", () => {
    const world = servers("s1");
    world.ok(claim("s1", 1));
    const effectId = world.ok(begin(2)).effect?.effect?.id ?? 0;
    assert.equal(world.ok(begin(2)).effect?.effect?.id, effectId);
    world.ok({ finishEffect: { node: "s1", nodeIncarnation: 1, effectId, sequence: 3 } });
    assertCode(world.run(begin(2)), ErrorCode.SEQUENCE_MISORDERED);
    assert.deepEqual([...world.machine.effects()], []);
  });

  it("bring no released key back by a late claim, and release no later key of that name", () => {
    const world = servers("s1");
    world.ok(claim("s1", 1));
    release(world, "s1", 3);
    for (const late of [1, 2]) assertCode(world.run(claim("s1", late)), ErrorCode.SEQUENCE_MISORDERED);
    assert.equal(world.machine.key("k"), undefined);
    world.ok(claim("s1", 4));
    assertCode(world.run({ releaseKey: { ...by("s1"), epoch: 1, sequence: 3 } }), ErrorCode.STALE_EPOCH);
  });

  it("take no key by the copy of a claim that was rejected", () => {
    const world = servers("s1", "s2");
    world.ok(claim("s1", 1));
    assertCode(world.run(claim("s2", 1)), ErrorCode.NOT_OWNER);
    release(world, "s1");
    assertCode(world.run(claim("s2", 1)), ErrorCode.SEQUENCE_MISORDERED);
  });

  it("count from the beginning in a server's next incarnation", () => {
    const world = servers("s1");
    world.ok(claim("s1", 70));
    world.register("s1", 2, { foreign: true });
    world.ok(store(1, "a", { nodeIncarnation: 2, epoch: 2 }));
    world.ok(claim("s1", 2, { key: "other", nodeIncarnation: 2 }));
  });

  it("are not ordered without a number, or below cluster version 13", () => {
    const old = new World({ nodes: [], level: 12 });
    old.register("s1", 1, { foreign: true, leaseMs: 5_000, handsOverKeys: true });
    assert.deepEqual([old.machine.node("s1")?.leaseMs, old.machine.node("s1")?.handsOverKeys], [0, false]);
    for (const [world, late] of [
      [old, 2],
      [servers("s1"), 0],
    ] as const) {
      for (const command of [claim("s1", 1), store(3, "new"), store(late, "old")]) world.ok(command);
      assert.equal(stateOf(world), "old");
    }
  });

  it("take no key of a group that is denied to the caller, orphaned or not", () => {
    const world = servers();
    for (const name of ["s1", "s2"]) world.register(name, 1, { foreign: true, labels: { group: "mail" } });
    world.ok({ scheduleNode: { node: "s2", cordoned: true } });
    world.ok(claim("s1", 1));
    assertCode(
      world.run(claim("s2", 1, { expectEpoch: 1, deniedGroups: ["mail"] })),
      ErrorCode.PERMISSION_DENIED,
    );
    world.kill("s1");
    assertCode(world.run(claim("s2", 2, { deniedGroups: ["mail"] })), ErrorCode.PERMISSION_DENIED);
    world.ok(claim("s2", 3, { deniedGroups: ["other"] }));
  });
});

describe("the epoch of a resume key", () => {
  it("does not repeat after a release, also within one entry, or after an expiry", () => {
    const world = servers("s1");
    const commands = [
      claim("s1", 0),
      { releaseKey: { ...by("s1"), epoch: 1 } },
      claim("s1", 0, { timeoutMs: 1_000 }),
    ];
    world.ok({ batch: { commands } });
    assert.equal(epochOf(world), 2);
    world.kill("s1");
    world.pass(1_000);
    assert.equal(world.machine.key("k"), undefined);
    world.restart();
    world.register("s2", 1, { foreign: true });
    assert.equal(world.ok(claim("s2", 0)).key?.epoch, 3);
  });

  it("is above those of keys that were released below cluster version 13", () => {
    const world = new World({ nodes: [], level: 12 });
    for (const name of ["s1", "s2"]) world.register(name, 1, { foreign: true });
    world.ok(claim("s1", 0));
    world.ok(claim("s2", 0, { expectEpoch: 1 }));
    release(world, "s2");
    world.ok({ raiseLevel: { level: NEWEST_LEVEL } });
    assert.ok((world.ok(claim("s1", 0)).key?.epoch ?? 0) > 2);
  });

  const copy = { clusterId: "second", uid: UID, level: NEWEST_LEVEL, members: [{ raftId: 1, name: "n1" }] };
  const DATE_MS = Date.UTC(2027, 0, 1);

  /** Restores the same state, and returns the key's next epoch and a lock's next token. */
  function restored(...datesMs: number[]): { epoch: number; token: number } {
    const world = servers("s1");
    world.ok(claim("s1", 1));
    for (const [i, wallMs] of datesMs.entries()) {
      world.index += REVISIONS_PASSED;
      world.ok({ beginAnew: { ...copy, fromSnapshot: true } });
      const node = { name: "s1", incarnation: 2 + i, foreign: true };
      assertCode(world.run({ registerNode: { node } }), ErrorCode.NOT_READY);
      world.ok({ advanceTime: { wallMs } });
      world.ok({ resumeGrants: { now: true, reason: "test" } });
      world.ok({ registerNode: { node } });
    }
    return { epoch: epochOf(world), token: world.index + world.machine.cluster().tokenOffset };
  }

  it("after a second restore of one snapshot is above all that the first can have reached, as is a lock's token", () => {
    const [first, second] = [restored(DATE_MS), restored(DATE_MS + 60_000)];
    assert.deepEqual([second.epoch - first.epoch, second.token - first.token], [60_000_000, 60_000_000]);
  });

  it("grows over a restore under a clock that was set back, as does a lock's token", () => {
    const [first, second] = [restored(DATE_MS), restored(DATE_MS, DATE_MS - 3_600_000)];
    assert.ok(
      second.epoch - first.epoch >= REVISIONS_PASSED && second.token - first.token >= REVISIONS_PASSED,
    );
  });

  it("is new after a recovery, whose lost entries may have moved the key", () => {
    const world = servers("s1");
    world.ok(claim("s1", 1));
    world.ok({ beginAnew: { ...copy, wallMs: DATE_MS } });
    assertCode(world.run(store(2, "stale")), ErrorCode.STALE_EPOCH);
    world.ok({ resumeGrants: { now: true, reason: "test" } });
    world.ok({ registerNode: { node: { name: "s1", incarnation: 2, foreign: true } } });
    assert.ok(epochOf(world) > 1_000 * DATE_MS);
  });
});

describe("the many keys of a dead server", () => {
  it("move in slices with their effects, and one that is claimed does not wait for its slice", () => {
    const world = servers("s1", "s2", "s3");
    claimMany(world);
    const effectId = world.ok(begin(0, "k7")).effect?.effect?.id ?? 0;
    world.kill("s1");
    assert.equal(keysOf(world, "s1"), MANY);
    assertCode(
      world.run({ finishEffect: { node: "s1", nodeIncarnation: 1, effectId } }),
      ErrorCode.LEASE_LOST,
    );
    assert.equal(world.ok(claim("s2", 1, { key: "k1" })).key?.owner, "s2");
    assert.equal(slices(world), 2);
    assert.equal(keysOf(world, "s2") + keysOf(world, "s3"), MANY);
    assert.equal(world.machine.effectsOfKey("k7")[0]?.owner, world.machine.key("k7")?.owner);
    const { keys, to } = [...world.machine.failovers()].at(-1) ?? {};
    assert.deepEqual([keys, to], [MANY, ["s2", "s3"]]);
  });

  it("move in smaller slices if their states are large", () => {
    const world = servers("s1", "s2");
    const state = new Uint8Array(limits.keyStateBytesMax);
    const slice = limits.keyBytesPerEntry / state.length;
    for (let i = 0; i < 3 * slice; i++) world.ok(claim("s1", 0, { key: `k${i}`, state }));
    world.kill("s1");
    const later = (2 * limits.keyBytesPerEntry) / limits.logWindowBytes;
    assert.deepEqual([keysOf(world, "s2"), slices(world), keysOf(world, "s2")], [slice, later, 3 * slice]);
  });

  it("follow its next incarnation in slices", () => {
    const world = servers("s1", "s2");
    claimMany(world);
    world.register("s1", 2, { foreign: true });
    assert.equal(slices(world), 3);
    assert.ok([...world.machine.keysOf("s1")].every(({ ownerIncarnation }) => ownerIncarnation === 2));
    assert.equal(keysOf(world, "s1"), MANY);
  });

  it("start their timeouts without an heir, which another group's servers do not prolong, and go to a later peer", () => {
    const world = servers("s1");
    claimMany(world, 5_000);
    world.kill("s1");
    assert.equal(slices(world), 3);
    const deadlines = () => new Set([...world.machine.keysOf("s1")].map(({ deadlineMs }) => deadlineMs));
    const expected = new Set([world.nowMs + 5_000]);
    world.pass(1_000);
    world.register("stranger", 1, { foreign: true, labels: { group: "other" } });
    assert.deepEqual([slices(world), deadlines()], [0, expected]);
    world.register("s2", 1, { foreign: true });
    assert.deepEqual([slices(world), keysOf(world, "s2")], [3, MANY]);
  });

  it("are not dropped or moved by a late slice once a living server has them", () => {
    const world = servers("s1", "s2");
    world.ok(claim("s1", 1));
    for (const drop of [true, false]) world.ok({ moveKeys: { node: "s1", keys: ["k"], drop } });
    assert.deepEqual([world.machine.key("k")?.owner, epochOf(world)], ["s1", 1]);
  });
});

describe("a transfer of resume keys", () => {
  const handOver = (sequence: number, key = "k") => ({
    handOverKey: { ...by("s1", key), epoch: 1, sequence },
  });

  it("recalls a key from its owner, whose hand-over moves it with its state", () => {
    const world = servers("s1", "s2", "s3");
    world.ok(claim("s1", 1, { state: Buffer.from("a") }));
    assertCode(world.run(handOver(2)), ErrorCode.NO_CHANGE);
    transfer(world, { key: "k", to: "s3", epochBefore: 1 });
    world.ok({ recallKeys: { keys: ["k"] } });
    assert.deepEqual(
      world.eventsOf("key-recalled").map(({ node }) => node),
      ["s1"],
    );
    world.ok(handOver(3));
    assert.deepEqual([world.machine.key("k")?.owner, stateOf(world)], ["s3", "a"]);
    const { state, epochAfter, keysMoved } = [...world.machine.operations()][0]?.items[0] ?? {};
    assert.deepEqual([state, epochAfter, keysMoved], ["moved", 2, 1]);
  });

  it("moves nothing by a hand-over that comes after the owner has claimed the key again", () => {
    const world = servers("s1", "s2");
    world.ok(claim("s1", 1));
    transfer(world, { to: "s2" });
    world.ok(claim("s1", 3));
    assertCode(world.run(handOver(2)), ErrorCode.SEQUENCE_MISORDERED);
  });

  it("leaves the keys that the server gets after its beginning, and all once it is cancelled", () => {
    const world = servers("s1", "s2");
    world.ok(claim("s1", 1));
    transfer(world, {});
    world.ok(claim("s1", 2, { key: "later" }));
    assertCode(world.run(handOver(3, "later")), ErrorCode.NO_CHANGE);
    world.ok({ endOperation: { id: "op", state: "cancelled" } });
    assertCode(world.run(handOver(4)), ErrorCode.NO_CHANGE);
  });

  it("gives the keys of an owner that dies to its target, also a cordoned one", () => {
    const world = servers("s1", "s2", "s3");
    claimMany(world);
    world.ok({ scheduleNode: { node: "s3", cordoned: true } });
    transfer(world, { to: "s3" }, true);
    world.kill("s1");
    slices(world);
    assert.equal(keysOf(world, "s3"), MANY);
  });

  it("sends the new clients of a draining server to its peer", () => {
    const world = servers("s1", "s2");
    world.ok({ scheduleNode: { node: "s1", cordoned: true, draining: true } });
    assert.equal(world.run(claim("s1", 1)).error?.owner?.node, "s2");
    world.kill("s2");
    world.ok(claim("s1", 2));
  });
});

describe("the registration of a file server", () => {
  it("waits for the end of its predecessor if it asks for that, and keeps its lease for the whole incarnation", () => {
    const world = servers();
    const register = (incarnation: number, leaseMs: number) => ({
      registerNode: { node: { name: "s1", incarnation, foreign: true, leaseMs }, afterPredecessor: true },
    });
    world.ok(register(1, 9_000));
    assert.equal(world.ok(register(1, 1_000)).node?.leaseMs, 9_000);
    assertCode(world.run(register(2, 1_000)), ErrorCode.NOT_READY);
    world.kill("s1");
    assert.equal(world.ok(register(2, 1_000)).node?.leaseMs, 1_000);
  });
});

import assert from "node:assert/strict";
import fc from "fast-check";
import { entryPage } from "../../src/coordinator/entry-pages.js";
import { growthOf } from "../../src/replica/growth.js";
import { NEWEST_LEVEL } from "../../src/state/index.js";
import { v1 } from "../../src/wire/index.js";
import { entryBytes } from "../../src/wire/key-entries.js";
import { KEYS_SERVICE_LABEL } from "../../src/wire/server-record.js";
import { repeats, seedOr } from "../soak.js";
import { assertCode, World } from "./harness.js";

const { ErrorCode } = v1;
const SERVER = { foreign: true, handsOverKeys: true, labels: { group: "g" } };

/** The servers s1 and s2, of which s1 has these keys. */
function claimed(keys = ["k"], level = NEWEST_LEVEL) {
  const world = new World({ nodes: [], level });
  for (const name of ["s1", "s2"]) world.register(name, 1, SERVER);
  for (const key of keys) world.ok({ claimKey: { key, node: "s1", nodeIncarnation: 1 } });
  const fence = (key = "k") => {
    const { owner, epoch } = world.machine.key(key) ?? {};
    return { key, node: owner ?? "", nodeIncarnation: 1, epoch: epoch ?? 0 };
  };
  const update = (change: v1.IUpdateKey) =>
    world.run({ updateKey: { ...fence(change.key ?? "k"), ...change } });
  return { world, fence, update };
}

const put = (name: string, length = 1, ttlMs = 0) => ({ name, value: new Uint8Array(length), ttlMs });

describe("the entries of a resume key", () => {
  it("are those of a plain map, through late copies, expiries, moves and restarts", () => {
    // The names of these keys and entries would run together on the disk without a separator.
    const keys = ["k", "k1"];
    const name = fc.constantFrom("", "1", "1a", "a", "é", "\u{1F600}");
    const step = fc.record({
      key: fc.constantFrom(...keys),
      clear: fc.integer({ min: 0, max: 7 }).map((each) => each === 0),
      deletes: fc.array(name, { maxLength: 2 }),
      puts: fc.array(
        fc.tuple(name, fc.nat(9), fc.constantFrom(0, 0, 150)).map((args) => put(...args)),
        { maxLength: 3 },
      ),
      after: fc.constantFrom("copy", "wait", "move", "restart"),
    });
    const property = fc.property(fc.array(step, { maxLength: 20 }), (steps) => {
      const { world, fence } = claimed(keys);
      const models = new Map(
        keys.map((key) => [key, new Map<string, { length: number; untilMs: number }>()]),
      );
      const sent: v1.ICommand[] = [];
      for (const { after, ...change } of steps) {
        const model = models.get(change.key) ?? assert.fail();
        sent.push({ updateKey: { ...fence(change.key), ...change, sequence: sent.length + 1 } });
        world.ok(sent.at(-1) ?? {});
        const nowMs = world.machine.cluster().clusterTimeMs;
        if (change.clear) model.clear();
        for (const each of change.deletes) model.delete(each);
        for (const each of change.puts)
          model.set(each.name, { length: each.value.length, untilMs: nowMs + (each.ttlMs || Infinity) });
        if (after === "copy") for (const copy of sent) world.run(copy);
        if (after === "move")
          world.ok({
            handOverKey: { ...fence(change.key), to: fence(change.key).node === "s1" ? "s2" : "s1" },
          });
        if (after === "restart") world.restart();
        if (after === "wait") {
          const dueMs = (world.nowMs += 100);
          for (const due of world.machine.due(dueMs, 100)) world.ok(due);
          for (const each of models.values())
            for (const [entry, { untilMs }] of each) if (untilMs <= dueMs) each.delete(entry);
        }
        for (const [key, each] of models) {
          const wanted = [...each.keys()]
            .sort()
            .map((entry): [string, number] => [entry, each.get(entry)?.length ?? 0]);
          const got = entryPage(world.machine, key, "").entries.map((entry) => [
            entry.name,
            entry.value?.length,
          ]);
          const { entryCount, entryBytes: bytes } = world.machine.key(key) ?? {};
          assert.deepEqual(
            [got, entryCount, bytes],
            [wanted, wanted.length, wanted.reduce((sum, entry) => sum + entryBytes(...entry), 0)],
          );
        }
      }
      for (const key of keys) world.ok({ releaseKey: fence(key) });
      world.restart();
    });
    fc.assert(property, { seed: seedOr(1), numRuns: repeats(100, 5_000) });
  });

  it("are written to the disk only when they change, and not when their key moves", () => {
    const { world, fence, update } = claimed();
    update({ puts: Array.from({ length: 10 }, (_, i) => put(`large/${i}`, 60_000)) });
    world.flush();
    update({ puts: [put("small")] });
    world.ok({ handOverKey: { ...fence(), to: "s2" } });
    const written = world.machine.takeDirty().reduce((sum, { value }) => sum + (value?.length ?? 0), 0);
    assert.ok(written < 1_000, `${written} bytes`);
    assert.ok((world.machine.usage().keyBytesByServer.get("s2") ?? 0) > 600_000);
  });

  it("are changed all or not at all, and count as growth only for what they add", () => {
    const { world, fence, update } = claimed();
    update({ puts: [put("a", 100)] });
    assertCode(update({ deletes: ["a"], puts: [put("b", 65_537)] }), ErrorCode.LIMIT_EXCEEDED);
    assert.equal(world.machine.key("k")?.entryBytes, entryBytes("a", 100));
    const growth = (change: v1.IUpdateKey) =>
      growthOf(v1.Command.encode({ updateKey: { ...fence(), ...change } }).finish(), world.machine).bytes;
    const changes = [
      { puts: [put("a", 101)] },
      { deletes: ["a"], puts: [put("b", 100)] },
      { clear: true, puts: [put("b", 100)] },
    ];
    assert.deepEqual(changes.map(growth), [1, 0, 0]);
  });

  it("go to an heir that rings their key's alarm", () => {
    const keys = Array.from({ length: 20 }, (_, i) => `k${i}`);
    const { world, update } = claimed(keys);
    world.register("on-keys", 1, { ...SERVER, labels: { ...SERVER.labels, ...KEYS_SERVICE_LABEL } });
    world.register("caller", 1, { ...SERVER, callsOnly: true });
    for (const key of keys.slice(10)) update({ key, setsAlarm: true, alarmMs: 5 });
    world.ok({ nodeDown: { node: "s1", incarnation: 1 } });
    const heirsOf = (some: string[]) =>
      [...new Set(some.map((key) => world.machine.key(key)?.owner ?? ""))].sort();
    assert.deepEqual([heirsOf(keys.slice(0, 10)), heirsOf(keys.slice(10))], [["on-keys", "s2"], ["s2"]]);
  });

  it("keep a key with an alarm from expiring, and are rejected below cluster version 15", () => {
    const { world, fence, update } = claimed();
    world.ok({ claimKey: { ...fence(), ttlMs: 1_000 } });
    update({ setsAlarm: true, alarmMs: 5, idleMs: 7 });
    assert.deepEqual([world.machine.key("k")?.ttlMs, world.machine.key("k")?.expiresMs], [1_000, 0]);
    update({ setsAlarm: true });
    assert.ok(world.machine.key("k")?.expiresMs);
    assertCode(claimed(["k"], 14).update({}), ErrorCode.UNSUPPORTED_VERSION);
  });
});

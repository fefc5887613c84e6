import assert from "node:assert/strict";
import { setImmediate as turn } from "node:timers/promises";
import fc from "fast-check";
import { Holding } from "../../../src/client/holding.js";
import { type Entries, processRuntime } from "../../../src/client/index.js";
import { ObjectStorage } from "../../../src/client/keys/objects/object-storage.js";
import type { v1 } from "../../../src/wire/index.js";
import { repeats, seedOr } from "../../soak.js";

/** A storage whose commits end when the test says so. `stored` is what the cluster would have. */
function opened() {
  const runtime = processRuntime();
  const holding = new Holding(runtime.clock, "k");
  const stored = new Map<string, unknown>();
  const inFlight: ((succeeds: boolean) => void)[] = [];
  const apply = ({ clear, deletes, puts }: v1.IUpdateKey) => {
    if (clear) stored.clear();
    for (const name of deletes ?? []) stored.delete(name);
    for (const { name, value } of puts ?? []) stored.set(name ?? "", JSON.parse(String(value)));
  };
  const commit = (update: v1.IUpdateKey) =>
    new Promise<void>((resolve, reject) =>
      inFlight.push((succeeds) => (succeeds ? resolve(apply(update)) : reject(new Error("failed")))),
    );
  const host = { key: "k", runtime, emptyMs: 1, commit, onAlarm() {}, onFailed: holding.lose.bind(holding) };
  return { storage: new ObjectStorage(host, holding), holding, stored, inFlight };
}

const sorted = (map: Map<string, unknown>, prefix = "") =>
  [...map].filter(([name]) => name.startsWith(prefix)).sort(([a], [b]) => (a < b ? -1 : 1));

describe("an object's entries", () => {
  it("behave as a Map does, and no result comes before the commit of all that it saw", async () => {
    const name = fc.constantFrom("", "a", "a/1", "a/2", "b", "b/1");
    const operation = fc.tuple(
      fc.constantFrom("set", "set", "set", "delete", "range", "sweep", "clear", "throw"),
      name,
      fc.nat(99),
    );
    const step = fc.oneof(
      fc.array(operation, { maxLength: 4 }),
      fc.constantFrom("commit", "commit", "commit", "commit", "fail"),
    );
    const property = fc.asyncProperty(fc.array(step, { maxLength: 25 }), async (steps) => {
      const { storage, holding, stored, inFlight } = opened();
      let model = new Map<string, unknown>();
      /** The states that the cluster has had. Each result must rest on one of them, or on one that a commit has passed over. */
      const states = [JSON.stringify([])];
      const faults: unknown[] = [];
      const ended: Promise<unknown>[] = [];
      for (const each of [...steps, "commit", "commit"]) {
        if (typeof each === "string") inFlight.shift()?.(each === "commit");
        else if (holding.isLive) {
          const draft = new Map(model);
          const change = (entries: Entries) => {
            for (const [kind, key, value] of each) {
              if (kind === "set") entries.set(key, draft.set(key, value).get(key));
              if (kind === "delete") assert.equal(entries.delete(key), draft.delete(key));
              if (kind === "range") assert.deepEqual([...entries.entries(key)], sorted(draft, key));
              if (kind === "sweep")
                for (const found of entries.keys(key))
                  assert.ok(entries.delete(found) && draft.delete(found));
              if (kind === "sweep") assert.deepEqual(sorted(draft, key), []);
              if (kind === "clear") for (const map of [entries, draft]) map.clear();
              if (kind === "throw") throw new RangeError("a mistake");
            }
            assert.deepEqual([entries.size, [...entries]], [draft.size, sorted(draft)]);
            model = draft;
          };
          const result = storage.update(change);
          const seen = states.push(JSON.stringify(sorted(model))) - 1;
          const check = () => states.includes(JSON.stringify(sorted(stored)), seen) || faults.push("early");
          ended.push(
            result.then(check, (error: Error) =>
              error instanceof RangeError ? check() : error.message === "failed" || faults.push(error),
            ),
          );
        }
        await turn();
        assert.ok(inFlight.length <= 1);
        if (holding.isLive) assert.deepEqual([...storage.entries], sorted(stored));
      }
      await Promise.all(ended);
      assert.deepEqual(faults, []);
      if (holding.isLive) assert.deepEqual(sorted(stored), sorted(model));
    });
    await fc.assert(property, { seed: seedOr(1), numRuns: repeats(300, 20_000) });
  });

  const mistakes: [RegExp, (entries: Entries, storage: ObjectStorage) => unknown][] = [
    [/has returned a promise/, async (entries) => entries.set("b", await Promise.resolve(1))],
    [/inside a change/, (_, storage) => storage.update(() => {})],
    [/a JSON value/, (entries) => entries.set("b", undefined)],
    [/JSON cannot hold/, (entries) => entries.set("b", { list: [new Map()] })],
    [/JSON cannot hold/, (entries) => entries.set("b", Number.NaN)],
    [/JSON cannot hold/, (entries) => entries.set("b", { bytes: Buffer.of(1) })],
    [/name is 1: a string/, (entries) => entries.set(1 as never, 1)],
    [/write ttlMs/, (entries) => entries.set("b", 1, { ttl: 5 } as never)],
  ];
  for (const [message, mistake] of mistakes)
    it(`change nothing, and say: ${message.source}`, async () => {
      const { storage, inFlight } = opened();
      await assert.rejects(
        storage.update((entries) => mistake(entries.set("a", 1), storage)),
        message,
      );
      assert.deepEqual([await storage.update((entries) => entries.size), inFlight], [0, []]);
    });

  it("are copies, and a change's view of them ends with it", async () => {
    const { storage, inFlight } = opened();
    const list = [1];
    const kept = storage.update((entries) => entries.set("a", list));
    list.push(2);
    await turn();
    inFlight.shift()?.(true);
    const entries = await kept;
    storage.entries.get<number[]>("a")?.push(3);
    assert.deepEqual(storage.entries.get("a"), [1]);
    assert.throws(() => entries.set("b", 1), /after it has returned/);
  });
});

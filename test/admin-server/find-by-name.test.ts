import assert from "node:assert/strict";
import { subjectOf } from "../../src/access/subject.js";
import { View } from "../../src/access/views.js";
import { findLocksAndKeys } from "../../src/admin-server/find-by-name.js";
import { NEWEST_LEVEL } from "../../src/state/index.js";
import { guid, World } from "../state/harness.js";

const KEYS = 22_000;
const LOCKS = 6_000;
const SLICE_MAX = 5_000;

describe("the search for locks and keys", function () {
  this.timeout(30_000);
  let world: World;
  let examined = 0;

  const claim = (key: string) => world.ok({ claimKey: { key, node: "kv", nodeIncarnation: 1 } });
  function* counted<Item>(items: Iterable<Item>): Iterable<Item> {
    for (const item of items) {
      examined += 1;
      yield item;
    }
  }

  before(() => {
    world = new World({ level: NEWEST_LEVEL });
    world.register("kv", 1, { foreign: true });
    // The first in order come last.
    for (let i = KEYS - 1; i >= 0; i--) claim(`job/${i}`);
    for (let i = 0; i < LOCKS; i++)
      world.ok({
        acquireLock: { claim: { id: guid(`${i}`), name: `job/${i}`, timeoutMs: 5_000, node: "n1" } },
      });
    const { machine } = world;
    const [keyHeads, lockClaims] = [machine.keyHeads.bind(machine), machine.lockClaims.bind(machine)];
    machine.keyHeads = (node) => counted(keyHeads(node));
    machine.lockClaims = () => counted(lockClaims());
  });

  /** Also asserts that it has yielded in time. `meanwhile` runs at each yield. */
  async function find(text: string, meanwhile = () => {}) {
    const slices: number[] = [];
    const pause = async () => {
      slices.push(examined);
      examined = 0;
      meanwhile();
    };
    const reply = await findLocksAndKeys(world.machine, text, new View(subjectOf({}), () => []), pause);
    await pause();
    // One slice has the last locks and the first keys.
    assert.ok(slices.length > KEYS / SLICE_MAX && Math.max(...slices) < 2 * SLICE_MAX, slices.join());
    return { ...reply, names: (reply.keys ?? []).map(({ key }) => key?.key) };
  }

  it("yields after each slice, whether all names match or none", async () => {
    const all = await find("");
    const sorted = Array.from({ length: KEYS }, (_, i) => `job/${i}`).sort();
    assert.deepEqual([all.keysFound, all.locksFound, all.locks?.length], [KEYS, LOCKS, 50]);
    assert.deepEqual(all.names, sorted.slice(0, 50));
    const none = await find("absent");
    assert.deepEqual([none.keysFound, none.locksFound], [0, 0]);
  });

  it("finds a name in any case, and leaves out a key that is released while it yields", async () => {
    const key = `job/${KEYS - 1}`;
    assert.deepEqual((await find(key.toUpperCase())).names, [key]);
    let yields = 0;
    const release = () => {
      if (++yields === 3) world.ok({ releaseKey: { key, node: "kv", nodeIncarnation: 1, epoch: 1 } });
    };
    const { names, keysFound } = await find(key, release);
    assert.deepEqual([keysFound, names], [1, []]);
  });

  it("finds a lock by its long form, and by a name with a space behind it", async () => {
    world.ok({ acquireLock: { claim: { id: guid("of ca"), share: "ca", name: "cron", timeoutMs: 5_000 } } });
    const found = async (text: string) => (await find(text)).locks?.map(({ lock }) => lock?.name)[0];
    assert.equal(await found("ca:/.locks/cron"), "cron");
    assert.equal(await found(".cluster:/.locks/job/7"), "job/7");
    assert.equal(await found(".cluster:/.locks/cron"), undefined);
    assert.equal(await found("cron "), "cron");
  });

  it("finds a name in any Unicode form, and by a part that ends with a sigma", async () => {
    const spellings = ["cafe\u0301", "caf\u00e9"];
    for (const name of [...spellings, "ΟΔΟΣΑ"]) {
      claim(name);
      world.ok({ acquireLock: { claim: { id: guid(name), name, timeoutMs: 5_000, node: "n1" } } });
    }
    for (const text of spellings) {
      const { names, locksFound } = await find(text.toUpperCase());
      assert.deepEqual([names, locksFound], [spellings, 2]);
    }
    assert.deepEqual((await find("ΟΔΟΣ")).names, ["ΟΔΟΣΑ"]);
  });
});

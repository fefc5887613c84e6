import assert from "node:assert/strict";
import type { KvStore, Scheduler, WriteOp } from "../../../src/runtime/index.js";
import { openJournalOn } from "../../../src/storage/journal/open-journal.js";
import { Prng } from "../../../src/testing/sim/prng.js";
import { type DirectoryWorld, SimDirectory } from "../../../src/testing/sim/sim-directory.js";
import { SimSpace } from "../../../src/testing/sim/sim-space.js";
import { seedOr } from "../../soak.js";

const SEED = seedOr(11);
const SEGMENT_BYTES = 2 * 1024;

type Model = ReadonlyMap<string, string>;

async function contents(store: KvStore): Promise<Model> {
  const view = store.iterate(Buffer.from([1]), Buffer.from([0xff]));
  const pairs = await view.next(1e6, 1e9);
  await view.close();
  return new Map(pairs.map(([key, value]) => [Buffer.from(key).toString(), Buffer.from(value).toString()]));
}

function sameAs(a: Model, b: Model): boolean {
  return a.size === b.size && [...a].every(([key, value]) => b.get(key) === value);
}

/** What the store should hold after each batch, and which of them was acknowledged as durable last. */
interface Life {
  readonly history: Model[];
  durable: number;
}

/** Writes a batch that is drawn at random; resolves when it was answered, with false for an error. */
function step(store: KvStore, random: Prng, life: Life): Promise<boolean> {
  const ops: WriteOp[] = [];
  const next = new Map(life.history.at(-1));
  for (let i = 1 + random.below(6); i > 0; i--) {
    const key = `key ${random.below(60)}`;
    if (random.chance(1 / 3)) {
      ops.push({ type: "del", key: Buffer.from(key) });
      next.delete(key);
    } else {
      const value = `${life.history.length}`.padEnd(random.below(random.chance(1 / 9) ? 3000 : 200), "-");
      ops.push({ type: "put", key: Buffer.from(key), value: Buffer.from(value) });
      next.set(key, value);
    }
  }
  const at = life.history.push(next) - 1;
  const sync = random.chance(2 / 3);
  return new Promise((resolve) =>
    store.write(ops, { sync }, (error) => {
      if (error === null && sync) life.durable = at;
      resolve(error === null);
    }),
  );
}

/** Without real time: a timer is some turns of the event loop. */
const scheduler: Scheduler = {
  soon: (run) => void setImmediate(run),
  after(delayMs, run) {
    let turns = Math.ceil(delayMs / 25);
    const turn = (): void => void (turns-- > 0 ? setImmediate(turn) : turns === -1 && run());
    setImmediate(turn);
    return { cancel: () => void (turns = -1) };
  },
};

function open(directory: SimDirectory, prng: Prng, world: Partial<DirectoryWorld> = {}): KvStore {
  const sound = { prng, space: new SimSpace(), syncFails: () => false };
  const files = directory.files({ ...sound, later: (_, run) => void setImmediate(run), ...world });
  return openJournalOn({ folder: SimDirectory.PATH, files, scheduler }, { segmentBytes: SEGMENT_BYTES });
}

/** What a crash left, and what had been written and acknowledged by then. */
interface Crash {
  readonly folder: SimDirectory;
  readonly life: Life;
}

/** Opens it, and answers what it holds: a moment of its past, never older than what it acknowledged. */
async function restart({ folder, life }: Crash, prng: Prng): Promise<Model> {
  const store = open(folder, prng);
  const found = await contents(store);
  await store.close();
  const place = life.history.findLastIndex((model) => sameAs(model, found));
  assert(place >= life.durable, `acknowledged ${life.durable}, came back at ${place}`);
  return found;
}

describe(`the journal on a disk that promises no more than POSIX (SEED=${SEED})`, () => {
  it("opens after a kill or a power failure at every call, from its making on, and has all that it acknowledged", async () => {
    const prng = Prng.fromSeed(SEED);
    let start: Crash = { folder: new SimDirectory(), life: { history: [new Map()], durable: 0 } };
    const reached = { crashes: 0, lost: 0, merged: 0 };
    for (let lived = 0; lived < 6; lived++) {
      const { folder } = start;
      const life = { ...start.life };
      const crashes: Crash[] = [];
      const changed = (): void => {
        for (const powerLost of [true, prng.chance(0.5)])
          crashes.push({
            folder: folder.afterCrash(powerLost, prng),
            life: { ...life, history: [...life.history] },
          });
      };
      const store = open(folder, prng, { changed });
      Object.assign(life, { history: [await contents(store)], durable: 0 });
      for (let steps = 40; steps > 0; steps--) {
        const responded = step(store, prng, life);
        if (prng.chance(2 / 3)) assert(await responded);
      }
      await store.close();
      const next = prng.pick(crashes.slice(crashes.length >> 1));
      start = { ...next, folder: next.folder.afterCrash(false, prng) };
      for (const crash of crashes) {
        const names = [...crash.folder.names.keys()];
        const found = await restart(crash, prng);
        // What a start has shown is acted on, so it stays.
        await restart(
          { folder: crash.folder.afterCrash(true, prng), life: { history: [found], durable: 0 } },
          prng,
        );
        reached.crashes++;
        if (!sameAs(found, crash.life.history.at(-1) as Model)) reached.lost++;
        if (names.some((name) => name.endsWith(".table") && Number.parseInt(name, 10) > 4)) reached.merged++;
      }
    }
    for (const [situation, times] of Object.entries(reached))
      assert(times >= 100, `${situation}: ${times} times`);
  });

  it("does not trust a second sync of the pages of one that failed", async () => {
    const prng = Prng.fromSeed(SEED);
    for (let failing = 1; failing <= 80; failing++) {
      const directory = new SimDirectory();
      const life: Life = { history: [new Map()], durable: 0 };
      let syncs = 0;
      try {
        const store = open(directory, prng, { syncFails: () => ++syncs === failing });
        while (await step(store, prng, life));
        await store.close();
      } catch (error) {
        assert.match(String(error), /EIO|reports errors/);
      }
      // The host stays up: the start reads from the page cache. Then the power fails.
      const found = await restart({ folder: directory, life }, prng);
      await restart(
        { folder: directory.afterCrash(true, prng), life: { history: [found], durable: 0 } },
        prng,
      );
    }
  });
});

import assert from "node:assert/strict";
import {
  cpSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  truncateSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Prng } from "../../../src/testing/sim/prng.js";
import { isDamage } from "../../../src/storage/index.js";
import { realScheduler } from "../../../src/runtime/scheduler.js";
import { realFiles } from "../../../src/storage/journal/files.js";
import { openJournal, openJournalOn } from "../../../src/storage/journal/open-journal.js";
import { batch, change, conf, entry, opened, settled, stateOf } from "../fixtures.js";
import { seedOr } from "../../soak.js";

const SEED = seedOr(3);
const PLACES = Number(process.env["PLACES"] ?? 60);
const SEGMENT_BYTES = 64 * 1024;
const ENTRIES = 1200;

/** Without a thread: a start takes a fraction of the time. */
function openHere(directory: string, segmentBytes: number) {
  mkdirSync(directory, { recursive: true });
  return openJournalOn({ folder: directory, files: realFiles, scheduler: realScheduler }, { segmentBytes });
}

/** A member's directory with tables and several segments, as a killed process leaves it. */
async function filled(directory: string): Promise<void> {
  const live = `${directory}-live`;
  const { storage } = await opened(await openJournal(live, { segmentBytes: SEGMENT_BYTES }));
  for (let index = 1; index <= ENTRIES; index++) {
    const hardState = { term: 1, vote: 1, commit: index - 1 };
    await settled((done) =>
      storage.persist(batch(index, { hardState, entries: [entry(index, 1, "x".repeat(300))] }), done),
    );
    storage.writeState(
      [change(`key ${index % 400}`, `value ${index}`)],
      { index, term: 1, confState: conf(1) },
      () => undefined,
    );
    if (index === 400) storage.compactLog(300, 1);
  }
  await storage.idle();
  cpSync(live, directory, { recursive: true });
  await storage.close();
}

/** All that a member goes by, as text. */
async function contents(directory: string): Promise<string> {
  const kv = openHere(directory, SEGMENT_BYTES);
  try {
    const { storage, durable } = await opened(kv);
    const entries = durable.entries.map(({ index, term, data }) => [
      index,
      term,
      Buffer.from(data).toString(),
    ]);
    const state = await stateOf(storage);
    await storage.idle();
    return JSON.stringify([{ ...durable, entries }, state]);
  } finally {
    await kv.close();
  }
}

async function readAll(directory: string): Promise<void> {
  const store = openHere(directory, SEGMENT_BYTES);
  const view = store.iterate(Buffer.from([1]), Buffer.from([0xff]));
  try {
    while ((await view.next(1000, 1e6)).length > 0);
  } finally {
    await view.close();
    await store.close();
  }
}

describe("damage to a journal's folder", function () {
  this.timeout(120_000);
  const base = mkdtempSync(join(tmpdir(), "holdfast-journal-damage-"));
  const whole = join(base, "whole");
  let expected = "";
  const copy = (): string => {
    const directory = join(base, "copy");
    rmSync(directory, { recursive: true, force: true });
    cpSync(whole, directory, { recursive: true });
    return directory;
  };

  before(async () => {
    await filled(whole);
    const names = readdirSync(whole);
    assert(
      names.some((name) => name.endsWith(".table")),
      "there is a table",
    );
    assert(names.filter((name) => name.endsWith(".journal")).length > 1, "there are segments");
    expected = await contents(copy());
  });
  after(() => rmSync(base, { recursive: true, force: true }));

  it(`one changed byte is refused, or changes nothing: ${PLACES} places in all files (SEED=${SEED})`, async () => {
    const random = Prng.fromSeed(SEED);
    const names = readdirSync(whole).filter((name) => statSync(join(whole, name)).size > 0);
    let rejected = 0;
    for (let place = 0; place < PLACES; place++) {
      const directory = copy();
      const name = names[place % names.length] as string;
      const bytes = readFileSync(join(directory, name));
      const at = random.below(bytes.length);
      bytes[at] = (bytes[at] as number) ^ (1 + random.below(255));
      writeFileSync(join(directory, name), bytes);
      const found = await contents(directory).catch((error: unknown) => {
        assert(isDamage(error), `${name}, byte ${at}: ${String(error)}`);
        rejected++;
        return expected;
      });
      assert(found === expected, `${name}, byte ${at}: opened with other data`);
    }
    assert(rejected > PLACES / 4, `${rejected} refused`);
  });

  it("is noticed while tables are merged, and ends the writing", async () => {
    const directory = join(base, "merged");
    const store = openHere(directory, 8 * 1024);
    const write = (i: number) =>
      settled((done) =>
        store.write(
          [{ type: "put", key: Buffer.from(`k${i}`), value: Buffer.alloc(700, 1) }],
          { sync: true },
          done,
        ),
      );
    const firstTable = () => readdirSync(directory).find((name) => name.endsWith(".table"));
    let i = 0;
    while (firstTable() === undefined) await write(i++);
    const table = join(directory, firstTable() as string);
    const bytes = readFileSync(table);
    bytes[100] = (bytes[100] as number) ^ 1;
    writeFileSync(table, bytes);
    const writing = async () => {
      for (const last = i + 2000; i < last; i++) await write(i);
    };
    await assert.rejects(writing(), isDamage);
    await store.close();
    await assert.rejects(readAll(directory), isDamage);
  });

  it("a file that is missing, cut in half or reads as zeros from its middle on is refused", async () => {
    for (const name of readdirSync(whole).filter((each) => each !== "LOCK")) {
      const { size } = statSync(join(whole, name));
      const used = readFileSync(join(whole, name)).findLastIndex((byte) => byte !== 0) + 1;
      if (used === 0) continue;
      const harms: [string, (file: string) => void][] = [
        ["missing", (file) => rmSync(file)],
        ["cut", (file) => truncateSync(file, used >> 1)],
        [
          "zeros",
          (file) => {
            truncateSync(file, used >> 1);
            truncateSync(file, size);
          },
        ],
      ];
      for (const [what, harm] of harms) {
        const directory = copy();
        harm(join(directory, name));
        await assert.rejects(contents(directory), isDamage, `${name}: ${what}`);
      }
    }
  });
});

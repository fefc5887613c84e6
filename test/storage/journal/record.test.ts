import assert from "node:assert/strict";
import { type WriteOp } from "../../../src/runtime/index.js";
import { Prng } from "../../../src/testing/sim/prng.js";
import { pairsOf } from "../../../src/storage/journal/entries.js";
import { frameRecord, scanRecords, SECTOR } from "../../../src/storage/journal/record.js";
import { seedOr } from "../../soak.js";

const SEED = seedOr(7);
const random = Prng.fromSeed(SEED);

function put(value: Uint8Array): WriteOp {
  return { type: "put", key: Buffer.from("k"), value };
}

/** A segment with one record for each value, and zeros behind them. */
function segment(values: readonly Uint8Array[], bytes = 64 * 1024): { whole: Buffer; ends: number[] } {
  const whole = Buffer.alloc(bytes);
  const ends: number[] = [];
  let at = 0;
  for (const [i, value] of values.entries()) {
    at += frameRecord(i + 1, [put(value)]).copy(whole, at);
    ends.push(at);
  }
  return { whole, ends };
}

function valuesOf(bytes: Buffer): string[] {
  return scanRecords(bytes).records.map(({ body }) => pairsOf(body)[0]?.[1].toString("hex") ?? "");
}

describe("records of the journal", () => {
  it("come back as they were written, whatever their length", () => {
    for (let length = 0; length < 3 * SECTOR; length++) {
      const value = random.bytes(length);
      const { whole } = segment([value], 8 * SECTOR);
      assert.deepEqual(valuesOf(whole), [Buffer.from(value).toString("hex")], `${length} bytes`);
      assert.equal(scanRecords(whole).damaged, false);
    }
  });

  it("show every changed byte: none is taken for a write that was cut short", () => {
    // Zeros as values, since those are what a place looks like that was never written.
    const { whole, ends } = segment([
      Buffer.alloc(900),
      Buffer.from("x"),
      Buffer.alloc(2000),
      Buffer.alloc(5),
    ]);
    const values = valuesOf(whole);
    const end = ends.at(-1) as number;
    for (let at = 0; at < end; at++) {
      const changed = Buffer.from(whole);
      changed[at] = (changed[at] as number) ^ (1 + random.below(255));
      const { records, damaged } = scanRecords(changed);
      if (!damaged) assert.deepEqual([records.length, valuesOf(changed)], [4, values], `byte ${at}`);
    }
  });

  it("do not care for a changed byte where nothing was written", () => {
    const { whole, ends } = segment([Buffer.alloc(900), Buffer.from("x")]);
    for (let at = ends.at(-1) as number; at < whole.length; at += 1 + random.below(50)) {
      const changed = Buffer.from(whole);
      changed[at] = 1 + random.below(0x4b);
      assert.deepEqual(
        [scanRecords(changed).damaged, valuesOf(changed)],
        [false, valuesOf(whole)],
        `byte ${at}`,
      );
    }
  });

  it("end before a write of which any sectors are missing", () => {
    const { whole, ends } = segment([Buffer.from("a"), random.bytes(3000)]);
    const [begin, end] = ends as [number, number];
    const sectors = (end - begin) / SECTOR;
    for (let missing = 1; missing < 2 ** sectors; missing++) {
      const torn = Buffer.from(whole);
      for (let i = 0; i < sectors; i++)
        if ((missing >> i) & 1) torn.fill(0, begin + i * SECTOR, begin + (i + 1) * SECTOR);
      const { records, damaged } = scanRecords(torn);
      assert.deepEqual([records.length, damaged], [1, false], `missing ${missing.toString(2)}`);
    }
  });

  it("that follow a missing one are damage: each was on the disk before the next was written", () => {
    const { whole, ends } = segment([Buffer.from("a"), Buffer.from("b"), Buffer.from("c")]);
    whole.fill(0, ends[0], ends[1]);
    assert.equal(scanRecords(whole).damaged, true);
  });

  it("are damaged where a file ends inside one: segments never get shorter", () => {
    const { whole, ends } = segment([Buffer.from("a"), random.bytes(3000)]);
    for (let length = (ends[0] as number) + 1; length < (ends[1] as number); length += 100) {
      const { records, damaged } = scanRecords(whole.subarray(0, length));
      assert.deepEqual([records.length, damaged], [1, true], `${length} bytes`);
    }
  });

  it("never end in anything but a result, whatever the bytes are", () => {
    for (let i = 0; i < 300; i++) {
      const { whole } = segment([random.bytes(random.below(2000)), random.bytes(random.below(2000))], 8192);
      for (let k = 0; k < 20; k++) whole[random.below(whole.length)] = random.below(256);
      scanRecords(whole);
    }
  });
});

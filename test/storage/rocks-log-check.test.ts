import assert from "node:assert/strict";
import { Prng } from "../../src/testing/sim/prng.js";
import { crc32c } from "../../src/storage/rocksdb/rocks-crc.js";
import { checkLog, type LogEnd, type LogFile } from "../../src/storage/rocksdb/rocks-log-check.js";
import { seedOr } from "../soak.js";
import { batchBytes, recordBytes } from "./log-writer.js";

const SEED = seedOr(1);
const LOGS = Number(process.env["LOGS"] ?? 100);
const SPACE_BYTES = 100_000;
const SECTOR_BYTES = 512;
const BLOCK_BYTES = 32_768;

interface Written {
  readonly file: number;
  readonly start: number;
  readonly end: number;
  /** Its number when it was synced, else 0. */
  readonly synced: number;
}

/** Logs as a node writes them, the last of them with room behind it; every batch in its place. */
class WrittenLog {
  readonly files: LogFile[] = [];
  readonly batches: Written[] = [];
  readonly #lastSequence: number;

  constructor(readonly random: Prng) {
    let sequence = 1 + random.below(1000);
    this.#lastSequence = sequence - 1;
    let synced = random.below(600);
    for (let file = 0; file <= random.below(2); file++) {
      let log = Buffer.alloc(0);
      for (let left = 1 + random.below(30); left > 0; left--) {
        const number = random.below(3) > 0 ? ++synced : 0;
        const long = random.below(8) === 0 ? 70_000 : 900;
        const value = random.bytes(random.below(long)).map((byte) => byte || 1);
        const start = log.length;
        log = Buffer.concat([log, recordBytes(batchBytes(sequence, value, number), start)]);
        sequence += number > 0 ? 2 : 1;
        this.batches.push({ file, start, end: log.length, synced: number });
      }
      this.files.push({ name: `${file}.log`, bytes: log });
    }
    const last = this.files.pop() as LogFile;
    this.files.push({ ...last, bytes: Buffer.concat([last.bytes, Buffer.alloc(SPACE_BYTES)]) });
  }

  /** The last batch that was acknowledged with all before it, when all or all but the last were. */
  acknowledged(isLastInFlight: boolean): number {
    const { batches } = this;
    const end = isLastInFlight ? batches.length - 1 : batches.length;
    return batches.slice(0, end).findLastIndex(({ synced }) => synced > 0);
  }

  /**
   * Each sector behind a batch stands on the disk as it was at some moment since, or as zeros. Answers where the first batch
   * begins that lost something.
   */
  losePower(durable: number): LogEnd | null {
    const later = this.batches.slice(durable + 1);
    let gap: LogEnd | null = null;
    for (const [i, { file, start, end }] of later.entries()) {
      const { bytes } = this.files[file] as LogFile;
      for (let at = start; at < end; ) {
        const sectorEnd = at - (at % SECTOR_BYTES) + SECTOR_BYTES;
        if (this.random.below(5 + i) === 0 && bytes.subarray(at, end).some((byte) => byte !== 0)) {
          bytes.fill(0, at, Math.min(sectorEnd, bytes.length));
          gap ??= { file, at: start };
        }
        at = sectorEnd;
      }
    }
    return gap;
  }

  isEmptyFrom({ file, at }: LogEnd): boolean {
    return this.files
      .slice(file)
      .every(({ bytes }, i) => bytes.subarray(i === 0 ? at : 0).every((byte) => !byte));
  }

  check(witness: number) {
    return checkLog(this.files, { lastSequence: this.#lastSequence, acknowledged: witness });
  }
}

describe("the check of RocksDB's log", () => {
  it("computes the checksum that the engine does", () => {
    const bytes = Buffer.from("x123456789");
    assert.equal(crc32c(bytes, 1, bytes.length), 0xe3069283);
  });

  it(`finds nothing in a sound log (SEED=${SEED})`, () => {
    const random = Prng.fromSeed(SEED);
    for (let i = 0; i < 50; i++) assert.equal(new WrittenLog(random).check(0), null);
  });

  it(`refuses a log in which any acknowledged byte has changed (SEED=${SEED})`, () => {
    const random = Prng.fromSeed(SEED);
    for (let i = 0; i < LOGS; i++) {
      const log = new WrittenLog(random);
      const index = log.acknowledged(false);
      const last = log.batches[index];
      const target = log.batches[random.below(Math.max(1, index + 1))];
      if (last === undefined || target === undefined) continue;
      const { bytes } = log.files[target.file] as LogFile;
      const at = target.start + random.below(target.end - target.start);
      const isLast = target === log.batches.at(-1);
      // In the last record a wrong length looks like a write that was cut off; only the count beside the log tells.
      const witness = isLast ? last.synced : 0;
      bytes[at] = (bytes[at] as number) ^ (1 + random.below(255));
      const found = log.check(witness);
      assert(found !== null, `log ${i}: byte ${at} of ${target.file}`);
      if (isLast && !("why" in found)) continue;
      assert("why" in found, `log ${i}: byte ${at} of ${target.file}: ${JSON.stringify(found)}`);
    }
  });

  it(`opens what a power failure leaves, up to the first gap behind what was acknowledged (SEED=${SEED})`, () => {
    const random = Prng.fromSeed(SEED);
    let cuts = 0;
    for (let i = 0; i < LOGS; i++) {
      const log = new WrittenLog(random);
      const index = log.acknowledged(true);
      const kept = log.batches[index];
      const witness = kept === undefined ? 0 : kept.synced - random.below(3);
      const gap = log.losePower(index);
      const found = log.check(Math.max(0, witness));
      if (found === null) {
        assert(gap === null || log.isEmptyFrom(gap), `log ${i}`);
        continue;
      }
      assert(!("why" in found), `log ${i}: ${JSON.stringify(found)}`);
      // A file that has lost all from the gap on looks as if it ended there, and the next one shows the gap.
      const isTailLost = gap?.file === 0 && log.files[0]?.bytes.subarray(gap.at).every((byte) => byte === 0);
      assert.deepEqual(found, isTailLost ? { file: 1, at: 0 } : gap, `log ${i}`);
      cuts++;
    }
    assert(cuts > LOGS / 4, `${cuts} of ${LOGS} logs had a gap`);
  });

  it(`ends the log before a record that a full disk has cut, and that was then begun again (SEED=${SEED})`, () => {
    const random = Prng.fromSeed(SEED);
    const record = (sequence: number, bytes: number, synced: number, at: number) =>
      recordBytes(batchBytes(sequence, random.bytes(bytes), synced), at);
    for (const size of [200, 700, 1_500, 1_500, 5_000, 34_000]) {
      const first = record(11, BLOCK_BYTES - 100 - random.below(SECTOR_BYTES * 2), 5, 0);
      const start = first.length;
      const whole = Buffer.concat([first, record(13, size, 6, start)]);
      for (let cut = start - (start % SECTOR_BYTES) + SECTOR_BYTES; cut < whole.length; cut += SECTOR_BYTES)
        for (const buffer of [start, BLOCK_BYTES + 7].filter((at) => at < cut))
          for (const length of [whole.length, Infinity]) {
            const bytes = Buffer.concat([whole.subarray(0, cut), whole.subarray(buffer)]).subarray(0, length);
            // A tail of one byte can be right by chance.
            if (bytes.subarray(0, whole.length).equals(whole)) continue;
            const found = checkLog([{ name: "1.log", bytes }], { lastSequence: 10, acknowledged: 5 });
            assert.deepEqual(found, { file: 0, at: start }, `from ${buffer}, cut at ${cut} of ${length}`);
          }
    }
  });

  it("refuses a log with a file missing before it", () => {
    const random = Prng.fromSeed(SEED);
    const file = (sequence: number, synced: number) => {
      const first = recordBytes(batchBytes(sequence, random.bytes(90), synced), 0);
      const second = recordBytes(batchBytes(sequence + 2, random.bytes(90), synced + 1), first.length);
      return { name: `${sequence}.log`, bytes: Buffer.concat([first, second]) };
    };
    const [first, second, third] = [file(11, 5), file(15, 7), file(19, 9)];
    const bounds = { lastSequence: 10, acknowledged: 0 };
    assert.equal(checkLog([first, second, third], bounds), null);
    for (const files of [
      [second, third],
      [first, third],
    ])
      assert.match(JSON.stringify(checkLog(files, bounds)), /records are missing/);
  });

  it(`ends on whatever it is given (SEED=${SEED})`, () => {
    const random = Prng.fromSeed(SEED);
    for (let i = 0; i < 10; i++) {
      const bytes = Buffer.from(
        Array.from({ length: random.below(50_000) }, () => random.below(random.below(255) + 1)),
      );
      checkLog([{ name: "1.log", bytes }], { lastSequence: 0, acknowledged: 0 });
    }
  });
});

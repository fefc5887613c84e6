import { join } from "node:path";
import { segmentName, segmentsIn } from "./catalog.js";
import { Damage, type Files, readFile } from "./files.js";
import { type JournalRecord, recordNumber, scanRecords, SECTOR } from "./record.js";

/** A place in the journal: `record` is the first that begins there or later. */
export interface JournalPlace {
  readonly segment: number;
  readonly offset: number;
  readonly record: number;
}

/** Reads segments one after the other and checks that no record is missing between them. */
export class JournalReader {
  readonly #files: Files;
  readonly #directory: string;
  #place: JournalPlace;

  constructor(files: Files, directory: string, place: JournalPlace) {
    this.#files = files;
    this.#directory = directory;
    this.#place = place;
  }

  /** Where the next record is due. */
  get place(): JournalPlace {
    return this.#place;
  }

  /** The records from the place to `upTo`, a segment at a time. */
  *readTo(upTo: JournalPlace): Generator<readonly JournalRecord[], void> {
    for (const segment of segmentsIn(this.#files, this.#directory)) {
      if (segment < this.#place.segment || this.#place.record >= upTo.record) continue;
      yield this.read(segment, segment === upTo.segment ? upTo.offset : Number.POSITIVE_INFINITY);
    }
    const { record } = this.#place;
    if (record < upTo.record) throw this.#damaged(upTo.segment, `record ${record} is missing`);
    if (record === upTo.record) this.#place = upTo;
  }

  /** The records that follow in `segment`, up to `to` or the end of what was written there. */
  read(segment: number, to = Number.POSITIVE_INFINITY): readonly JournalRecord[] {
    const from = segment === this.#place.segment ? this.#place.offset : 0;
    const path = join(this.#directory, segmentName(segment));
    const { records, end, damaged } = scanRecords(readFile(this.#files, path, from, to));
    const due = this.#place.record;
    const first = records[0]?.number ?? due;
    if (damaged) throw this.#damaged(segment, `the data at ${from + end} is not a record`);
    if (first > due) throw this.#damaged(segment, `it begins with record ${first}, and ${due} is missing`);
    // A write that found no space was repeated in the next segment, and may be whole in both.
    const fresh = records.slice(due - first);
    this.#place = { segment, offset: from + end, record: due + fresh.length };
    return fresh;
  }

  #damaged(segment: number, why: string): Error {
    return new Damage(this.#directory, `journal segment ${segmentName(segment)}: ${why}`);
  }
}

/**
 * The segments that hold the records from `from` on. Those before them were wanted no more; a crash may have left some,
 * with gaps between them.
 */
export function segmentsFrom(files: Files, directory: string, from: number): number[] {
  const segments = segmentsIn(files, directory);
  const start = segments.findLastIndex((segment) => {
    const number = recordNumber(readFile(files, join(directory, segmentName(segment)), 0, SECTOR));
    return number !== null && number <= from;
  });
  return segments.slice(Math.max(0, start));
}

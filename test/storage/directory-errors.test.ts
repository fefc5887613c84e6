import assert from "node:assert/strict";
import { isFull, isOutOfSpace, openError } from "../../src/storage/directory-errors.js";
import type { StorageTrouble } from "../../src/storage/errors.js";

/** A path with words in it that mean something elsewhere. */
const DIRECTORY = "/srv/holdfast lock held/no space left on device: 2/damaged/db";

const inDatabase = (doing: string, words: string) =>
  new Error(`IO error: ${doing}: ${DIRECTORY}/000012.sst: ${words}`);
const inSystem = (code: string) =>
  Object.assign(new Error(`${code}: something, open '${DIRECTORY}/CURRENT'`), { code });

const CASES: readonly [error: Error, trouble: StorageTrouble, says: RegExp][] = [
  [inDatabase("While lock file", "Resource temporarily unavailable"), "inUse", /in use by another process/],
  [
    new Error(
      `IO error: lock hold by current process, acquire time 1 acquiring thread 2: ${DIRECTORY}/LOCK: No locks available`,
    ),
    "inUse",
    /in use by another process/,
  ],
  [inDatabase("While lock file", "No locks available"), "unusable", /does not support locks/],
  [inDatabase("While lock file", "Permission denied"), "unusable", /may not be read or written/],
  [inDatabase("While open a file for random read", "Permission denied"), "unusable", /may not be read/],
  [inSystem("EACCES"), "unusable", /may not be read or written/],
  [
    inDatabase("While open a file for appending", "Read-only file system"),
    "unusable",
    /read-only file system/,
  ],
  [inDatabase("While open a file for random read", "Too many open files"), "unusable", /enough files/],
  [inSystem("EMFILE"), "unusable", /enough files/],
  [inDatabase("While open", "Too many open files in system"), "short", /on this host/],
  [inDatabase("While appending to file", "Disk quota exceeded"), "unusable", /quota/],
  [inDatabase("While appending to file", "No space left on device"), "unusable", /no space left/],
  [inDatabase("While mmap", "Cannot allocate memory"), "short", /not enough memory/],
  [inSystem("ENOMEM"), "short", /not enough memory/],
  [inDatabase("While pread offset 0 len 53", "Input/output error"), "failed", /reports errors/],
  [inSystem("EIO"), "failed", /reports errors/],
  [inDatabase("While pread offset 0 len 53", "Connection timed out"), "failed", /cannot be used/],
  [inDatabase("While open a file for random read", "No such file or directory"), "damaged", /is corrupt/],
  [
    new Error(`Corruption: block checksum mismatch in ${DIRECTORY}/000012.sst offset 0`),
    "damaged",
    /is corrupt/,
  ],
];

describe("what RocksDB and the system say about a data folder", () => {
  for (const [error, trouble, says] of CASES)
    it(`is told as what it is: ${error.message.replaceAll(DIRECTORY, "FOLDER")}`, () => {
      const told = openError(DIRECTORY, error);
      assert.equal(told.trouble, trouble);
      assert.match(told.message.replaceAll(DIRECTORY, "FOLDER"), says);
      assert.equal(/members replace/.test(told.extras.next ?? ""), trouble === "damaged");
    });

  it("knows a full disk by the system's words, and a sync that found no space as an end", () => {
    const full = inDatabase("While appending to file", "No space left on device");
    const sync = new Error(
      "IO error: No space left on device: While fdatasync: /db/000004.log: No space left on device",
    );
    assert.deepEqual([isFull(full), isOutOfSpace(full)], [true, true]);
    assert.deepEqual([isFull(sync), isOutOfSpace(sync)], [true, false]);
    assert.equal(isOutOfSpace(openError(DIRECTORY, full)), true, "also in our own words");
    assert.equal(isOutOfSpace(inDatabase("While appending to file", "Input/output error")), false);
  });
});

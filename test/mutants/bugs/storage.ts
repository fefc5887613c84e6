import type { Bugs } from "../bug.js";

/** Known bugs of a node's storage. */
export const STORAGE_BUGS = {
  wipedDiskAdmitted: {
    rule: "L5",
    breaks: "a peer that comes back with another disk under its old identity is welcome",
    patches: [["storage/identity.js", "if (said.diskId === known.diskId)", "if (true)"]],
  },
  shortJournalAccepted: {
    rule: "L21",
    breaks: "a journal that ends before its last acknowledged record is opened",
    patches: [["storage/journal/recover.js", "acknowledged > found.records", "false"]],
  },
} as const satisfies Bugs;

/** Those that show only on RocksDB. The journal's own checksums find a changed bit before a record's does. */
export const ROCKSDB_BUGS = {
  checksumIgnored: {
    rule: "L22",
    breaks: "a record whose checksum does not match is taken as it is",
    patches: [["storage/records.js", "bytes.readUInt32BE(0) !== crc32(body, crc32(key))", "false"]],
  },
  lostWritesAccepted: {
    rule: "L21",
    breaks: "a database that ends before its last acknowledged synced batch is opened",
    patches: [["storage/errors.js", "if (synced >= acknowledged)", "if (true)"]],
  },
  fullBatchForgotten: {
    rule: "L21",
    breaks: "a batch that found no space is acknowledged once there is room, unwritten",
    patches: [["storage/engine-store.js", "() => this.#perform(job)", "() => this.#finish(job, null)"]],
  },
} as const satisfies Bugs;

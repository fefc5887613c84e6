import { createHash } from "node:crypto";
import { KEPT_ATTRIBUTES } from "../../wire/attributes.js";
import type { v1 } from "../../wire/index.js";
import {
  FILE_ATTRIBUTE_ARCHIVE,
  FILE_ATTRIBUTE_DIRECTORY,
  FILE_ATTRIBUTE_NORMAL,
  FILE_ATTRIBUTE_SPARSE_FILE,
} from "./wire/fscc.js";
import { windowsTime } from "./wire/times.js";

/** The allocation unit that the server reports. */
export const CLUSTER_BYTES = 4096;

/** A file's metadata under the field names of MS-FSCC 2.4. A structure's `write` takes those that it has. */
export interface FileInformation {
  readonly CreationTime: bigint;
  readonly LastAccessTime: bigint;
  readonly LastWriteTime: bigint;
  readonly ChangeTime: bigint;
  readonly EndOfFile: bigint;
  readonly AllocationSize: bigint;
  readonly FileAttributes: number;
  readonly IndexNumber: bigint;
}

export function fileInformation(info: v1.IFileInfo | null | undefined): FileInformation {
  const size = info?.size ?? 0;
  const written = windowsTime((info?.modifiedMs ?? 0) - (info?.beforeEpochMs ?? 0), info?.modifiedTicks ?? 0);
  const kind = info?.directory ? FILE_ATTRIBUTE_DIRECTORY : info?.archived ? 0 : FILE_ATTRIBUTE_ARCHIVE;
  return {
    CreationTime: windowsTime(
      (info?.createdMs ?? 0) - (info?.createdBeforeEpochMs ?? 0),
      info?.createdTicks ?? 0,
    ),
    LastAccessTime: written,
    LastWriteTime: written,
    ChangeTime: written,
    EndOfFile: BigInt(size),
    AllocationSize: BigInt(
      Math.ceil(Math.max(size, info?.reservedBytes ?? 0) / CLUSTER_BYTES) * CLUSTER_BYTES,
    ),
    FileAttributes:
      kind | ((info?.attributes ?? 0) & (KEPT_ATTRIBUTES | FILE_ATTRIBUTE_SPARSE_FILE)) ||
      FILE_ATTRIBUTE_NORMAL,
    IndexNumber: indexNumberOf(info?.fileId ?? ""),
  };
}

/** A double holds this many digits of base 36. */
const EXACT_DIGITS = 10;

/** The inode number, which is the start of a file's id, in base 36. Cluster file systems use all 64 bits, so it must not pass through a double. */
function indexNumberOf(fileId: string): bigint {
  const digits = /^-?([0-9a-z]*)/i.exec(fileId)?.[1] ?? "";
  let inode = 0n;
  for (let at = 0; at < digits.length; at += EXACT_DIGITS) {
    const some = digits.slice(at, at + EXACT_DIGITS);
    inode = inode * BigInt(36 ** some.length) + BigInt(Number.parseInt(some, 36));
  }
  // Node.js reports an inode number from 2^63 on as a negative one.
  return BigInt.asUintN(64, fileId.startsWith("-") ? -inode : inode);
}

/** By the name of a configured share. Windows and Linux ask for it with every create. */
const volumeIds = new Map<string, bigint>();

/** The same on every node. */
export function volumeIdOf(share: string): bigint {
  const id = volumeIds.get(share) ?? createHash("sha256").update(share).digest().readBigUInt64LE();
  volumeIds.set(share, id);
  return id;
}

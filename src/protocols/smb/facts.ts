import { createHash } from "node:crypto";
import { Attribute, KEPT_ATTRIBUTES } from "../../wire/attributes.js";
import type { v1 } from "../../wire/index.js";
import { windowsTime } from "./times.js";

/** Disks give out room in units of this size. */
export const UNIT = 4096;

/** What SMB tells of a file, in its terms. */
export interface Facts {
  readonly created: bigint;
  readonly written: bigint;
  readonly size: bigint;
  readonly allocated: bigint;
  readonly attributes: number;
  readonly directory: boolean;
  readonly number: bigint;
}

export function factsOf(info: v1.IFileInfo | null | undefined): Facts {
  const directory = info?.directory ?? false;
  const size = info?.size ?? 0;
  const writtenMs = (info?.modifiedMs ?? 0) - (info?.beforeEpochMs ?? 0);
  const kind = directory ? Attribute.DIRECTORY : info?.archived ? 0 : Attribute.ARCHIVE;
  return {
    created: windowsTime((info?.createdMs ?? 0) - (info?.createdBeforeEpochMs ?? 0), info?.createdTicks ?? 0),
    written: windowsTime(writtenMs, info?.modifiedTicks ?? 0),
    size: BigInt(size),
    allocated: BigInt(Math.ceil(size / UNIT) * UNIT),
    attributes: kind | ((info?.attributes ?? 0) & KEPT_ATTRIBUTES) || Attribute.NORMAL,
    directory,
    number: indexNumberOf(info?.fileId ?? ""),
  };
}

/**
 * The IndexNumber of MS-FSCC 2.4.22: the inode number, which stands first in a file's id, in base 36. Cluster file systems use all
 * 64 bits, so it must not pass through a double.
 */
function indexNumberOf(fileId: string): bigint {
  const [, sign, digits = ""] = /^(-?)([0-9a-z]*)/i.exec(fileId) ?? [];
  let inode = 0n;
  for (const digit of digits) inode = inode * 36n + BigInt(Number.parseInt(digit, 36));
  // Node.js reports an inode number from 2^63 on as a negative one.
  return BigInt.asUintN(64, sign === "-" ? -inode : inode);
}

/** The same at every node. */
export function volumeOf(share: string): bigint {
  return createHash("sha256").update(share).digest().readBigUInt64LE();
}

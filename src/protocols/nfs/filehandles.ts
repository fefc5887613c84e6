import { isSnapshotId } from "../../wire/file-ids.js";
import type { v1 } from "../../wire/index.js";
import type { Export } from "./exports.js";
import { NfsError } from "./wire/status.js";

export const NFS4_FHSIZE = 128;
const FORMAT = 1;
const HEAD = 9;

/** A file of a share, and what one compound has learned of it. */
export interface ShareFile {
  readonly export: Export;
  /** Empty for the share's root, whose filehandle thus outlives a change of the storage. */
  readonly fileId: string;
  info?: v1.IFileInfo | undefined;
  /** From an open. It holds for as long as its `info` is the one above. */
  readonly opened?: v1.IStatReply | undefined;
  /** An open of it that the compound has used. */
  handle?: v1.IHandleId | undefined;
}

export function isReadOnly(file: ShareFile): boolean {
  return !!file.export.readOnly || isSnapshotId(file.fileId);
}

/** The read-only directory that lists the exports. */
export const PSEUDO_ROOT = "pseudo root";

export type NfsFile = ShareFile | typeof PSEUDO_ROOT;

/** The share and the file id. With a path or a parent in it, one file would have two, and Linux would cache it twice. */
export function filehandleOf(
  file: { readonly export: Pick<Export, "id">; readonly fileId: string } | typeof PSEUDO_ROOT,
): Buffer {
  if (file === PSEUDO_ROOT) return Buffer.of(FORMAT);
  const bytes = Buffer.allocUnsafe(HEAD + file.fileId.length);
  bytes[0] = FORMAT;
  bytes.writeBigUInt64BE(file.export.id, 1);
  bytes.write(file.fileId, HEAD, "latin1");
  return bytes;
}

export function parseFilehandle(bytes: Buffer): { exportId: bigint; fileId: string } | typeof PSEUDO_ROOT {
  if (bytes[0] === FORMAT && bytes.length === 1) return PSEUDO_ROOT;
  const fileId = bytes.toString("latin1", HEAD);
  if (bytes[0] !== FORMAT || bytes.length < HEAD || !/^[\w:@-]*$/.test(fileId))
    throw new NfsError("BADHANDLE");
  return { exportId: bytes.readBigUInt64BE(1), fileId };
}

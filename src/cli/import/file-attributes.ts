/** What both imports report of a file's own extended attributes. */
import { statfsSync } from "node:fs";
import type { ExtendedAttributes } from "../../vfs/extended-attributes.js";
import { EXT4_MAGIC } from "../../vfs/metadata.js";
import { errnoOf } from "../../wire/errno.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import type { Report } from "./findings.js";
import { type Entry, shown } from "./walk.js";

const CAPABILITIES = "security.capability";
/** ext4 keeps a file's attributes in one block, each with a header of this size, padding included. */
const EXT4_ENTRY_BYTES = 20;
/** The block's own header, and the least that an import stores. */
const NEEDED_BYTES = 160;

/** Only a write tells for certain whether another attribute fits. A dry run can estimate it for ext4, which has the least room. */
export async function reportAttributes(
  system: ExtendedAttributes,
  report: Report,
  { name, path, kind }: Entry,
): Promise<void> {
  const attributes = kind === "file" || kind === "directory" ? await system.list(name) : [];
  if (attributes.length === 0) return;
  if (attributes.includes(CAPABILITIES)) report("problem", shown(path), "it loses its file capabilities");
  const { type, bsize } = statfsSync(name);
  if (type !== EXT4_MAGIC) return;
  let bytes = NEEDED_BYTES;
  for (const attribute of attributes)
    bytes += EXT4_ENTRY_BYTES + attribute.length + ((await system.get(name, attribute))?.length ?? 0);
  if (bytes > bsize)
    report(
      "problem",
      shown(path),
      "its extended attributes may leave no room for Holdfast's: let its owner remove some",
    );
}

/** True for the failure to store one more attribute of a file. */
export function isNoRoom(error: unknown): boolean {
  if (error instanceof HoldfastError) return error.code === ErrorCode.LIMIT_EXCEEDED;
  return ["ENOSPC", "E2BIG", "ERANGE"].includes(errnoOf(error));
}

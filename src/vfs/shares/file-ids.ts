import { v1 } from "../../wire/index.js";
import type { Vfs } from "../api.js";

/** The committed kind of a share's file ids. */
export interface FileIdRegister {
  /** Null while the cluster keeps no record of it. */
  fileIds(): v1.FileIds | null;
  /** Proposes what this host supports; the result is then in the record. */
  choose(fileIds: v1.FileIds): Promise<void>;
}

/**
 * Ensures that all nodes use the same id for a file: otherwise locks and share modes would not conflict.
 * Returns why this node may not serve for now; nothing when it may. `others`: whether other nodes get birth
 * times; undefined while unknown.
 */
export async function agreeOnFileIds(
  vfs: Vfs,
  register: FileIdRegister,
  others: boolean | undefined,
): Promise<string> {
  const { FILE_IDS_UNSET, FILE_IDS_BIRTH, FILE_IDS_NUMBER } = v1.FileIds;
  const present = register.fileIds();
  if (present === null || present === FILE_IDS_NUMBER) return "";
  const told = ((await vfs.stat(""))?.createdMs ?? 0) !== 0;
  if (present === FILE_IDS_BIRTH && told) return "";
  if (present === FILE_IDS_UNSET && others === undefined) return "";
  const birth = present === FILE_IDS_UNSET && (told || others);
  await register.choose(birth ? FILE_IDS_BIRTH : FILE_IDS_NUMBER);
  const chosen = register.fileIds();
  if (chosen === FILE_IDS_NUMBER || (chosen === FILE_IDS_BIRTH && told)) return "";
  return "not every host is told when files were made, so all nodes stop for a moment and go on without that";
}

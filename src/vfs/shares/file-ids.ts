import { v1 } from "../../wire/index.js";
import type { Vfs } from "../api.js";

/** What the cluster has on record of a share's file identities. */
export interface FileIdRegister {
  /** Null while the cluster keeps no record of it. */
  fileIds(): v1.FileIds | null;
  /** Asks for what this host can do; what becomes of it stands in the record then. */
  choose(fileIds: v1.FileIds): Promise<void>;
}

/**
 * Sees to it that all nodes know a file by the same identity: locks and share modes would not meet otherwise. Answers why this
 * node may not serve for now; nothing when it may. `others`: whether others are told birth times; undefined while they
 * are not known.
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

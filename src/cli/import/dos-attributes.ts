/** DOS attributes and the creation time, from where Samba keeps them. */
import type { ExtendedAttributes } from "../../vfs/extended-attributes.js";
import { decodeSambaDosInfo, type DosInfo, SAMBA_NAME, versionAt } from "../../vfs/metadata.js";
import { Attribute, KEPT_ATTRIBUTES } from "../../wire/attributes.js";
import { isYes, type Parameters } from "./smb-conf.js";
import type { Entry } from "./walk.js";

export async function dosInfoOf(
  system: ExtendedAttributes,
  { name, stats }: Entry,
  parameters: Parameters,
): Promise<DosInfo> {
  if (!isYes(parameters, "store dos attributes")) {
    const mode = Number(stats.mode);
    const mapped = (parameter: string, isSet: boolean, attribute: number) =>
      stats.isFile() && isYes(parameters, parameter) && isSet ? attribute : 0;
    const marks =
      mapped("map readonly", (mode & 0o200) === 0, Attribute.READ_ONLY) |
      mapped("map system", (mode & 0o010) !== 0, Attribute.SYSTEM) |
      mapped("map hidden", (mode & 0o001) !== 0, Attribute.HIDDEN);
    return { marks, created: null, archived: null };
  }
  const value = await system.get(name, SAMBA_NAME);
  const { marks, created } = decodeSambaDosInfo(
    value,
    KEPT_ATTRIBUTES | Attribute.SPARSE_FILE | Attribute.ARCHIVE,
  );
  const isArchived = value !== null && stats.isFile() && (marks & Attribute.ARCHIVE) === 0;
  return { marks: marks & ~Attribute.ARCHIVE, created, archived: isArchived ? await versionAt(name) : null };
}

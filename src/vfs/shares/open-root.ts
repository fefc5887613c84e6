import { quoted } from "../../wire/shell.js";

const OTHERS_ENTER = 0o011;

/** The mode of a new directory for a share. */
export const shareMode = (hasAcls: boolean): number => (hasAcls ? 0o700 : 0o755);

/** Local users pass no ACL. The warning for a share with ACLs whose directory has this mode; null if only its owner may enter. */
export function openRootWarning(share: string, path: string, mode: number): string | null {
  if ((mode & OTHERS_ENTER) === 0) return null;
  return `share ${share} has ACLs, but its directory has mode ${mode.toString(8)}: local users reach its files past them. Next: chmod 700 ${quoted(path)}`;
}

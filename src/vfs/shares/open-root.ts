import { quoted } from "../../wire/shell.js";
import { extendedAttributes } from "../extended-attributes.js";
import { keepRootMode } from "../posix-labels.js";
import { type Condition, condition, lineOf, ofShare } from "../../wire/conditions.js";

const OTHERS_ENTER = 0o011;

/** What decides about each file of a share, in words; undefined if only its `users` and `writers` count. */
export function filePermissionsOf(share: {
  readonly acls?: boolean | undefined;
  readonly modes?: boolean | undefined;
}): FilePermissions | undefined {
  return share.acls ? "ACLs" : share.modes ? "modes" : undefined;
}

export type FilePermissions = "ACLs" | "modes";

/** The mode of a new directory for a share. */
export const shareMode = (hasFilePermissions: boolean): number => (hasFilePermissions ? 0o700 : 0o755);

/** Local users pass no check of the node. The warning for a share whose directory has this mode; null if only its owner may enter. */
function openRoot(share: string, path: string, kind: FilePermissions, mode: number): Condition | null {
  if ((mode & OTHERS_ENTER) === 0) return null;
  return condition(
    "SHARE_ROOT_OPEN",
    `share ${share} has ${kind}, but its directory has mode ${mode.toString(8)}: local users reach its files past them`,
    ofShare(share),
    `as the directory's owner, chmod 700 ${quoted(path)}`,
  );
}

/** The same at a node. It first labels the root, so that the chmod which it advises takes nothing from clients. */
export async function checkRoot(
  share: string,
  path: string,
  kind: FilePermissions,
  mode: number,
): Promise<Condition | null> {
  const warning = openRoot(share, path, kind, mode);
  if (warning === null || kind !== "modes") return warning;
  return keepRootMode(await extendedAttributes(), path, mode).then(
    () => warning,
    () => ({
      ...warning,
      next: `${warning.next}, after holdfast files chmod ${mode.toString(8)} ${quoted(`${share}:/`)}`,
    }),
  );
}

/** The same warning as a line, for the installer. */
export function openRootWarning(...root: Parameters<typeof openRoot>): string | null {
  const found = openRoot(...root);
  return found && lineOf(found);
}

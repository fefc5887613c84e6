/**
 * A tree says how its files are protected, by a mark: the empty file `.holdfast/protected-by-modes` or `.holdfast/protected-by-acls`.
 * The mark has an extended attribute. So a copy that has dropped the attributes, and with them all permissions, can be recognized.
 */
import { chown, lstat } from "node:fs/promises";
import { closing } from "../../runtime/closing.js";
import { errnoOf } from "../../wire/errno.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import { quoted } from "../../wire/shell.js";
import { extendedAttributes } from "../extended-attributes.js";
import { ensureEffectsDirectory, removeIfThere, unless } from "../names.js";
import { EFFECTS_DIRECTORY } from "../paths.js";
import { PosixVfs } from "../posix-vfs.js";
import { type AclSettings, sambaAclRejection } from "./samba-acls.js";

const PROTECTIONS = ["modes", "acls"] as const;
/** The setting of a share that enforces the permissions of its files. */
export type Protection = (typeof PROTECTIONS)[number];

const ATTRIBUTE = "user.holdfast.protected";
const markOf = (protection: Protection) => `${EFFECTS_DIRECTORY}/protected-by-${protection}`;

export interface Mark {
  readonly protection: Protection;
  readonly hasAttribute: boolean;
}

export function protectionOf(share: AclSettings): Protection | null {
  return PROTECTIONS.find((protection) => share[protection]) ?? null;
}

/** A tree has two marks only if a change between them was interrupted. Throws if the storage fails. */
export async function readMarks(root: string): Promise<Mark[]> {
  const system = await extendedAttributes();
  const marks: Mark[] = [];
  for (const protection of PROTECTIONS) {
    const path = `${root}/${markOf(protection)}`;
    try {
      const found = await (system === null ? lstat(path) : system.getOwn(path, ATTRIBUTE, 1));
      marks.push({ protection, hasAttribute: found !== null });
    } catch (error) {
      if (errnoOf(error) !== "ENOENT" && errnoOf(error) !== "ENOTDIR") throw error;
    }
  }
  return marks;
}

/** Why these settings would open files that the tree has protected, and what to do; empty if they would not. */
export async function protectionDoubt(
  share: AclSettings & { readonly name: string; readonly path: string },
): Promise<string> {
  const name = quoted(share.name);
  const accept = `holdfast shares accept ${name}`;
  for (const { protection, hasAttribute } of await readMarks(share.path)) {
    if (protection === "acls" && !share.acls && share.acceptSambaAcls) continue;
    const what = protection === "acls" ? "ACLs" : "owners and modes";
    if (!hasAttribute)
      return `its files have lost their extended attributes, and with them their ${what}. Next: restore it with the attributes, or serve it as it is: ${accept}`;
    if (share[protection]) continue;
    const hasAcls = protection === "acls" && (await sambaAclRejection(share.path)) !== "";
    const command = hasAcls ? `holdfast shares set ${name} --set acceptSambaAcls=true` : accept;
    return `${what} protect its files, but it lacks the setting ${protection}. Next: set ${protection}, or give up that protection: ${command}`;
  }
  return "";
}

/** Who writes a mark. Several nodes may do it at once, each under a temporary name of its own. */
export interface Marker {
  readonly name: string;
  /** The nodes' user, if the caller is root. */
  readonly owner?: { readonly uid: number; readonly gids: readonly number[] };
}

/** Leaves the tree with this mark alone, or with none. Durable when it resolves. It follows no link below `root`. */
export async function markTree(root: string, wanted: Protection | null, marker: Marker): Promise<void> {
  const marks = await readMarks(root);
  const present = marks.find(({ protection }) => protection === wanted);
  const others = marks.filter((mark) => mark !== present);
  const isMissing = wanted !== null && !present?.hasAttribute;
  if (!isMissing && others.length === 0) return;
  await closing(await PosixVfs.open(root), async (vfs) => {
    if (isMissing) await (present ? setAttribute(vfs, markOf(wanted)) : addMark(vfs, wanted, marker));
    for (const { protection } of others) await removeIfThere(vfs, markOf(protection));
    await vfs.syncDirectory(EFFECTS_DIRECTORY);
  });
}

/** Removes this mark, if the tree has it. */
export async function unmarkTree(root: string, protection: Protection): Promise<void> {
  await closing(await PosixVfs.open(root), (vfs) => removeIfThere(vfs, markOf(protection)));
}

/** The mark has its attribute before its name, or another node would take the attributes for lost. */
async function addMark(vfs: PosixVfs, protection: Protection, { name, owner }: Marker): Promise<void> {
  const temporary = `${EFFECTS_DIRECTORY}/new-mark-${name}`;
  await ensureEffectsDirectory(vfs);
  if (owner !== undefined) await giveTo(owner, vfs, EFFECTS_DIRECTORY);
  await removeIfThere(vfs, temporary);
  await (await vfs.create(temporary)).close();
  if (owner !== undefined) await giveTo(owner, vfs, temporary);
  await setAttribute(vfs, temporary);
  await unless(ErrorCode.OBJECT_NAME_COLLISION, vfs.link(temporary, markOf(protection)));
  await removeIfThere(vfs, temporary);
}

/** The nodes believe what is in their directory, so one that a user has made must not become theirs. */
function giveTo({ uid, gids }: NonNullable<Marker["owner"]>, vfs: PosixVfs, path: string): Promise<void> {
  return vfs.pinned(path, path, async (pinned, stats) => {
    const isOwn =
      [0, uid].includes(Number(stats.uid)) && stats.isDirectory() === (path === EFFECTS_DIRECTORY);
    if (!isOwn)
      throw new HoldfastError(ErrorCode.PRECONDITION_FAILED, `no node has made the share's ${path}`, {
        next: "rename it, and run the command again",
      });
    await chown(pinned, uid, gids[0] ?? -1);
  });
}

async function setAttribute(vfs: PosixVfs, path: string): Promise<void> {
  const system = await extendedAttributes();
  await vfs.pinned(path, path, async (pinned) => system?.set(pinned, ATTRIBUTE, Buffer.from("1")));
  // Setting no attribute fsyncs the file.
  await vfs.setAttributes(path, {});
}

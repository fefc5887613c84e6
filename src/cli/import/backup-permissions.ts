/** Applies the rule of restores to a tree that `import backup` copies on the storage. */
import { isDeepStrictEqual } from "node:util";
import { inherit, OPEN_TO_ALL } from "../../acl/inheritance.js";
import { decodeOrDeny, encodeNtacl } from "../../acl/ntacl.js";
import {
  ADMITS_MORE,
  type Ancestors,
  type Directory,
  LENDS_OTHER_RIGHTS,
  type Notice,
  type Permissions,
  type Protection,
  RestoreRule,
} from "../../admin/tree/restore-rule.js";
import type { Vfs, VfsStat } from "../../vfs/api.js";
import { readDescriptor } from "../../vfs/directory.js";
import { ABSENT } from "../../vfs/names.js";
import { isSpecial } from "../../vfs/special-files.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import { printable } from "../../wire/format.js";

export interface Restoring {
  readonly protection: Protection;
  readonly force: boolean;
  readonly backup: Vfs;
  /** With the directories above `to` open. */
  readonly share: Vfs;
  /** The entry's path in the backup, and the one that it gets. */
  readonly from: string;
  readonly to: string;
}

const POSIX = { posix: true } as const;

/** Throws if the entry may not be restored there. With `staged`, the path of its copy in the share, that gets its permissions. */
export async function applyRule(restoring: Restoring, staged?: string): Promise<readonly Notice[]> {
  const { protection, backup, share, from, to } = restoring;
  const rule = new RestoreRule(protection, restoring.force);
  /** By id: what a file with several names has got so far. */
  const linked = new Map<string, Permissions>();

  const read = async (vfs: Vfs, path: string, stat: VfsStat, above: readonly Directory[]) => {
    const { mode = 0, uid = 0, gid = 0, symlink = false } = stat.posix ?? {};
    const hasAcl = protection === "acls" && !isSpecial(stat);
    const stored = hasAcl ? await readDescriptor(vfs, path) : null;
    const permissions: Directory = {
      path,
      type: stat.directory ? "directory" : symlink ? "link" : "other",
      labels: { mode, uid, gid },
      descriptor: stored ? decodeOrDeny(stored) : hasAcl ? implied(above, stat.directory) : null,
    };
    return { permissions, isImplied: hasAcl && stored === null };
  };
  const directoriesAbove = async (vfs: Vfs, path: string) => {
    const found: Directory[] = [];
    for (const each of directoriesTo(path)) {
      const stat = await vfs.stat(each, POSIX);
      if (!stat?.directory) break;
      found.push((await read(vfs, each, stat, found)).permissions);
    }
    return found;
  };

  /** `originals`: the directories above what has the entry's old path now; null if nothing can have it. */
  const visit = async (below: string, ancestors: Ancestors, originals: readonly Directory[] | null) => {
    const path = from + below;
    const stat = await backup.stat(path, POSIX);
    if (stat === null) return;
    const { permissions: old, isImplied } = await read(backup, path, stat, ancestors.old);
    const now = originals && (await share.stat(path, POSIX).catch(orAbsent));
    const existing = now ? [(await read(share, path, now, originals)).permissions] : [];
    const before = linked.get(stat.fileId) ?? old;
    const given = rule.permissionsOf(to + below, before, ancestors, existing);
    if (given === null) throw rejected(`${to + below}: ${LENDS_OTHER_RIGHTS}`);
    const { labels, descriptor } = given;
    // A file without a descriptor follows its new directory.
    const had = isImplied && before === old ? implied(ancestors.present, stat.directory) : before.descriptor;
    const change = {
      ...(!isDeepStrictEqual(labels, before.labels) && { labels }),
      ...(descriptor && !isDeepStrictEqual(descriptor, had) && { descriptor: encodeNtacl(descriptor) }),
    };
    if (staged !== undefined && Object.keys(change).length > 0)
      await share.setAttributes(staged + below, change);
    if (!stat.directory && stat.linkCount > 1) linked.set(stat.fileId, { ...given });
    if (!stat.directory || (protection !== "acls" && !now?.directory)) return;
    const inside = {
      old: [...ancestors.old, old],
      present: [...ancestors.present, { ...given, path: to + below }],
    };
    for await (const names of backup.names(path, POSIX))
      for (const name of names)
        await visit(
          `${below}/${name}`,
          inside,
          originals && now?.directory ? [...originals, ...existing] : null,
        );
  };

  const old = await directoriesAbove(backup, from);
  const present = await directoriesAbove(share, to);
  const originals = from === to ? null : await directoriesAbove(share, from);
  const obstacle = rule.obstacle(to, { old: [...old, ...(originals ?? [])], present });
  if (obstacle !== null)
    throw rejected(
      present.some(({ path }) => path === obstacle)
        ? `the directory /${obstacle} ${ADMITS_MORE}`
        : `the directory of ${to} lets more users in than /${obstacle}`,
    );
  await visit("", { old, present }, originals?.length === old.length ? originals : null);
  return rule.notices;
}

/** The directories above an entry, from the root down. */
export function directoriesTo(path: string): string[] {
  return path.split("/").map((_, depth, names) => names.slice(0, depth).join("/"));
}

/** The descriptor of an entry that has none stored. */
function implied(above: readonly Directory[], directory: boolean) {
  const parent = above.at(-1)?.descriptor;
  return parent ? inherit(parent, parent, directory) : OPEN_TO_ALL;
}

function orAbsent(error: unknown): null {
  if (ABSENT.has(HoldfastError.from(error).code)) return null;
  throw error;
}

function rejected(message: string): HoldfastError {
  return new HoldfastError(ErrorCode.PRECONDITION_FAILED, printable(message), {
    next: "if that is intended, add --force",
  });
}

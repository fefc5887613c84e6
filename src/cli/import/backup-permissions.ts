/** Applies the rule of restores to a tree that `import backup` copies on the storage. */
import { isDeepStrictEqual } from "node:util";
import { inherit, OPEN_TO_ALL } from "../../acl/inheritance.js";
import { decodeOrDeny, encodeNtacl } from "../../acl/ntacl.js";
import { findRenamed, type Identity, type SearchedTree, traitsOf } from "../../admin/tree/renamed.js";
import {
  ADMITS_MORE,
  type Ancestors,
  type Directory,
  LENDS_OTHER_RIGHTS,
  type Notice,
  type Permissions,
  type Protection,
  RestoreRule,
  type Survivor,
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
  let renamed: ReadonlyMap<string, readonly Survivor[]> = new Map();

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

  const searched = (vfs: Vfs): SearchedTree<Identity & { stat: VfsStat }> => {
    const find = async (path: string) => {
      const stat = await vfs.stat(path, POSIX).catch(orAbsent);
      if (stat === null) return null;
      const traits = traitsOf(stat.directory, stat.posix?.uid ?? 0, stat.size, stat.modifiedMs);
      return { stat, path, directory: stat.directory, id: stat.fileId, traits };
    };
    return {
      find,
      async *list({ path }) {
        try {
          for await (const names of vfs.names(path, POSIX))
            for (const name of names) {
              const entry = await find(path === "" ? name : `${path}/${name}`);
              if (entry !== null) yield entry;
            }
        } catch (error) {
          orAbsent(error);
        }
      },
      permissionsOf: ({ path, stat }, above) =>
        read(vfs, path, stat, above).then(({ permissions }) => permissions, orAbsent),
    };
  };

  /** `hasOriginal`: the directories above the entry's old path all exist, and it is restored elsewhere. */
  const visit = async (below: string, ancestors: Ancestors, hasOriginal: boolean) => {
    const path = from + below;
    const stat = await backup.stat(path, POSIX);
    if (stat === null) return;
    const { permissions: old, isImplied } = await read(backup, path, stat, ancestors.old);
    const now = hasOriginal ? await share.stat(path, POSIX).catch(orAbsent) : null;
    const original = now ? (await read(share, path, now, ancestors.originals ?? [])).permissions : undefined;
    const before = linked.get(stat.fileId) ?? old;
    const given = rule.permissionsOf(to + below, before, ancestors, { original, renamed: renamed.get(path) });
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
    if (!stat.directory || (protection !== "acls" && !now?.directory && renamed.size === 0)) return;
    const inside = {
      old: [...ancestors.old, old],
      present: [...ancestors.present, { ...given, path: to + below }],
      originals: ancestors.originals && [
        ...ancestors.originals,
        original?.type === "directory" ? original : rule.impliedNow(old, ancestors),
      ],
    };
    for await (const names of backup.names(path, POSIX))
      for (const name of names) await visit(`${below}/${name}`, inside, !!now?.directory);
  };

  const old = await directoriesAbove(backup, from);
  const present = await directoriesAbove(share, to);
  const originals = from === to ? undefined : await directoriesAbove(share, from);
  const hasOriginal = originals?.length === old.length;
  for (const gone of old.slice(originals?.length ?? old.length))
    originals?.push(rule.impliedNow(gone, { old: old.slice(0, originals.length), present, originals }));
  const obstacle = rule.obstacle(to, { old, present, originals });
  if (obstacle !== null)
    throw rejected(
      present.some(({ path }) => path === obstacle)
        ? `the directory /${obstacle} ${ADMITS_MORE}`
        : `the directory of ${to} lets more users in than /${obstacle}`,
    );
  if (protection !== null) renamed = await findRenamed(searched(backup), searched(share), from);
  await visit("", { old, present, originals }, hasOriginal);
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

/** Brings a file or a directory back from a snapshot of its share, while the share is in use. */
import { createHash, randomBytes } from "node:crypto";
import { isDeepStrictEqual } from "node:util";
import { decodeDescriptor } from "../../acl/descriptor.js";
import { parsePath } from "../../client/files/paths.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import { withoutSnapshot } from "../../wire/file-ids.js";
import { baseName, isInSnapshot, parentOf, SNAPSHOTS } from "../../wire/paths.js";
import { quoted } from "../../wire/shell.js";
import { copyEntry, isSpecial, timesOf } from "./copy.js";
import { findRenamed, type Identity, type SearchedTree, traitsOf } from "./renamed.js";
import {
  ADMITS_MORE,
  type Ancestors,
  type Directory,
  LENDS_OTHER_RIGHTS,
  type Notice,
  type Permissions,
  RestoreRule,
  type Survivor,
} from "./restore-rule.js";
import { fetchSmallFiles, putSmallFile, type SmallFile } from "./small-files.js";
import {
  type Found,
  idOf,
  labelsOf,
  nameOf,
  type OperatorTree,
  orNullFor,
  placeIn,
  placeOf,
  sideBySide,
  type Skipped,
  skippedFor,
} from "./tree.js";

export interface RestoreOptions {
  /** Its name in `.holdfast-snapshots`, or on the storage. Default: the newest that has the file. */
  readonly snapshot?: string;
  /** Another name in the same directory. Elsewhere a file would lose the protection of the directories above it. */
  readonly as?: string;
  /** Files that exist are replaced. A directory never is. */
  readonly replace?: boolean;
  /** Restores the old permissions, and into any directory, even if users gain access by that. */
  readonly force?: boolean;
}

export interface Restored {
  readonly snapshot: string;
  restored: number;
  /** Files that exist, and were left alone. */
  kept: number;
  readonly skipped: Skipped[];
  readonly notices: readonly Notice[];
}

const notNow = (message: string, next: string) =>
  new HoldfastError(ErrorCode.PRECONDITION_FAILED, message, { next });

/** Takes `share:/path`, or the path of that in a snapshot. A directory that exists gets the entries that it lacks. */
export async function restore(
  tree: OperatorTree,
  file: string,
  options: RestoreOptions = {},
): Promise<Restored> {
  const { share, path: given } = parsePath(file);
  const [, named, ...below] = isInSnapshot(given) ? given.split("/") : ["", options.snapshot, given];
  const path = below.join("/");
  const name = options.as ?? baseName(path);
  if (options.as !== undefined && (path === "" || !/^[^/]+$/.test(name)))
    throw new HoldfastError(
      ErrorCode.INVALID_ARGUMENT,
      `${file} cannot be restored as ${JSON.stringify(name)}`,
      {
        next: "give a file or directory below the share's root a name without a slash",
      },
    );
  const root = await tree.find(`${share}:/`);
  const source = await findInSnapshots(tree, share, path, named);
  const snapshot = source.path.split("/")[1] ?? "";
  const rule = new RestoreRule(await tree.protectionOf(share), !!options.force);
  const walk = new RestoreWalk(tree, rule, !!options.replace);
  const inSnapshot = (at: string) => tree.find(`${share}:/${SNAPSHOTS}/${snapshot}/${at}`);
  let level = await walk.below(null, await inSnapshot(""), root);
  for (const each of parentOf(path).split("/").filter(Boolean)) {
    const next = await tree.findIn(level.target, each);
    if (!next?.info.directory)
      throw notNow(`${nameOf(placeIn(level.target, each))} is not a directory any more`, "restore that");
    level = await walk.below(level, await inSnapshot(next.path), next);
  }
  const directory = level.target;
  const obstacle = rule.obstacle(nameOf(directory), level);
  if (obstacle !== null)
    throw notNow(
      `${nameOf({ share, path: obstacle })} ${ADMITS_MORE}`,
      "if that is intended, use holdfast files restore --force",
    );
  const isKept = !source.info.directory && !options.replace && (await tree.findIn(directory, name)) !== null;
  if (rule.protection !== null && !isKept) await walk.lookForRenamed(share, snapshot, path);
  await (path === "" ? walk.fill(level) : walk.restoreOne(level, source, name));
  if (source.info.directory || walk.counts.kept === 0)
    return { snapshot, ...walk.counts, notices: rule.notices };
  throw notNow(
    `${nameOf(placeIn(directory, name))} exists`,
    "restore it under another name, or have it replaced",
  );
}

async function findInSnapshots(
  tree: OperatorTree,
  share: string,
  path: string,
  named?: string,
): Promise<Found> {
  const all = await tree.find(`${share}:/${SNAPSHOTS}`).catch(orNullFor(ErrorCode.OBJECT_NAME_INVALID));
  if (all === null)
    throw notNow(`share ${share} lacks the setting snapshots`, "see docs/clients/streams-and-snapshots.md");
  const names: string[] = [];
  for await (const { info } of tree.list(all))
    if (named === undefined || [info.name, info.snapshotName].includes(named)) names.push(info.name ?? "");
  const { OBJECT_NAME_NOT_FOUND, OBJECT_PATH_NOT_FOUND, NOT_A_DIRECTORY, ACCESS_DENIED } = ErrorCode;
  for (const name of names.sort().reverse()) {
    // A path through a symbolic link is denied.
    const found = await tree
      .find(`${nameOf(all)}/${name}/${path}`)
      .catch(orNullFor(OBJECT_NAME_NOT_FOUND, OBJECT_PATH_NOT_FOUND, NOT_A_DIRECTORY, ACCESS_DENIED));
    if (found !== null) return found;
  }
  throw new HoldfastError(
    OBJECT_NAME_NOT_FOUND,
    `no snapshot ${named ? `named ${named} ` : ""}has ${share}:/${path}`,
    {
      next: `holdfast files ls -l ${quoted(nameOf(all))}`,
    },
  );
}

/** A directory of the snapshot, and the one that gets its entries. Both are the last of their ancestors. */
interface Level extends Ancestors {
  readonly source: Found;
  readonly target: Found;
  /** The directory that has the source's path now, if that is not the target. */
  readonly original?: Found | undefined;
}

/** An entry of the snapshot, and what stands in the present tree where it is to go. */
interface Wanted {
  readonly source: Found;
  readonly name: string;
  readonly present: Found | undefined;
  /** As in `Level`. */
  readonly original: Found | undefined;
  /** An entry has its temporary name. */
  readonly hasLeftover: boolean;
  readonly small?: SmallFile | undefined;
}

/** The path in its share that an entry of a snapshot had. */
const oldPathOf = ({ path }: Found) => path.split("/").slice(2).join("/");

/** For `catch`: null for an entry that users have moved or removed, or that the nodes may not read. */
const orOutOfReach = orNullFor(
  ErrorCode.STALE_FILE_ID,
  ErrorCode.OBJECT_NAME_NOT_FOUND,
  ErrorCode.OBJECT_PATH_NOT_FOUND,
  ErrorCode.OBJECT_NAME_INVALID,
  ErrorCode.NOT_A_DIRECTORY,
  ErrorCode.DELETE_PENDING,
  ErrorCode.ACCESS_DENIED,
);

/** It is the same in each run, so that one removes what an earlier one has left. */
const temporaryFor = (name: string) =>
  `.restoring-${createHash("sha256").update(name).digest("hex").slice(0, 16)}`;

/**
 * One restore. A directory is made under its name and with its permissions, and then filled. Any other entry gets its name only when
 * it is whole. So a restore that has broken off is completed by running it again.
 */
class RestoreWalk {
  readonly counts: Pick<Restored, "restored" | "kept" | "skipped"> = { restored: 0, kept: 0, skipped: [] };
  /** By the id in the snapshot: the first copy of each file that has several names; null if it has failed. */
  private readonly copies = new Map<string, { copy: Promise<Found | null>; permissions: Permissions }>();
  private renamed: ReadonlyMap<string, readonly Survivor[]> = new Map();

  constructor(
    private readonly tree: OperatorTree,
    private readonly rule: RestoreRule,
    private readonly replaces: boolean,
  ) {}

  async below(above: Level | null, source: Found, target: Found, original?: Found): Promise<Level> {
    const old = { ...(await this.permissionsOf(source)), path: oldPathOf(source) };
    const isElsewhere = above !== null && target.path !== old.path;
    const originalsAbove = above?.originals ?? above?.present ?? [];
    const implied = () =>
      this.rule.impliedNow(old, { old: above?.old ?? [], present: [], originals: originalsAbove });
    return {
      source,
      target,
      original,
      old: [...(above?.old ?? []), old],
      present: [...(above?.present ?? []), await this.presentDirectory(target)],
      originals: isElsewhere
        ? [...originalsAbove, original ? await this.presentDirectory(original) : implied()]
        : undefined,
    };
  }

  async lookForRenamed(share: string, snapshot: string, path: string): Promise<void> {
    const old = this.searched(`${share}:/${SNAPSHOTS}/${snapshot}/`, oldPathOf);
    this.renamed = await findRenamed(
      old,
      this.searched(`${share}:/`, (entry) => entry.path),
      path,
    );
  }

  private searched(
    root: string,
    pathOf: (entry: Found) => string,
  ): SearchedTree<Identity & { found: Found }> {
    const { tree } = this;
    const identify = (found: Found) => {
      const { directory, fileId, size, modifiedMs } = found.info;
      const traits = traitsOf(!!directory, labelsOf(found).uid, Number(size ?? 0), Number(modifiedMs ?? 0));
      return {
        found,
        path: pathOf(found),
        directory: !!directory,
        id: withoutSnapshot(fileId ?? ""),
        traits,
      };
    };
    return {
      find: (path) => tree.find(root + path).then(identify, orOutOfReach),
      async *list({ found }) {
        tree.checkCancelled();
        try {
          for await (const entry of tree.list(found)) if (entry.path !== SNAPSHOTS) yield identify(entry);
        } catch (error) {
          orOutOfReach(error);
        }
      },
      permissionsOf: ({ found }) => this.presentDirectory(found).catch(orOutOfReach),
    };
  }

  async restoreOne(level: Level, source: Found, name: string): Promise<void> {
    const own = baseName(source.path);
    const found = await this.tree.findAllIn(level.target, [name, temporaryFor(name), own]);
    await this.visit(name === own ? level : { ...level, originals: level.present }, {
      source,
      name,
      present: found.get(name),
      original: name === own ? undefined : found.get(own),
      hasLeftover: found.has(temporaryFor(name)),
    });
  }

  async fill(level: Level): Promise<void> {
    for await (const group of this.tree.groupsIn(level.source)) {
      // An operator may change the directory's ACL while a long restore runs.
      const present = [...level.present.slice(0, -1), await this.presentDirectory(level.target)];
      await sideBySide(await this.lookUp(level, group), (wanted) =>
        this.visit({ ...level, present }, wanted).catch(
          (error: unknown) =>
            void this.counts.skipped.push(skippedFor(nameOf(placeIn(level.target, wanted.name)), error)),
        ),
      );
    }
  }

  /** With a few calls for all entries of a group. */
  private async lookUp({ source, target, original }: Level, group: readonly Found[]): Promise<Wanted[]> {
    const { tree } = this;
    const names = group.map(({ path }) => baseName(path));
    const present = await tree.findAllIn(target, [...names, ...names.map(temporaryFor)]);
    const originals = original && (await tree.findAllIn(original, names));
    const needed = group.filter(({ path }) => this.replaces || !present.has(baseName(path)));
    const small = await fetchSmallFiles(tree, source, needed);
    return group.map((entry) => {
      const name = baseName(entry.path);
      return {
        source: entry,
        name,
        present: present.get(name),
        original: originals?.get(name),
        hasLeftover: present.has(temporaryFor(name)),
        small: small.get(entry),
      };
    });
  }

  private async visit(level: Level, wanted: Wanted): Promise<void> {
    const { tree, rule, counts } = this;
    const { source, name, present, small } = wanted;
    const file = nameOf(placeIn(level.target, name));
    const skip = (why: string) => void counts.skipped.push({ file, why });
    const original = wanted.original?.info.directory ? wanted.original : undefined;
    if (present && !!present.info.directory !== !!source.info.directory)
      return skip(present.info.directory ? "it is a directory now" : "it is not a directory any more");
    if (present?.info.directory) {
      const inside = await this.below(level, source, present, original);
      return rule.obstacle(file, inside) === null ? this.fill(inside) : skip(`it ${ADMITS_MORE}`);
    }
    if (present && !this.replaces) return void (counts.kept += 1);
    const [old, replaced, namesake] = await Promise.all([
      this.permissionsOf(source, small?.descriptor),
      present && this.permissionsOf(present),
      wanted.original && this.permissionsOf(wanted.original),
    ]);
    const renamed = this.renamed.get(oldPathOf(source));
    const permissions = rule.permissionsOf(file, old, level, { replaced, original: namesake, renamed });
    if (permissions === null) return skip(LENDS_OTHER_RIGHTS);
    if (source.info.directory) {
      const made = await copyEntry(tree, source, level.target, name, permissions);
      await this.fill(await this.below(level, source, made, original));
      await tree.setAttributes(made, timesOf(source));
    } else if (small && !present && !wanted.hasLeftover)
      await putSmallFile(tree, small, level.target, name, permissions);
    else await this.restoreFile(level.target, wanted, permissions);
    counts.restored += 1;
  }

  private async presentDirectory(directory: Found): Promise<Directory> {
    return { ...(await this.permissionsOf(directory)), path: directory.path };
  }

  /** `known`: its descriptor, if that has been read. */
  private async permissionsOf(entry: Found, known?: Uint8Array): Promise<Permissions> {
    const { directory, posix } = entry.info;
    const type = directory ? "directory" : posix?.symlink ? "link" : "other";
    const labels = labelsOf(entry);
    if (this.rule.protection !== "acls" || isSpecial(entry)) return { type, labels, descriptor: null };
    const request = { stat: { ...placeOf(entry), descriptor: true }, expected: { fileId: idOf(entry) } };
    const bytes = known ?? (await this.tree.ask(request)).stat?.descriptor;
    return { type, labels, descriptor: decodeDescriptor(bytes ?? new Uint8Array(0)) };
  }

  /** The names of a file stay one file, unless the rule gives them different permissions. */
  private async restoreFile(directory: Found, wanted: Wanted, permissions: Permissions): Promise<void> {
    const { source } = wanted;
    const first = this.copies.get(idOf(source));
    const linked = first && isDeepStrictEqual(first.permissions, permissions) ? first.copy : null;
    const attempt = () => this.placeFile(directory, wanted, permissions, linked);
    // After a failover the new owner judges handles by the share's `users`, until the operator has reached it.
    const copy = attempt()
      .catch(orNullFor(ErrorCode.FILE_CLOSED, ErrorCode.FILE_FORCED_CLOSED))
      .then((made) => made ?? attempt());
    if (!first && (source.info.linkCount ?? 1) > 1)
      this.copies.set(idOf(source), { copy: copy.catch(() => null), permissions });
    await copy;
  }

  private async placeFile(
    directory: Found,
    { source, name, present, hasLeftover, small }: Wanted,
    permissions: Permissions,
    first: Promise<Found | null> | null,
  ): Promise<Found> {
    const { tree } = this;
    /** False if the name is still taken. */
    const remove = (temporary: string) =>
      tree.change({ remove: placeIn(directory, temporary), expected: { directoryId: idOf(directory) } }).then(
        () => true,
        (error: unknown) => HoldfastError.from(error).code === ErrorCode.OBJECT_NAME_NOT_FOUND,
      );
    // A user can make a directory of the usual name, or keep a file of it open.
    const isFree = !hasLeftover || (await remove(temporaryFor(name)));
    const temporary = temporaryFor(isFree ? name : randomBytes(16).toString("hex"));
    const make = async (): Promise<Found> => {
      if (!small) return copyEntry(tree, source, directory, temporary, permissions);
      await putSmallFile(tree, small, directory, temporary, permissions);
      return (await tree.findIn(directory, temporary)) ?? { ...placeIn(directory, temporary), info: {} };
    };
    try {
      const linked = await first;
      const copy = (linked && (await this.link(linked, directory, temporary))) ?? (await make());
      const { path } = placeIn(directory, name);
      await tree.change({
        // The rule has not seen a file that has come since.
        rename: { ...placeOf(copy), targetPath: path, replace: present !== undefined },
        expected: { fileId: idOf(copy), targetDirectoryId: idOf(directory) },
      });
      return { ...copy, path };
    } catch (error) {
      await remove(temporary);
      throw error;
    }
  }

  /** Null if the file was moved meanwhile, or has another quota. */
  private async link(file: Found, directory: Found, name: string): Promise<Found | null> {
    const { path } = placeIn(directory, name);
    const expected = { fileId: idOf(file), targetDirectoryId: idOf(directory) };
    const response = await this.tree
      .change({ link: { ...placeOf(file), targetPath: path }, expected })
      .catch(orNullFor(ErrorCode.STALE_FILE_ID, ErrorCode.NOT_SAME_DEVICE));
    return response && { ...file, path };
  }
}

/** Brings a file or a directory back from a snapshot of its share, while the share is in use. */
import { createHash } from "node:crypto";
import { parsePath } from "../../client/paths.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import { baseName, isInSnapshot, parentOf, SNAPSHOTS } from "../../wire/paths.js";
import { quoted } from "../../wire/shell.js";
import { copyEntry, timesOf } from "./copy.js";
import {
  type Found,
  idOf,
  labelsOf,
  nameOf,
  type OperatorTree,
  orNullFor,
  placeIn,
  placeOf,
  type Skipped,
  skippedFor,
} from "./tree.js";

export interface RestoreOptions {
  /** Its name in `.holdfast-snapshots`. Default: the newest that has the file. */
  readonly snapshot?: string;
  /** Another name in the same directory. Elsewhere a file would lose the protection of the directories above it. */
  readonly as?: string;
  /** Files that exist are replaced. A directory never is. */
  readonly replace?: boolean;
  /** Also restores into a directory that lets other users in than it did. */
  readonly force?: boolean;
}

export interface Restored {
  readonly snapshot: string;
  restored: number;
  /** Files that exist, and were left alone. */
  kept: number;
  readonly skipped: Skipped[];
}

const GROUP_SEARCHES = 0o010;
const OTHERS_SEARCH = 0o001;
const MORE_OPEN = "has another owner than in the snapshot, or lets more users in";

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
  let directory = await tree.find(`${share}:/`);
  const source = await findInSnapshots(tree, share, path, named);
  const snapshot = source.path.split("/")[1] ?? "";
  const walk = new RestoreWalk(tree, await tree.protectionOf(share), options, snapshot);
  for (const each of parentOf(path).split("/").filter(Boolean)) {
    const place = placeIn(directory, each);
    const next = await tree.findIn(directory, each);
    if (!next?.info.directory) throw notNow(`${nameOf(place)} is not a directory any more`, "restore that");
    if (!walk.mayFill(next, await tree.find(`${share}:/${SNAPSHOTS}/${snapshot}/${place.path}`)))
      throw notNow(
        `${nameOf(place)} ${MORE_OPEN}`,
        "if that is intended, use holdfast files restore --force",
      );
    directory = next;
  }
  await (path === "" ? walk.fill(source, directory) : walk.visit(source, directory, name));
  if (source.info.directory || walk.result.kept === 0) return walk.result;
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
  for await (const { info } of tree.list(all)) names.push(info.name ?? "");
  const { OBJECT_NAME_NOT_FOUND, OBJECT_PATH_NOT_FOUND, NOT_A_DIRECTORY, ACCESS_DENIED } = ErrorCode;
  for (const name of names
    .filter((each) => each === (named ?? each))
    .sort()
    .reverse()) {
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

/**
 * One restore. A directory is made under its name and with its permissions, and then filled. Any other entry gets its name only when
 * it is whole. So a restore that has broken off is completed by running it again.
 */
class RestoreWalk {
  readonly result: Restored;
  /** By the id in the snapshot: the first copy of each file that has several names; null if it has failed. */
  private readonly copies = new Map<string, Promise<Found | null>>();

  constructor(
    private readonly tree: OperatorTree,
    private readonly protection: "modes" | "acls" | null,
    private readonly options: RestoreOptions,
    snapshot: string,
  ) {
    this.result = { snapshot, restored: 0, kept: 0, skipped: [] };
  }

  /**
   * With modes, a file is often private only by a directory above it, and a user may have put another in the place of that. With
   * ACLs, a file's own decides.
   */
  mayFill(directory: Found, inSnapshot: Found): boolean {
    if (this.protection !== "modes" || this.options.force) return true;
    const [now, then] = [labelsOf(directory), labelsOf(inSnapshot)];
    const searches = GROUP_SEARCHES | OTHERS_SEARCH;
    const wasOpenToAll = (then.mode & searches) === searches;
    const allowed = now.gid === then.gid || wasOpenToAll ? then.mode : 0;
    return now.uid === then.uid && (now.mode & searches & ~allowed) === 0;
  }

  fill(source: Found, directory: Found): Promise<void> {
    return this.tree.eachIn(source, (entry) => {
      const name = baseName(entry.path);
      return this.visit(entry, directory, name).catch(
        (error: unknown) =>
          void this.result.skipped.push(skippedFor(nameOf(placeIn(directory, name)), error)),
      );
    });
  }

  async visit(source: Found, directory: Found, name: string): Promise<void> {
    const present = await this.tree.findIn(directory, name);
    const skip = (why: string) =>
      void this.result.skipped.push({ file: nameOf(placeIn(directory, name)), why });
    if (present && present.info.directory !== source.info.directory)
      return skip(present.info.directory ? "it is a directory now" : "it is not a directory any more");
    if (present?.info.directory)
      return this.mayFill(present, source) ? this.fill(source, present) : skip(`it ${MORE_OPEN}`);
    if (present && !this.options.replace) return void (this.result.kept += 1);
    if (source.info.directory) {
      const made = await copyEntry(this.tree, source, directory, name, this.protection === "acls");
      await this.fill(source, made);
      await this.tree.setAttributes(made, timesOf(source));
    } else {
      const first = this.copies.get(idOf(source));
      const attempt = () => this.restoreFile(source, directory, name, first);
      // After a failover the new owner judges handles by the share's `users`, until the operator has reached it.
      const copy = attempt()
        .catch(orNullFor(ErrorCode.FILE_CLOSED, ErrorCode.FILE_FORCED_CLOSED))
        .then((made) => made ?? attempt());
      if (!first && (source.info.linkCount ?? 1) > 1)
        this.copies.set(
          idOf(source),
          copy.catch(() => null),
        );
      await copy;
    }
    this.result.restored += 1;
  }

  private async restoreFile(
    source: Found,
    directory: Found,
    name: string,
    first?: Promise<Found | null>,
  ): Promise<Found> {
    const { tree } = this;
    // It is the same in each run, so that one removes what an earlier one has left.
    const temporary = `.restoring-${createHash("sha256").update(name).digest("hex").slice(0, 16)}`;
    const removeTemporary = () =>
      tree
        .change({ remove: placeIn(directory, temporary), expected: { directoryId: idOf(directory) } })
        .catch(orNullFor(ErrorCode.OBJECT_NAME_NOT_FOUND));
    await removeTemporary();
    try {
      const linked = await first;
      const copy =
        (linked && (await this.link(linked, directory, temporary))) ??
        (await copyEntry(tree, source, directory, temporary, this.protection === "acls"));
      const { path } = placeIn(directory, name);
      await tree.change({
        rename: { ...placeOf(copy), targetPath: path, replace: !!this.options.replace },
        expected: { fileId: idOf(copy), targetDirectoryId: idOf(directory) },
      });
      return { ...copy, path };
    } catch (error) {
      await removeTemporary().catch(() => null);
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

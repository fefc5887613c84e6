/** An operator's chown, chmod and mkdir. */
import { isDeepStrictEqual } from "node:util";
import { parsePath } from "../../client/files/paths.js";
import type { ModeChange } from "../../modes/mode-text.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import { toBigInt } from "../../wire/index.js";
import { parentOf } from "../../wire/paths.js";
import { quoted } from "../../wire/shell.js";
import type { Owner } from "./owners.js";
import {
  type Found,
  idOf,
  labelsOf,
  nameOf,
  type OperatorTree,
  sideBySide,
  type Skipped,
  skippedFor,
} from "./tree.js";

/** What is absent stays. */
export interface PermissionChange extends Owner {
  readonly mode?: ModeChange;
  /** A walk gives the symbolic links of users to the new owner too. */
  readonly links?: boolean;
}

export interface Changed {
  changed: number;
  /** Of these, the symbolic links that may lend more rights than before. */
  links: number;
  readonly skipped: Skipped[];
}

/** A directory that is given to a user is private, unless the operator says otherwise. */
const NEW_DIRECTORY_MODE = 0o700;
const SET_GROUP_ID = 0o2000;

export const WOULD_LEND = "it is a symbolic link, which would lend the rights of its new owner";

export async function changePermissions(
  tree: OperatorTree,
  file: string,
  { mode, links = false, ...owner }: PermissionChange,
  isRecursive: boolean,
): Promise<Changed> {
  const top = await tree.find(file);
  await needModes(tree, top.share);
  if (top.info.posix?.symlink && (mode || isRecursive))
    throw new HoldfastError(
      ErrorCode.PRECONDITION_FAILED,
      `${file} is a symbolic link, which is not followed`,
      {
        next: "name its target",
      },
    );
  const result: Changed = { changed: 0, links: 0, skipped: [] };
  const hardLinks = new HardLinks();

  const apply = async (entry: Found, directory?: Found) => {
    const before = labelsOf(entry);
    const hasMode = mode !== undefined && !entry.info.posix?.symlink;
    const posix = { ...owner, ...(hasMode && { mode: mode(before.mode, !!entry.info.directory) }) };
    const after = { ...before, ...posix };
    if (directory && isDeepStrictEqual(after, before)) return;
    // A link is followed only where its owner may go, so a user could plant one for the next owner. Root's lend all rights anyway.
    const lendsMore = !!entry.info.posix?.symlink && ![after.uid, 0].includes(before.uid);
    if (directory && lendsMore && !links)
      return void result.skipped.push({ file: nameOf(entry), why: WOULD_LEND });
    if (directory && !hardLinks.isLastName(directory, entry)) return;
    // A root without a mode of its own shows that of the storage.
    await tree.setAttributes(entry, { posix: entry.path === "" ? after : posix });
    result.changed += 1;
    if (lendsMore) result.links += 1;
  };
  // The content comes first, so that a new owner enters a directory only when the walk has left it.
  const visit = async (entry: Found, directory?: Found): Promise<void> => {
    if (isRecursive && entry.info.directory)
      for await (const group of tree.groupsIn(entry))
        await sideBySide(group, (inside) =>
          visit(inside, entry).catch(
            (error: unknown) => void result.skipped.push(skippedFor(nameOf(inside), error)),
          ),
        );
    await apply(entry, directory);
  };

  await visit(top);
  for (const each of hardLinks.incomplete())
    result.skipped.push({ file: each, why: "it may have a hard link outside this directory" });
  return result;
}

/**
 * A user can link another's file into her directory, and must not get it with that. So a file changes only once a walk has met all
 * of its names. A name that is moved ahead of the walk must not count twice: a rename changes the ctime, which restarts the count.
 */
class HardLinks {
  private readonly files = new Map<string, { file: string; ctime: string; names: Set<string> }>();

  isLastName(directory: Found, entry: Found): boolean {
    const { directory: isDirectory, linkCount, name, posix } = entry.info;
    if (isDirectory) return true;
    const ctime = String(toBigInt(posix?.changedNs));
    const met = this.files.get(idOf(entry));
    const names = (met?.ctime === ctime ? met.names : new Set<string>()).add(`${idOf(directory)}/${name}`);
    const isLast = names.size >= (linkCount ?? 1);
    if (isLast) this.files.delete(idOf(entry));
    else this.files.set(idOf(entry), { file: nameOf(entry), ctime, names });
    return isLast;
  }

  incomplete(): string[] {
    return [...this.files.values()].map(({ file }) => file);
  }
}

/** The directory has its owner and its permission bits from the start. */
export async function makeOwnedDirectory(
  tree: OperatorTree,
  directory: string,
  { mode: change, ...owner }: Omit<PermissionChange, "links">,
): Promise<void> {
  const place = parsePath(directory);
  const parent = await tree.find(nameOf({ ...place, path: parentOf(place.path) }));
  await needModes(tree, place.share);
  const usual = NEW_DIRECTORY_MODE | (labelsOf(parent).mode & SET_GROUP_ID);
  const mode = change?.(usual, true) ?? usual;
  const { done } = await tree.change({
    makeDirectory: { ...place, posix: { ...owner, mode } },
    expected: { directoryId: idOf(parent) },
  });
  // As with mkdir(2), the setgid bit has come from the parent alone.
  if (change && done?.created && done.created.posix?.mode !== mode)
    await tree.setAttributes({ ...place, info: done.created }, { posix: { mode } });
}

/** Elsewhere an operator would take a directory for private that is not. */
async function needModes(tree: OperatorTree, share: string): Promise<void> {
  const protection = await tree.protectionOf(share);
  if (protection === "modes") return;
  throw new HoldfastError(
    ErrorCode.PRECONDITION_FAILED,
    `share ${share} lacks the setting modes, so owners and modes do not protect its files`,
    {
      next: protection === "acls" ? "use holdfast files acl" : `holdfast shares set ${quoted(share)} --modes`,
    },
  );
}

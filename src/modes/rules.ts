/** What owner, group and mode allow, as Linux decides it: path_resolution(7), chmod(2), chown(2) and utimensat(2). */

/** The ids of a process. */
export interface Credentials {
  readonly uid: number;
  readonly gid: number;
  /** The supplementary groups. */
  readonly gids: readonly number[];
}

export interface Labels {
  readonly mode: number;
  readonly uid: number;
  readonly gid: number;
}

export interface Inode extends Labels {
  /** `special`: a symbolic link, a FIFO or a socket. */
  readonly type: "file" | "directory" | "special";
}

/** The errno of a call that is not allowed; null: it is allowed. */
export type Refusal = "EACCES" | "EPERM" | null;

/** What a call sets; the rest stays. */
export interface Change {
  readonly mode?: number | undefined;
  readonly uid?: number | undefined;
  readonly gid?: number | undefined;
  /** `now`: only to the present time, as touch(1) does. */
  readonly times?: "now" | "given" | undefined;
}

export const NOBODY: Credentials = { uid: 65_534, gid: 65_534, gids: [] };

export const R_OK = 4;
export const W_OK = 2;
export const X_OK = 1;

const S_ISGID = 0o2000;
export const S_ISVTX = 0o1000;
export const PERMISSIONS = 0o777;
const EXECUTE_BITS = 0o111;

export const isRoot = ({ uid }: Credentials): boolean => uid === 0;
const isInGroup = ({ gid, gids }: Credentials, group: number) => gid === group || gids.includes(group);

export function isOwnerOrRoot(who: Credentials, inode: Labels): boolean {
  return isRoot(who) || who.uid === inode.uid;
}

/** As access(2). Only the first class that the user is in counts, even if a later one has more. */
export function may(who: Credentials, inode: Inode, wanted: number): boolean {
  if (isRoot(who)) return !(wanted & X_OK) || inode.type === "directory" || (inode.mode & EXECUTE_BITS) !== 0;
  const shift = who.uid === inode.uid ? 6 : isInGroup(who, inode.gid) ? 3 : 0;
  return ((inode.mode >> shift) & wanted) === wanted;
}

export function refusalToAdd(who: Credentials, directory: Inode): Refusal {
  return may(who, directory, W_OK | X_OK) ? null : "EACCES";
}

/** For unlink, rmdir, and both names of a rename. Without an `entry`: for an entry of any owner. */
export function refusalToRemove(who: Credentials, directory: Inode, entry?: Inode): Refusal {
  const isGuarded = directory.mode & S_ISVTX && !isOwnerOrRoot(who, directory) && who.uid !== entry?.uid;
  return refusalToAdd(who, directory) ?? (isGuarded ? "EPERM" : null);
}

/** For a rename into another directory, which changes the `..` of a directory. */
export function refusalToMove(who: Credentials, entry: Inode): Refusal {
  return entry.type !== "directory" || may(who, entry, W_OK) ? null : "EACCES";
}

/** As with `fs.protected_hardlinks=1`, which the distributions set. */
export function refusalToLink(who: Credentials, inode: Inode): Refusal {
  return isOwnerOrRoot(who, inode) || (inode.type === "file" && may(who, inode, R_OK | W_OK))
    ? null
    : "EPERM";
}

export function refusalToChange(who: Credentials, inode: Inode, { mode, uid, gid, times }: Change): Refusal {
  if (isRoot(who)) return null;
  if (who.uid !== inode.uid) {
    if ((mode ?? uid ?? gid) !== undefined || times === "given") return "EPERM";
    return times === undefined || may(who, inode, W_OK) ? null : "EACCES";
  }
  if (uid !== undefined && uid !== inode.uid) return "EPERM";
  return gid === undefined || gid === inode.gid || isInGroup(who, gid) ? null : "EPERM";
}

/** The ids that a file has after the user has tried to give it each of those that are `wanted`. */
export function allowedIds(who: Credentials, inode: Inode, wanted: Change): Omit<Labels, "mode"> {
  const { uid = inode.uid, gid = inode.gid } = wanted;
  return {
    uid: refusalToChange(who, inode, { uid }) ? inode.uid : uid,
    gid: refusalToChange(who, inode, { gid }) ? inode.gid : gid,
  };
}

/** chmod(2) drops the setgid bit of a group that the user is not in, without an error. */
export function modeAfterChmod(who: Credentials, gid: number, mode: number): number {
  return isRoot(who) || isInGroup(who, gid) ? mode : mode & ~S_ISGID;
}

/** A setgid directory hands down its group, and to a directory the bit too. */
export function newInode(who: Credentials, parent: Inode, type: Inode["type"], mode: number): Inode {
  const inherited = parent.mode & S_ISGID;
  return {
    type,
    mode: (mode & (PERMISSIONS | S_ISVTX)) | (type === "directory" ? inherited : 0),
    uid: who.uid,
    gid: inherited ? parent.gid : who.gid,
  };
}

/** For protocols whose clients have no umask. A setgid directory is where a group works together. */
export function umaskIn(parent: Inode, newFileMode?: number): number {
  // A class that may read new files may search new directories.
  if (newFileMode !== undefined) return PERMISSIONS & ~(newFileMode | ((newFileMode >> 2) & EXECUTE_BITS));
  return parent.mode & S_ISGID ? 0o002 : 0o022;
}

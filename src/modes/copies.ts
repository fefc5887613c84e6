/** Owner, group and mode of a file that is made from an original. `made` is what it would have as any other new file. */
import {
  allowedIds,
  type Credentials,
  type Inode,
  type Labels,
  modeAfterChmod,
  PERMISSIONS,
  R_OK,
  W_OK,
} from "./rules.js";

const OWNER = 0o700;
const CLASS = 0o7;

/** As mv(1) between file systems: the file keeps the ids that the user may give it. Unlike there, no third user gains by the others. */
export function labelsOfMoved(who: Credentials, made: Inode, original: Labels): Labels {
  const { uid, gid } = allowedIds(who, made, original);
  const { group, others } = sharedPermissions(original, gid);
  const isTakenOver = uid !== original.uid;
  // The former owner falls into one of the other classes.
  const most = isTakenOver ? (original.mode >> 6) & CLASS : CLASS;
  // The new owner of a directory has yet to fill it.
  const owner = isTakenOver && made.type === "directory" ? OWNER : original.mode & OWNER;
  const special = made.type === "directory" ? original.mode & 0o3000 : 0;
  return {
    mode: modeAfterChmod(who, gid, special | owner | ((group & most) << 3) | (others & most)),
    uid,
    gid,
  };
}

/** A copy is closed to a class that could not read the original. Whether a reader may write it is left to its directory. */
export function modeOfCopy(made: Labels, original: Labels): number {
  const { group, others } = sharedPermissions(original, made.gid);
  const most = (bits: number) => (bits & R_OK ? bits | W_OK : 0);
  return made.mode & (~PERMISSIONS | OWNER | (most(group) << 3) | most(others));
}

/** What the original grants to all members of the group `gid`, and to all others. Either may be in the original's group or not. */
function sharedPermissions({ mode, gid: before }: Labels, gid: number): { group: number; others: number } {
  const [group, others] = [(mode >> 3) & CLASS, mode & CLASS];
  return gid === before ? { group, others } : { group: group & others, others: group & others };
}

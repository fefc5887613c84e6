/** Modes in the terms of SMB, which are also those of the file node: access masks and security descriptors. */
import type { Ace, Descriptor } from "../acl/descriptor.js";
import { DirectoryRight, FileRights } from "../acl/rights.js";
import { access } from "../wire/access.js";
import { WellKnownSid } from "../wire/sid.js";
import {
  type Credentials,
  type Inode,
  isOwnerOrRoot,
  may,
  R_OK,
  refusalToRemove,
  S_ISVTX,
  W_OK,
  X_OK,
} from "./rules.js";

/** stat(2) takes no permission on the file itself. */
const OF_ANYONE = access.readAttributes | access.synchronize;
const OF_OWNER = access.readControl | access.writeAttributes | access.writeDac | access.writeOwner;

/** The user's rights, but for DELETE, which the directory decides. */
export function accessMaskOf(who: Credentials, inode: Inode): number {
  const given = (bits: number, rights: number) => (may(who, inode, bits) ? rights : 0);
  const removesAll = inode.type === "directory" ? !refusalToRemove(who, inode) : may(who, inode, W_OK);
  return (
    OF_ANYONE |
    (isOwnerOrRoot(who, inode) ? OF_OWNER : 0) |
    given(R_OK, FileRights.read) |
    given(W_OK, FileRights.write) |
    given(X_OK, access.execute) |
    (removesAll ? DirectoryRight.deleteChild : 0)
  );
}

/** The SIDs by which Samba and Windows show "Unix User" and "Unix Group". */
export const sidOfUid = (uid: number) => `S-1-22-1-${uid}`;
export const sidOfGid = (gid: number) => `S-1-22-2-${gid}`;

/** Those that count in a result of `descriptorOfMode`. */
export function sidsOf({ uid, gid, gids }: Credentials): string[] {
  return [sidOfUid(uid), ...[gid, ...gids].map(sidOfGid), WellKnownSid.EVERYONE];
}

/** For showing a file's owner, group and mode. A class is denied what only a later class has. */
export function descriptorOfMode({ type, mode, uid, gid }: Inode): Descriptor {
  const ofWriters = type === "directory" && !(mode & S_ISVTX) ? DirectoryRight.deleteChild : 0;
  const rightsOf = (bits: number) => rightsOfBits(bits) | (bits & W_OK ? ofWriters : 0);
  const [owner, group] = [sidOfUid(uid), sidOfGid(gid)];
  const entries = (sid: string, own: number, later: number): Ace[] => [
    { allow: false, flags: 0, sid, mask: rightsOf(later & ~own) & ~(OF_ANYONE | OF_OWNER) },
    { allow: true, flags: 0, sid, mask: rightsOf(own) },
  ];
  const dacl = [
    ...entries(owner, mode >> 6, (mode >> 3) | mode),
    ...entries(group, mode >> 3, mode),
    ...entries(WellKnownSid.EVERYONE, mode, 0),
  ];
  return { control: 0, owner, group, dacl: dacl.filter(({ mask }) => mask !== 0) };
}

function rightsOfBits(bits: number): number {
  const { read, write, execute } = FileRights;
  return (bits & R_OK ? read : 0) | (bits & W_OK ? write : 0) | (bits & X_OK ? execute : 0);
}

/** The entries by which a directory gives new files what Samba gave them. */
import { type Ace, AceFlag } from "../../acl/descriptor.js";
import { INHERITABLE } from "../../acl/inheritance.js";
import { inheritableAces, type Reach, reaches, rightsIn } from "../../acl/posix.js";
import { FileRights } from "../../acl/rights.js";
import { access } from "../../wire/access.js";
import { WellKnownSid } from "../../wire/sid.js";
import { type SambaAccounts, type SambaUser, sidsOf } from "./accounts.js";
import {
  aclOfMode,
  leastOf,
  modeOf,
  type Ownership,
  permissionsOf,
  type PosixAcl,
  Tag,
  unmasked,
  withGroupWithinOther,
  withMode,
  withOtherWithin,
} from "./posix-acl.js";
import type { TakenShare } from "./shares.js";
import { hasModule, isYes } from "./smb-conf.js";
import { defaultAclStyle } from "./stored-acl.js";

const { CREATOR_OWNER, CREATOR_GROUP } = WellKnownSid;
const SETGID = 0o2000;
const OWNER_READS = 0o400;
const OWNER_WRITES = 0o200;
const OWNER_SEARCHES = 0o100;
const OWNER_BITS = 0o700;
const GROUP_BITS = 0o070;
const READ_WRITE = 6;

export const FOR_NEW_ENTRIES = INHERITABLE | AceFlag.INHERIT_ONLY;

export const isInheritable = ({ flags }: Ace): boolean => (flags & INHERITABLE) !== 0;

const isInNone = ({ primaryGroupSid, groups }: SambaUser) => primaryGroupSid !== groups[0]?.sid;

/**
 * Whether an entry grants less than the others have, or grants access without the right to search. How much of such a restriction a new
 * file keeps at Samba depends on its creator and its depth.
 */
function restricts(acl: PosixAcl): boolean {
  const other = modeOf(acl) & 7;
  return unmasked(acl).some(({ bits }) => (other & ~bits) !== 0 || (bits !== 0 && (bits & 1) === 0));
}

interface Directory extends Ownership {
  /** Samba goes by a Windows ACL that it has stored. */
  readonly hasStoredAcl: boolean;
}

export class NewFiles {
  constructor(
    private readonly share: Pick<TakenShare, "parameters" | "clients">,
    private readonly accounts: SambaAccounts,
  ) {}

  /** A directory's entries, with inheritable ones if it has none. `reach` leads into it. What they cannot say goes to `losses`. */
  addTo(aces: readonly Ace[], directory: Directory, reach: Reach, losses: string[]): readonly Ace[] {
    const { parameters } = this.share;
    const style = defaultAclStyle(parameters);
    const hasDefaultAcl = directory.defaultAcl.length > 0;
    if (aces.some(isInheritable)) {
      if (!aces.some(({ flags }) => flags & AceFlag.OBJECT_INHERIT))
        losses.push("new files in it may give less access than at Samba: only directories inherit its ACL");
      return this.withGroup(aces, reach, style === null, losses);
    }
    // There the mode limits what a new file's POSIX ACL grants, in a way that no entries can say.
    const copiesAcl =
      isYes(parameters, "inherit permissions") && directory.acl.some(({ tag }) => tag === Tag.MASK);
    // Where a new file's owner may not write, Samba fails to store the DOS attributes, and may then set another mode.
    const ownMode = isYes(parameters, "inherit permissions") ? directory.mode : OWNER_WRITES;
    const fileMode = modeOf(directory.defaultAcl) & ownMode & this.octal("create mask");
    const isUnpredictable = hasDefaultAcl && (fileMode & OWNER_WRITES) === 0;
    // Under a stored ACL that passes nothing on, Samba applies the masks, but inside new directories it makes up entries to inherit.
    const dependsOnDepth = directory.hasStoredAcl && style === null;
    if (
      style === "windows" ||
      isUnpredictable ||
      dependsOnDepth ||
      (style !== null && (hasDefaultAcl || copiesAcl))
    ) {
      const isForced = this.share.clients.forcedUser !== null;
      const mask = isForced ? this.rightsOfForcedOwner(directory) : access.all;
      if (style !== "windows" || mask !== access.all)
        losses.push(
          isForced
            ? "new files in it give all users only what the forced user was sure to have as their owner"
            : "new files in it are open to their creator alone",
        );
      return [...aces, { allow: true, flags: FOR_NEW_ENTRIES, mask, sid: CREATOR_OWNER }];
    }
    const copied = isYes(parameters, "inherit permissions") ? directory.acl : [];
    const restrictions = [directory.defaultAcl, copied].filter(restricts);
    // The copy in a new directory has an open mask, which Samba takes for the group's bits one level further down.
    const widensGroup = copiesAcl && (directory.mode & GROUP_BITS) !== GROUP_BITS;
    const restrictsOwner = [directory.defaultAcl, copied]
      .flat()
      .some(({ tag, bits }) => tag === Tag.OWNER && bits !== 7);
    if (restrictions.length > 0 || widensGroup || restrictsOwner)
      losses.push(
        "new files in it may give less access than at Samba: its default ACL or its mode restricts some users",
      );
    // Only `acl_xattr` gets past a group without a gid, such as Samba's "None".
    const { users, forcedUser, forcedGroup } = this.share.clients;
    const hasGids = forcedUser !== null || forcedGroup?.onlyMembers === false || !users.some(isInNone);
    const inheritsAcl = hasDefaultAcl && isYes(parameters, "inherit acls") && hasGids;
    const isMapped = style === null && (hasModule(parameters, "acl_xattr") || inheritsAcl);
    const [forFiles, forDirectories] = this.posixAcls(directory, isMapped);
    const keepsGroup = directory.mode & SETGID && !isMapped;
    // Linux clears a new directory's setgid bit when Samba copies the ACL to it for a user outside the group.
    const losesSetgid =
      keepsGroup && copiesAcl && !hasDefaultAcl && this.letsNonMembersAdd(aces, directory, reach);
    if (losesSetgid)
      losses.push("new files in it give their group no more than others: not all who add files are in it");
    const limited = (acl: PosixAcl) => {
      // An entry for everyone would reach the restricted users too.
      const within = withOtherWithin(acl, leastOf(restrictions.flat()));
      return losesSetgid ? withGroupWithinOther(within) : within;
    };
    const owners = {
      owner: CREATOR_OWNER,
      group: keepsGroup ? this.accounts.sidOfGid(directory.gid) : CREATOR_GROUP,
    };
    const inheritable = inheritableAces(
      permissionsOf(limited(forFiles), owners, this.accounts, READ_WRITE),
      permissionsOf(limited(forDirectories), owners, this.accounts),
      style === null && hasModule(parameters, "acl_xattr"),
    );
    return [...aces, ...this.withGroup(inheritable, reach, isMapped, losses)];
  }

  /** With `force user` the creator's entry is one for all clients, so it must keep within the owner's bits of new files and directories. */
  private rightsOfForcedOwner(directory: Ownership): number {
    const [forFiles, forDirectories] = this.posixAcls(directory, false);
    const copied = isYes(this.share.parameters, "inherit permissions") ? directory.mode : OWNER_BITS;
    const mode = (modeOf(forFiles) | OWNER_SEARCHES) & modeOf(forDirectories) & copied;
    if ((mode & OWNER_BITS) === OWNER_BITS) return access.all;
    const reads = mode & OWNER_READS ? FileRights.read | FileRights.execute : 0;
    const writes = mode & OWNER_WRITES ? FileRights.write : 0;
    return access.readAttributes | access.synchronize | (mode & OWNER_SEARCHES ? reads | writes : 0);
  }

  private letsNonMembersAdd(aces: readonly Ace[], { gid }: Ownership, reach: Reach): boolean {
    const { users, forcedUser, forcedGroup } = this.share.clients;
    if (forcedUser !== null) return false;
    const forced = forcedGroup?.onlyMembers === false ? [forcedGroup.sid] : [];
    return users
      .map((user) => [...sidsOf(user), ...forced])
      .filter((sids) => reaches(sids, reach) && rightsIn(aces, sids) & access.writeData)
      .some((sids) => !sids.includes(this.accounts.sidOfGid(gid)));
  }

  private octal(parameter: string): number {
    return Number.parseInt(this.share.parameters.get(parameter) ?? "0", 8);
  }

  /** `isMapped`: Samba lets a new file inherit a Windows ACL, and writes that over its POSIX permissions and its group. */
  private posixAcls(
    { mode, acl, defaultAcl }: Ownership,
    isMapped: boolean,
  ): [file: PosixAcl, directory: PosixAcl] {
    const { parameters } = this.share;
    const ignoresMasks = defaultAclStyle(parameters) !== null;
    const fileMode = ignoresMasks ? 0o666 : this.octal("create mask") | this.octal("force create mode");
    const directoryMode = ignoresMasks
      ? 0o777
      : this.octal("directory mask") | this.octal("force directory mode");
    if (isMapped) {
      const both = defaultAcl.length > 0 ? unmasked(defaultAcl) : aclOfMode(fileMode | directoryMode);
      return [both, both];
    }
    const copiesMode = isYes(parameters, "inherit permissions");
    const created = (given: number): PosixAcl => {
      if (defaultAcl.length > 0) return withMode(defaultAcl, modeOf(defaultAcl) & given);
      if (!copiesMode) return aclOfMode(given);
      // Samba copies the directory's ACL, with the mode's bits for the owning group and an open mask.
      const plain = aclOfMode(given);
      return acl.map((entry) =>
        entry.tag === Tag.MASK
          ? { ...entry, bits: 7 }
          : (plain.find(({ tag }) => tag === entry.tag) ?? entry),
      );
    };
    const [ofFile, ofDirectory] = copiesMode ? [mode, mode | OWNER_WRITES] : [fileMode, directoryMode];
    if (defaultAcl.length > 0 && isYes(parameters, "inherit acls"))
      return [created(this.octal("create mask")), created(ofDirectory)];
    return [created(ofFile), created(ofDirectory)];
  }

  /** Settles whom CREATOR GROUP means: the forced group, or else the creator's own, of which only those count who reach the file. */
  private withGroup(aces: readonly Ace[], reach: Reach, isMapped: boolean, losses: string[]): readonly Ace[] {
    const { users, forcedUser, forcedGroup, administrators } = this.share.clients;
    const { hasDomain } = this.accounts;
    if (forcedUser !== null || !aces.some(({ sid }) => sid === CREATOR_GROUP)) return aces;
    const replaced = (by: (ace: Ace) => readonly string[]) =>
      aces.flatMap((ace) =>
        ace.sid === CREATOR_GROUP
          ? by(ace).map((sid) => ({ ...ace, sid, flags: ace.flags | AceFlag.INHERIT_ONLY }))
          : ace,
      );
    const unknown = () => {
      losses.push("new files in it give their group no access");
      return replaced(({ allow }) =>
        allow ? [] : [CREATOR_GROUP, ...(forcedGroup === null ? [] : [forcedGroup.sid])],
      );
    };
    const creators = users.filter(
      (user) => reaches(sidsOf(user), reach) || sidsOf(user).some((sid) => administrators.includes(sid)),
    );
    if (forcedGroup !== null) {
      const isOfAll = !hasDomain && creators.every((user) => sidsOf(user).includes(forcedGroup.sid));
      return !forcedGroup.onlyMembers || isOfAll ? replaced(() => [forcedGroup.sid]) : unknown();
    }
    if (hasDomain) return reach === null ? aces : unknown();
    // Samba cannot map an entry for its group "None", so the file's Unix group is given nothing.
    const inNone = creators.filter((user) => isMapped && isInNone(user));
    if (inNone.length > 0) return inNone.length === creators.length ? replaced(() => []) : unknown();
    const groups = [...new Set(creators.flatMap((user) => sidsOf(user).slice(1, 2)))];
    const outsiders = this.accounts.users.filter(
      (user) => !reaches(sidsOf(user), reach) && user.groups.some(({ sid }) => groups.includes(sid)),
    );
    if (outsiders.length > 0 && groups.length === 1) return replaced(() => groups);
    return [
      ...outsiders.map(({ sid }) => ({ allow: false, flags: FOR_NEW_ENTRIES, mask: access.all, sid })),
      ...aces,
    ];
  }
}

/** The descriptor that gives a file's users what Samba and the kernel together gave them. */
import { type Ace, AceFlag, type Descriptor } from "../../acl/descriptor.js";
import { INHERITABLE } from "../../acl/inheritance.js";
import {
  acesOf,
  EVERYBODY,
  narrow,
  type Reach,
  reachInside,
  rightsIn,
  type Tokens,
} from "../../acl/posix.js";
import { DirectoryRight, FileRights } from "../../acl/rights.js";
import { access } from "../../wire/access.js";
import { WellKnownSid } from "../../wire/sid.js";
import { type SambaAccounts, sidsOf } from "./accounts.js";
import { FOR_NEW_ENTRIES, isInheritable, NewFiles } from "./new-files.js";
import {
  aclOfMode,
  type Ownership,
  permissionsOf,
  type PosixAcl,
  Tag,
  unmasked,
  withOtherWithin,
} from "./posix-acl.js";
import type { TakenShare } from "./shares.js";
import { hasModule, isYes } from "./smb-conf.js";
import { defaultAclStyle } from "./stored-acl.js";

const { BUILTIN_USERS, EVERYONE, CREATOR_OWNER, CREATOR_GROUP, OWNER_RIGHTS } = WellKnownSid;
const STICKY = 0o1000;

/** What the directories above a file mean for it. */
export interface Place {
  readonly reach: Reach;
  /** In a sticky directory, its entries before the sticky bit applies: they say who may delete files of their own. */
  readonly sticky: readonly Ace[] | null;
}

export const OPEN_PLACE: Place = { reach: null, sticky: null };

export interface Converted {
  readonly descriptor: Descriptor;
  /** Of a directory. */
  readonly inside: Place;
  /** What no descriptor can grant without opening the file to others. */
  readonly losses: readonly string[];
}

const allow = (sid: string, mask: number, flags = 0): Ace => ({ allow: true, flags, mask, sid });
const isEffective = ({ flags }: Ace) => (flags & AceFlag.INHERIT_ONLY) === 0;
/** Only files or only directories inherit it. Samba leaves such an entry out of the default ACL. */
const isForOneKind = (ace: Ace) => isInheritable(ace) && (ace.flags & INHERITABLE) !== INHERITABLE;

export class Converter {
  private readonly tokens: Tokens;
  private readonly newFiles: NewFiles;
  /** In Holdfast every user is in BUILTIN\Users. A standalone Samba has that group only once winbind has made it. */
  private readonly hasBuiltinUsers: boolean;
  /** The SIDs that every client has on this share, by `force user` and `force group`. */
  private readonly forced: ReadonlySet<string>;

  constructor(
    private readonly share: Pick<TakenShare, "parameters" | "clients">,
    private readonly accounts: SambaAccounts,
  ) {
    const { forcedUser, forcedGroup } = share.clients;
    this.tokens = forcedUser === null ? accounts.users.map(sidsOf) : [[EVERYONE]];
    this.hasBuiltinUsers = accounts.hasDomain || accounts.localGroup("Users")?.sid === BUILTIN_USERS;
    this.newFiles = new NewFiles(share, accounts);
    this.forced = new Set([
      ...(forcedUser === null ? [] : [...forcedUser, ...EVERYBODY]),
      ...(forcedGroup === null || forcedGroup.onlyMembers ? [] : [forcedGroup.sid]),
    ]);
  }

  /** Who may pass through a directory. The kernel alone decides that. */
  through(directory: Ownership, reach: Reach): Reach {
    return reachInside(this.kernelAces(directory, true), reach, this.tokens);
  }

  /** `stored`: the file's Windows ACL, if Samba goes by one. */
  convert(file: Ownership, directory: boolean, stored: Descriptor | null, place: Place): Converted {
    const losses: string[] = [];
    const windows = stored === null ? this.defaultAcl(file) : this.withKnownSids(stored);
    const { owner, group } = windows ?? this.ownersOf(file);
    // Of a directory, the rights are of use only to those who may search it.
    const reach = directory ? this.through(file, place.reach) : place.reach;
    let aces: readonly Ace[] =
      windows === null ? this.acesWithoutWindowsAcl(file, directory) : (windows.dacl ?? []);
    if (directory) {
      const denied = stored?.dacl ? this.deniedLater(stored, file, reach) : [];
      if (denied.length > 0)
        losses.push(
          "new files in it are closed to the users whom their POSIX permissions would have kept out, even their own",
        );
      // Inheritable entries keep Samba from applying the masks, even if they match no user.
      const passesOnNothing = stored?.dacl?.some(isInheritable) && !aces.some(isInheritable);
      const parent = { ...file, hasStoredAcl: stored !== null };
      aces = [...denied, ...(passesOnNothing ? aces : this.newFiles.addTo(aces, parent, reach, losses))];
    }
    aces = this.forClients(aces, owner);
    if (this.accounts.hasDomain && aces.some((ace) => this.dropsUnknownUsers(ace, reach)))
      losses.push(
        "users of the domain may lose access: their groups are not known, and a directory keeps some users out",
      );
    aces = narrow(aces, reach, this.tokens);
    if (windows !== null)
      aces = [...this.deniedBeyond(this.kernelAces(file, directory), aces, owner, directory), ...aces];
    const sticky = directory && file.mode & STICKY ? aces : null;
    const dacl = [
      ...this.share.clients.administrators.map((sid) => allow(sid, access.all, directory ? INHERITABLE : 0)),
      ...this.ownerMay(access.delete, file, place.sticky),
      ...this.withinOwnersReach(sticky === null ? aces : this.withStickyBit(aces, file), owner, place.reach),
    ];
    return {
      descriptor: { control: windows?.control ?? 0, owner, group, dacl },
      inside: { reach, sticky },
      losses,
    };
  }

  private ownersOf({ uid, gid }: Ownership) {
    return { owner: this.accounts.sidOfUid(uid), group: this.accounts.sidOfGid(gid) };
  }

  private posixAces(file: Ownership, directory: boolean, writersDelete = false): Ace[] {
    return acesOf(permissionsOf(file.acl, this.ownersOf(file), this.accounts), { directory, writersDelete });
  }

  /** Samba's own check adds the POSIX entries up. It is stricter than the kernel's only where it knows fewer groups. */
  private acesWithoutWindowsAcl(file: Ownership, directory: boolean): Ace[] {
    const writersDelete = hasModule(this.share.parameters, "acl_xattr");
    const aces = this.posixAces(file, directory, writersDelete);
    if (this.share.clients.replacedGroup === null) return aces;
    const bySamba = this.forClients(aces, null).filter((ace) => ace.allow);
    const mask = rightsIn(bySamba, []) & rightsIn(this.kernelAces(file, directory, writersDelete), []);
    return mask === 0 ? [] : [allow(EVERYONE, mask)];
  }

  private defaultAcl(file: Ownership): Descriptor | null {
    const style = defaultAclStyle(this.share.parameters);
    if (style === null) return null;
    const { owner, group } = this.ownersOf(file);
    const maskOf = (bits: number) =>
      (bits & 4 ? FileRights.read | FileRights.execute : 0) | (bits & 2 ? FileRights.write : 0);
    const [own = 0, ofGroup = 0, other = 0] = aclOfMode(file.mode).map(({ bits }) => bits);
    const owners = allow(owner, (own & 6) === 6 ? access.all : maskOf(own) | (own & 2 ? access.delete : 0));
    const others = style === "posix" ? [allow(group, maskOf(ofGroup)), allow(EVERYONE, maskOf(other))] : [];
    const dacl = style === "everyone" ? [allow(EVERYONE, access.all)] : [owners, ...others];
    return { control: 0, owner, group, dacl: dacl.filter(({ mask }) => mask !== 0) };
  }

  /** Samba names a user by the uid in ACLs that are older than the user's account. */
  private withKnownSids({ control, owner, group, dacl }: Descriptor): Descriptor {
    const known = (sid: string) => {
      const [, kind, id] = /^S-1-22-([12])-(\d+)$/.exec(sid) ?? [];
      if (kind === undefined) return sid;
      return kind === "1" ? this.accounts.sidOfUid(Number(id)) : this.accounts.sidOfGid(Number(id));
    };
    // A NULL DACL grants all, and Samba lets nothing inherit that.
    const entries = (dacl === null ? [allow(EVERYONE, access.all)] : (dacl ?? [])).filter(
      ({ sid }) => sid !== BUILTIN_USERS || this.hasBuiltinUsers,
    );
    return {
      control,
      owner: owner && known(owner),
      group: group && known(group),
      dacl: entries.flatMap((ace) =>
        (this.membersOfNone(ace.sid) ?? [known(ace.sid)]).map((sid) => ({ ...ace, sid })),
      ),
    };
  }

  /** Samba's group "None" stands in for each primary group without a mapping, unless a user or group is forced. Null for other SIDs. */
  private membersOfNone(sid: string): string[] | null {
    const { users, hasDomain } = this.accounts;
    const { forcedUser, forcedGroup } = this.share.clients;
    const all = users.filter((user) => user.primaryGroupSid === sid && !sidsOf(user).includes(sid));
    if (all.length === 0) return null;
    if (forcedUser !== null) return [];
    const members = all.filter(
      (user) => forcedGroup === null || (forcedGroup.onlyMembers && !sidsOf(user).includes(forcedGroup.sid)),
    );
    const isAll = members.length === users.length && !hasDomain;
    return isAll ? [WellKnownSid.AUTHENTICATED_USERS] : members.map((user) => user.sid);
  }

  /** An entry for a forced user or group is one for all clients. With a forced user, no other entry is for any. */
  private forClients(aces: readonly Ace[], owner: string | null): Ace[] {
    const isForced = (sid: string | null) => sid !== null && this.forced.has(sid);
    return aces.flatMap((ace) => {
      if (isForced(ace.sid)) return [{ ...ace, sid: EVERYONE }];
      if (this.share.clients.forcedUser === null) return [ace];
      if (ace.sid === OWNER_RIGHTS && isForced(owner)) return [{ ...ace, sid: EVERYONE }];
      const isCreator = ace.sid === CREATOR_OWNER || ace.sid === CREATOR_GROUP;
      return isCreator ? [{ ...ace, sid: EVERYONE, flags: ace.flags | AceFlag.INHERIT_ONLY }] : [];
    });
  }

  private dropsUnknownUsers(ace: Ace, reach: Reach): boolean {
    const isKnown = ace.sid.startsWith("S-1-22-1-") || this.tokens.some(([sid]) => sid === ace.sid);
    return !isKnown && !EVERYBODY.includes(ace.sid) && narrow([ace], reach, []).length === 0;
  }

  private kernelAces(file: Ownership, directory: boolean, writersDelete = false): Ace[] {
    const aces = this.posixAces(file, directory, writersDelete).map((ace) =>
      ace.sid === this.share.clients.replacedGroup ? { ...ace, sid: EVERYONE } : ace,
    );
    return this.forClients(aces, null);
  }

  /** Samba opens a file as its user, so the POSIX permissions count besides the Windows ACL. It deletes as root. */
  private deniedBeyond(
    posix: readonly Ace[],
    aces: readonly Ace[],
    owner: string | null,
    directory: boolean,
  ): Ace[] {
    const reads = access.readData | (directory ? 0 : access.execute);
    const writes = access.writeData | access.appendData;
    return this.tokens.flatMap((sids) => {
      const allowed = rightsIn(posix, sids);
      const denied = (allowed & access.readData ? 0 : reads) | (allowed & access.writeData ? 0 : writes);
      const mask = rightsIn(aces, sids, owner) & denied;
      return mask === 0 ? [] : sids.slice(0, 1).map((sid) => ({ allow: false, flags: 0, mask, sid }));
    });
  }

  /** The same for the files that will inherit from a directory's Windows ACL. */
  private deniedLater(stored: Descriptor, directory: Ownership, reach: Reach): Ace[] {
    if (this.share.clients.forcedUser !== null) return [];
    const inherited = (dacl: Descriptor["dacl"]) => {
      const aces = this.withKnownSids({ ...stored, dacl }).dacl ?? [];
      const inheritable = aces.filter(isInheritable).map((ace) => ({ ...ace, flags: 0 }));
      return narrow(this.forClients(inheritable, null), reach, this.tokens);
    };
    const writesAcls = defaultAclStyle(this.share.parameters) === null;
    const copiesAcl =
      !writesAcls && directory.defaultAcl.length === 0 && isYes(this.share.parameters, "inherit permissions");
    // Without the right to search new directories, a user reaches nothing in them.
    const acl = unmasked(copiesAcl ? directory.acl : directory.defaultAcl).map((entry) =>
      entry.bits & 1 ? entry : { ...entry, bits: 0 },
    );
    // Where Samba writes no POSIX ACL, the owning group's entry stays, and any user may be in a new file's group.
    const ofGroup = acl.find(({ tag }) => tag === Tag.OWNING_GROUP)?.bits ?? 0;
    const ofNewFile = writesAcls ? this.inheritedPart(acl, stored) : withOtherWithin(acl, ofGroup);
    const acls = acl.length === 0 ? [] : [acl, ofNewFile];
    // Samba writes a POSIX ACL from the entries whose SIDs have a uid or gid.
    const hasId = ({ sid }: Ace) => sid === EVERYONE || !(EVERYBODY.includes(sid) || this.membersOfNone(sid));
    const isMapped = writesAcls && !this.accounts.allocatesIds;
    const limits = [
      // The file's owner and group are not known yet. Root stands for them.
      ...acls.map((each) => this.kernelAces({ ...directory, uid: 0, gid: 0, acl: each }, false)),
      ...(isMapped ? [inherited(stored.dacl?.filter(hasId))] : []),
    ];
    const denied = limits.reduce<Ace[]>(
      (aces, limit) => [
        ...aces,
        ...this.deniedBeyond(limit, [...aces, ...inherited(stored.dacl)], null, false),
      ],
      [],
    );
    const forBoth = denied.map((ace) => ({ ...ace, flags: FOR_NEW_ENTRIES }));
    if (!writesAcls || !stored.dacl?.some(isForOneKind)) return forBoth;
    const forOneKind = [AceFlag.OBJECT_INHERIT, AceFlag.CONTAINER_INHERIT].flatMap((kind) => {
      const dacl = stored.dacl?.filter(({ flags }) => flags & kind);
      const limit = this.asPosixAcl({ ...stored, dacl: isMapped ? dacl?.filter(hasId) : dacl });
      const beyond = this.deniedBeyond(limit, [...denied, ...inherited(dacl)], null, false);
      return beyond.map((ace) => ({ ...ace, flags: kind | AceFlag.INHERIT_ONLY }));
    });
    return [...forBoth, ...forOneKind];
  }

  /** What each user keeps of a Windows ACL that Samba writes as a POSIX ACL: only the first class of entries that matches. */
  private asPosixAcl(stored: Descriptor): Ace[] {
    const aces = (this.withKnownSids(stored).dacl ?? []).map((ace) => ({ ...ace, flags: 0 }));
    return this.tokens.map(([user = "", ...others]) => {
      const groups = [...others, ...this.forced, ...EVERYBODY].filter((sid) => sid !== EVERYONE);
      const classes = [[user], groups, [EVERYONE]].map((sids) =>
        aces.filter(({ sid }) => sids.includes(sid)),
      );
      return allow(user, rightsIn(classes.find((each) => each.length > 0) ?? [], [user, ...groups]));
    });
  }

  /** Samba names a directory's owner and group in its default ACL. A new file keeps only those whom the Windows ACL passes on. */
  private inheritedPart(defaultAcl: PosixAcl, stored: Descriptor): PosixAcl {
    const aces = this.withKnownSids(stored).dacl ?? [];
    const isPassedOn = (sid: string) => aces.some((ace) => ace.sid === sid && ace.flags & INHERITABLE);
    return defaultAcl.filter(({ tag, id }) => {
      if (tag === Tag.USER) return isPassedOn(this.accounts.sidOfUid(id));
      return tag !== Tag.GROUP || isPassedOn(this.accounts.sidOfGid(id));
    });
  }

  /** An entry with this right for the file's Unix owner, if the entries of a sticky directory would let that user delete. */
  private ownerMay(mask: number, file: Ownership, sticky: readonly Ace[] | null): Ace[] {
    return this.forClients([allow(this.ownersOf(file).owner, mask)], null).filter(({ sid }) => {
      const sids = this.tokens.find(([own]) => own === sid) ?? [sid];
      return sticky !== null && rightsIn(sticky, sids) & DirectoryRight.deleteChild;
    });
  }

  /** Only the directory's owner deletes other users' files. */
  private withStickyBit(aces: readonly Ace[], directory: Ownership): Ace[] {
    return [
      ...this.ownerMay(DirectoryRight.deleteChild, directory, aces),
      ...this.forClients([allow(CREATOR_OWNER, access.delete, FOR_NEW_ENTRIES)], null),
      ...aces.map((ace) =>
        isEffective(ace) ? { ...ace, mask: ace.mask & ~DirectoryRight.deleteChild } : ace,
      ),
    ];
  }

  /** An owner may always change the ACL, unless it has an entry for OWNER RIGHTS. One who could not reach the file must not. */
  private withinOwnersReach(aces: readonly Ace[], owner: string | null, reach: Reach): readonly Ace[] {
    if (owner === null || owner.startsWith("S-1-22-1-")) return aces;
    const holders = narrow(this.forClients([allow(owner, access.writeDac)], null), reach, this.tokens);
    if (holders.some(({ sid }) => sid === owner || sid === EVERYONE)) return aces;
    const others = aces.filter((ace) => !ace.allow || ace.sid !== OWNER_RIGHTS);
    return [...others, ...holders, allow(OWNER_RIGHTS, access.synchronize)];
  }
}

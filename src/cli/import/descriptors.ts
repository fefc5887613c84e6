/** The descriptor that gives a file's users what Samba and the kernel together gave them. */
import { AceFlag, type Descriptor } from "../../acl/descriptor.js";
import { INHERITABLE, OPEN_TO_ALL } from "../../acl/inheritance.js";
import {
  acesOf,
  inheritableAces,
  narrow,
  ownerDeletes,
  type Reach,
  reachInside,
  type Tokens,
} from "../../acl/posix.js";
import { WellKnownSid } from "../../wire/sid.js";
import type { SambaAccounts } from "./accounts.js";
import { aclOfMode, type Ownership, permissionsOf } from "./posix-acl.js";
import { isYes, type Parameters } from "./smb-conf.js";

const STICKY = 0o1000;
const READ_WRITE = 6;

/** What the directories above a file mean for it. */
export interface Place {
  readonly reach: Reach;
  readonly sticky: boolean;
}

export class Converter {
  private readonly tokens: Tokens;

  constructor(
    private readonly parameters: Parameters,
    private readonly accounts: SambaAccounts,
  ) {
    this.tokens = accounts.users.map(({ sid, groups }) => [sid, ...groups.map((group) => group.sid)]);
  }

  inside(directory: Ownership, reach: Reach): Place {
    const permissions = permissionsOf(directory.acl, directory, this.accounts);
    return { reach: reachInside(permissions, reach, this.tokens), sticky: (directory.mode & STICKY) !== 0 };
  }

  /** Of a file that has a descriptor from Samba. */
  fromStored(stored: Descriptor, reach: Reach): Descriptor {
    // Samba names a user by the uid in ACLs that are older than the user's account.
    const known = (sid: string) => {
      const [, kind, id] = /^S-1-22-([12])-(\d+)$/.exec(sid) ?? [];
      if (kind === undefined) return sid;
      return kind === "1" ? this.accounts.sidOfUid(Number(id)) : this.accounts.sidOfGid(Number(id));
    };
    const dacl = stored.dacl === null && reach !== null ? OPEN_TO_ALL.dacl : stored.dacl;
    return {
      control: stored.control,
      owner: stored.owner && known(stored.owner),
      group: stored.group && known(stored.group),
      dacl:
        dacl &&
        narrow(
          dacl.map((ace) => ({ ...ace, sid: known(ace.sid) })),
          reach,
          this.tokens,
        ),
    };
  }

  fromPosix(file: Ownership, directory: boolean, { reach, sticky }: Place): Descriptor {
    const kind = directory ? (file.mode & STICKY ? "sticky" : "directory") : "file";
    const owner = this.accounts.sidOfUid(file.uid);
    const aces = acesOf(permissionsOf(file.acl, file, this.accounts), kind);
    const own = narrow(sticky ? [ownerDeletes(owner), ...aces] : aces, reach, this.tokens);
    return {
      control: 0,
      owner,
      group: this.accounts.sidOfGid(file.gid),
      dacl: directory
        ? [...own, ...narrow(this.inheritable(file), this.inside(file, reach).reach, this.tokens)]
        : own,
    };
  }

  /** From the directory's default ACL, or else from the modes that Samba gives to what it creates. */
  private inheritable(directory: Ownership) {
    const octal = (name: string, otherwise: string) =>
      Number.parseInt(this.parameters.get(name) ?? otherwise, 8);
    const aclOf = (mask: number, forced: number) => {
      if (directory.defaultAcl.length > 0) return directory.defaultAcl;
      return aclOfMode((isYes(this.parameters, "inherit permissions") ? directory.mode : mask) | forced);
    };
    const forFiles = aclOf(octal("create mask", "744"), octal("force create mode", "0"));
    const forDirectories = aclOf(octal("directory mask", "755"), octal("force directory mode", "0"));
    const aces = inheritableAces(
      permissionsOf(forFiles, directory, this.accounts, READ_WRITE),
      permissionsOf(forDirectories, directory, this.accounts),
    );
    const deletes = ownerDeletes(WellKnownSid.CREATOR_OWNER, INHERITABLE | AceFlag.INHERIT_ONLY);
    return directory.mode & STICKY ? [deletes, ...aces] : aces;
  }
}

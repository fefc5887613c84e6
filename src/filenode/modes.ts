/** The permissions of one user on a share that has modes. It reads the inodes that the rules in `src/modes` ask about. */
import type { Descriptor } from "../acl/descriptor.js";
import { mapGeneric } from "../acl/rights.js";
import { accessMaskOf, descriptorOfMode } from "../modes/access-mask.js";
import { labelsOfMoved, modeOfCopy } from "../modes/copies.js";
import { gidOfSid, labelsOfDescriptor, uidOfSid } from "../modes/from-descriptor.js";
import * as rules from "../modes/rules.js";
import type { Change, Credentials, Inode, Labels, Refusal } from "../modes/rules.js";
import type { OpenDirectory, Vfs, VfsStat } from "../vfs/api.js";
import { isSpecial } from "../vfs/special-files.js";
import { openDirectory } from "../vfs/directory.js";
import { ABSENT } from "../vfs/names.js";
import { access } from "../wire/access.js";
import { ErrorCode, HoldfastError } from "../wire/errors.js";
import { fileOfStream, isRemoved, parentOf } from "../wire/paths.js";
import type { AuthSys } from "./api.js";
import type { Entry, Permissions } from "./permissions.js";

/** What a client asks for a new entry. */
export interface NewEntry extends Omit<Change, "times"> {
  /** The client has applied a umask of its own. */
  readonly isMasked: boolean;
  /** The security descriptor of the create, and the SIDs of the user's account. */
  readonly security?: { readonly given: Descriptor; readonly sids: readonly string[] } | undefined;
  /** Of the file that it is a copy of. */
  readonly original?: (Labels & { readonly isMoved: boolean }) | undefined;
}

/** What the permissions need to know beyond the user and the files. */
export interface ModeContext {
  /** The share's setting. */
  readonly newFileMode: number | undefined;
  credentialsOf(uid: number): Credentials;
}

/** How the inodes are read. */
export const FOR_PERMISSIONS = { posix: true, forPermissions: true } as const;

type Seen = Inode & { readonly fileId: string };

/** Lives for one call: another node may change a mode at any time. */
export class ModePermissions implements Permissions {
  private readonly directories = new Map<string, Promise<Seen>>();

  constructor(
    private readonly who: Credentials,
    private readonly vfs: Vfs,
    private readonly context: ModeContext,
    /** Present if the caller is an NFS client. */
    private readonly authSys?: AuthSys,
  ) {}

  async rightsTo(entry: Entry, wanted: number = access.delete): Promise<number> {
    const inode = await this.inodeOf(entry);
    const asksToDelete = !this.authSys || (wanted & access.delete) !== 0;
    const deletes = asksToDelete && (await this.refusalToRemove(entry.path, inode)) === null;
    return this.maskOf(inode) | (deletes ? access.delete : 0);
  }

  async check(entry: Entry, wanted: number, holds = 0): Promise<number> {
    let rights = (await this.rightsTo(entry, wanted)) | holds;
    // A client reads a program in order to run it, and its kernel keeps the content from the user.
    if (this.authSys?.isTrusted && !entry.directory && rights & access.execute) rights |= access.readData;
    const lacking = mapGeneric(wanted) & access.all & ~rights;
    if (lacking === 0) return rights;
    if (lacking !== access.delete)
      throw this.denied(entry.path, lacking & (access.readData | access.execute) ? "read" : "change");
    const refusal = await this.refusalToRemove(entry.path, await this.inodeOf(entry));
    throw this.denied(entry.path, "remove or rename", refusal);
  }

  /** A stream is content, so removing one takes the permission to write the file. */
  async checkStreamsOf(file: Entry, wanted: number, holds = 0): Promise<number> {
    const deletes = mapGeneric(wanted) & access.delete;
    const rights = await this.check(file, deletes ? wanted | access.writeData : wanted, holds);
    return rights & access.writeData ? rights : rights & ~access.delete;
  }

  async checkAdding({ path }: Entry): Promise<void> {
    const parent = parentOf(path);
    this.refuse(parent, "add a name to", rules.refusalToAdd(this.who, await this.directoryAt(parent)));
  }

  /** A link that the node follows shows its target's size and times. */
  async visible(
    _path: string,
    _names: readonly string[],
    stats: readonly (VfsStat | null)[],
  ): Promise<(VfsStat | null)[]> {
    const shown: (VfsStat | null)[] = [];
    for (const stat of stats) shown.push(stat?.link && !(await this.follows(stat.link)) ? null : stat);
    return shown;
  }

  /** True if the user, and the owner of each link on the way, may look the link's target up. */
  async follows({ target, owners }: NonNullable<VfsStat["link"]>): Promise<boolean> {
    for (const each of [this, ...this.ofOthers(owners)]) if (!(await each.reaches(target))) return false;
    return true;
  }

  /** The permissions of those of these users who may have less than this one. */
  ofOthers(uids: readonly number[] = []): ModePermissions[] {
    return [...new Set(uids)]
      .filter((uid) => uid !== 0 && uid !== this.who.uid)
      .map((uid) => new ModePermissions(this.context.credentialsOf(uid), this.vfs, this.context));
  }

  async descriptorOf(entry: Entry): Promise<Descriptor> {
    return descriptorOfMode(await this.inodeOf(entry));
  }

  /**
   * Throws ACCESS_DENIED unless the user may look names up in a directory. That takes every directory from the share's `root` on,
   * unless a trusted client's kernel has come that way and holds the filehandle. `known`: the caller's own stat of the directory.
   */
  async checkSearch(directory: string, root: Vfs, known?: VfsStat): Promise<void> {
    // Root may search every directory, so none is read.
    if (rules.isRoot(this.who)) return;
    const last = await this.directoryAt(directory, known);
    const names = directory === "" || this.authSys?.isTrusted ? [] : directory.split("/");
    const opened: OpenDirectory[] = [];
    try {
      // Each directory is opened from the one before, or a user could swap a closed one for an open one during the walk.
      let vfs = root;
      for (const depth of names.keys()) {
        const path = names.slice(0, depth).join("/");
        if (depth > 0) opened.push(await openDirectory(vfs, path));
        vfs = opened.at(-1)?.vfs ?? root;
        this.checkSearchable(path, await readInode(vfs, path));
      }
      if (names.length > 1 && (await vfs.stat(directory, { bare: true }))?.fileId !== last.fileId)
        throw replacedMeanwhile(directory);
    } finally {
      for (const each of opened) each.close();
    }
    this.checkSearchable(directory, last);
  }

  /** What a second name, or a rename, takes of the file itself. */
  async checkNewName(entry: Entry, targetPath: string, isLink: boolean): Promise<void> {
    if (isLink) this.refuse(entry.path, "link", rules.refusalToLink(this.who, await this.inodeOf(entry)));
    else if (entry.directory && parentOf(targetPath) !== parentOf(entry.path))
      this.refuse(entry.path, "move", rules.refusalToMove(this.who, await this.inodeOf(entry)));
  }

  /** Returns the mode to set. */
  async checkChange(entry: Entry, change: Change): Promise<number | undefined> {
    const inode = await this.inodeOf(entry);
    this.refuse(entry.path, "make this change to", rules.refusalToChange(this.who, inode, change));
    return change.mode && rules.modeAfterChmod(this.who, change.gid ?? inode.gid, change.mode);
  }

  /**
   * The chown and chmod that a descriptor stands for. With a DACL, ids that the user may not give are left out: an error would leave
   * the file as open as it is.
   */
  async changeFor(entry: Entry, given: Descriptor, sids: readonly string[]): Promise<Change> {
    const inode = await this.inodeOf(entry);
    const { mode, uid, gid } = labelsOfDescriptor(this.who, sids, inode, given);
    const owner = given.owner === sids[0] ? this.who.uid : uidOfSid(given.owner);
    const hasIds =
      (given.owner === null || owner === uid) && (given.group === null || gidOfSid(given.group) === gid);
    if (given.dacl === undefined && !hasIds) throw this.denied(entry.path, "give away", "EPERM");
    const change = {
      mode: given.dacl === undefined ? undefined : mode,
      uid: uid === inode.uid ? undefined : uid,
      gid,
    };
    return { ...change, mode: await this.checkChange(entry, change) };
  }

  async isOwnerOrRoot(entry: Entry): Promise<boolean> {
    return rules.isOwnerOrRoot(this.who, await this.inodeOf(entry));
  }

  /** Another owner or group than the creator's counts as a chown. */
  async labelsOfNew({ path, directory }: Entry, asked: NewEntry): Promise<Labels> {
    const parent = await this.directoryAt(parentOf(path));
    const umask =
      asked.isMasked && asked.mode !== undefined ? 0 : rules.umaskIn(parent, this.context.newFileMode);
    const mode = (asked.mode ?? (directory ? 0o777 : 0o666)) & ~umask;
    const inode = rules.newInode(this.who, parent, directory ? "directory" : "file", mode);
    this.refuse(path, "give away", rules.refusalToChange(this.who, inode, asked));
    const { security, original } = asked;
    if (security) return labelsOfDescriptor(this.who, security.sids, inode, security.given);
    if (original?.isMoved) return labelsOfMoved(this.who, inode, original);
    return {
      mode: original ? modeOfCopy(inode, original) : inode.mode,
      uid: asked.uid ?? inode.uid,
      gid: asked.gid ?? inode.gid,
    };
  }

  /** The mode on the storage for a staged copy. It limits that of the file which the copy becomes (`effects/staged-labels.ts`). */
  async modeOfStagedCopy(from: string, to: string): Promise<number> {
    const made = await this.labelsOfNew({ path: to, directory: false }, { isMasked: false });
    return modeOfCopy(made, await this.inodeOf({ path: from, directory: false }));
  }

  private maskOf(inode: Inode): number {
    const mask = accessMaskOf(this.who, inode);
    // A listing has the attributes of the entries. Only a client's kernel can keep those from a user who may not search.
    if (inode.type === "directory")
      return mask & access.execute || this.authSys?.isTrusted ? mask : mask & ~access.readData;
    if (this.authSys) return mask;
    // An SMB handle for executing can read, and Windows knows no execute bit.
    return mask & access.readData ? mask | access.execute : mask & ~access.execute;
  }

  private async refusalToRemove(path: string, inode: Inode): Promise<Refusal> {
    const file = fileOfStream(path) ?? path;
    if (file === "" || isRemoved(file)) return "EACCES";
    if (rules.isRoot(this.who)) return null;
    return rules.refusalToRemove(this.who, await this.directoryAt(parentOf(file)), inode);
  }

  async reaches(path: string): Promise<boolean> {
    try {
      await this.checkSearch(parentOf(path), this.vfs);
      return true;
    } catch (error) {
      const { code } = HoldfastError.from(error);
      if (code === ErrorCode.ACCESS_DENIED || ABSENT.has(code)) return false;
      throw error;
    }
  }

  private checkSearchable(path: string, directory: Inode): void {
    if (!rules.may(this.who, directory, rules.X_OK)) throw this.denied(path, "search");
  }

  async inodeOf({ path, stat }: Entry): Promise<Inode> {
    const file = fileOfStream(path);
    if (file !== null) return readInode(this.vfs, file);
    const inode = await readInode(this.vfs, path, stat);
    if (stat !== undefined && stat.fileId !== inode.fileId) throw replacedMeanwhile(path);
    return inode;
  }

  private directoryAt(path: string, known?: VfsStat): Promise<Seen> {
    const inode = this.directories.get(path) ?? readInode(this.vfs, path, known);
    this.directories.set(path, inode);
    return inode;
  }

  private refuse(path: string, verb: string, refusal: Refusal): void {
    if (refusal !== null) throw this.denied(path, verb, refusal);
  }

  private denied(path: string, verb: string, refusal: Refusal = null): HoldfastError {
    const isNobody = this.who === rules.NOBODY;
    const user = isNobody ? "a user without a uid" : `uid ${this.who.uid}`;
    return new HoldfastError(ErrorCode.ACCESS_DENIED, `${user} may not ${verb} /${path}`, {
      errno: refusal ?? "EACCES",
      next: isNobody
        ? "an operator can give your account a uid with holdfast users"
        : "its owner can change that, or an operator with holdfast files chmod or chown",
    });
  }
}

async function readInode(vfs: Vfs, path: string, known?: VfsStat): Promise<Seen> {
  const stat = known?.posix ? known : await vfs.stat(path, FOR_PERMISSIONS);
  if (stat === null)
    throw new HoldfastError(ErrorCode.OBJECT_NAME_NOT_FOUND, `${path}: no such file or directory`);
  if (stat.posix === undefined) throw new HoldfastError(ErrorCode.NOT_SUPPORTED, "this storage has no modes");
  const { mode, uid, gid } = stat.posix;
  return {
    fileId: stat.fileId,
    mode,
    uid,
    gid,
    type: stat.directory ? "directory" : isSpecial(stat) ? "special" : "file",
  };
}

function replacedMeanwhile(path: string): HoldfastError {
  return new HoldfastError(ErrorCode.NOT_READY, `${path} was replaced meanwhile`, { retryAfterMs: 1 });
}

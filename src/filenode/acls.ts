/** The permissions of one user on a share that has ACLs. `resolve.ts` asks here before any call by path. */
import { FROM_PARENT, grantedBy, grantedByParent } from "../acl/access-check.js";
import {
  Control,
  decodeDescriptor,
  type Descriptor,
  Part,
  SACL_PARTS,
  saclEntries,
} from "../acl/descriptor.js";
import { applyChange, inherit, OPEN_TO_ALL, reinherit } from "../acl/inheritance.js";
import { decodeOrDeny, encodeNtacl, NOBODY } from "../acl/ntacl.js";
import { DirectoryRight, formatRights, mapGeneric, VISIBLE } from "../acl/rights.js";
import { type Identity, isAdministrator } from "../auth/identity.js";
import { BoundedMap } from "../runtime/bounded-map.js";
import type { Vfs, VfsStat } from "../vfs/api.js";
import { ABSENT } from "../vfs/names.js";
import { parentOf } from "../vfs/paths.js";
import { access } from "../wire/access.js";
import { ErrorCode, HoldfastError } from "../wire/errors.js";
import type { v1 } from "../wire/index.js";
import { readDescriptor } from "../vfs/directory.js";
import { fileOfStream, isRemoved } from "../wire/paths.js";
import type { Entry, Permissions } from "./permissions.js";

/** By their bytes, so an entry is never stale. Most files of a share have one of a few. */
const decoded = new BoundedMap<string, Descriptor>(256);
const sidSets = new WeakMap<Identity["sids"], ReadonlySet<string>>();

/** A stored descriptor; one that is corrupt grants nothing. The result is shared. */
export function storedDescriptor(value: Uint8Array): Descriptor {
  const key = Buffer.from(value.buffer, value.byteOffset, value.byteLength).toString("latin1");
  const descriptor = decoded.get(key) ?? decodeOrDeny(value);
  decoded.set(key, descriptor);
  return descriptor;
}

/** Lives for one call. Nothing is cached for longer: another node may change a descriptor at any time. */
export class AclPermissions implements Permissions {
  private readonly sids: ReadonlySet<string>;
  private readonly directories = new Map<string, Promise<Descriptor>>();

  constructor(
    private readonly identity: Identity,
    private readonly vfs: Vfs,
  ) {
    this.sids = sidSets.get(identity.sids) ?? new Set(identity.sids);
    sidSets.set(identity.sids, this.sids);
  }

  /** A file without a descriptor, such as one that a local program made, has what it would inherit. */
  async descriptorOf({ path, directory, stored }: Entry): Promise<Descriptor> {
    const file = fileOfStream(path);
    if (file !== null)
      return this.descriptorOf({ path: file, directory: !!(await this.vfs.stat(file))?.directory });
    const read = async () => {
      const value = stored === undefined ? await readDescriptor(this.vfs, path) : stored;
      if (value !== null) return storedDescriptor(value);
      if (path === "") return OPEN_TO_ALL;
      // The directory that it inherited from is not known any more. Its handles keep their access.
      if (isRemoved(path)) return NOBODY;
      const parent = await this.descriptorOf(parentEntry(path));
      return inherit(parent, parent, directory);
    };
    if (!directory) return read();
    const descriptor = this.directories.get(path) ?? read();
    this.directories.set(path, descriptor);
    return descriptor;
  }

  /** The user's rights. The parent is read only where it could add some of `wanted`. */
  async rightsTo(entry: Entry, wanted = 0, fromParent = FROM_PARENT): Promise<number> {
    if (isAdministrator(this.identity)) return access.all;
    const own = grantedBy(await this.descriptorOf(entry), this.sids);
    if (entry.path === "") return own | access.readAttributes;
    const lacking = (wanted & access.maximumAllowed ? access.all : mapGeneric(wanted)) & ~own;
    if ((lacking & fromParent) === 0) return own;
    return own | (fromParent & grantedByParent(await this.rightsTo(parentEntry(entry.path))));
  }

  async check(entry: Entry, wanted: number, holds = 0, fromParent = FROM_PARENT): Promise<number> {
    const rights = (await this.rightsTo(entry, wanted, fromParent)) | holds;
    // Servers ignore SYNCHRONIZE (MS-SMB2 2.2.13.1.1).
    const lacking = mapGeneric(wanted) & access.all & ~access.synchronize & ~rights;
    if (lacking !== 0) throw this.denied(entry.path, `lacks the permission ${formatRights(lacking)}`);
    if (rights === 0 && wanted & access.maximumAllowed) throw this.denied(entry.path, "has no permissions");
    return rights;
  }

  /** Listing a directory shows no streams. Its right to delete must not reach what the file's other names have. */
  checkStreamsOf(file: Entry, wanted: number, holds = 0): Promise<number> {
    return this.check(file, wanted, holds, file.directory || file.stat?.linkCount === 1 ? access.delete : 0);
  }

  async checkAdding({ path, directory }: Entry): Promise<void> {
    const parent = parentEntry(path);
    if ((await this.rightsTo(parent)) & (directory ? DirectoryRight.addSubdirectory : DirectoryRight.addFile))
      return;
    throw this.denied(parent.path, `may not add a ${directory ? "directory" : "file"}`);
  }

  /**
   * A link shows its target's size and times, so it takes the right to a stat of that.
   * With access-based enumeration each entry takes the right to read it.
   */
  async visible(
    path: string,
    names: readonly string[],
    stats: readonly (VfsStat | null)[],
    isAccessBased: boolean,
  ): Promise<(VfsStat | null)[]> {
    const shown: (VfsStat | null)[] = [];
    // One at a time: a listing must not take all threads of the share.
    for (const [i, stat] of stats.entries()) {
      const inside = stat?.link?.target ?? `${path === "" ? "" : `${path}/`}${names[i]}`;
      const needed = isAccessBased ? VISIBLE : stat?.link ? access.readAttributes : 0;
      const isChecked = stat !== null && needed !== 0;
      const isHidden =
        isChecked && !(await this.has({ path: inside, directory: stat.directory }, needed, isAccessBased));
      shown.push(isHidden ? null : stat);
    }
    return shown;
  }

  private async has(entry: Entry, needed: number, ownOnly: boolean): Promise<boolean> {
    try {
      return ((await this.rightsTo(entry, ownOnly ? 0 : needed)) & needed) === needed;
    } catch (error) {
      if (
        error instanceof HoldfastError &&
        (ABSENT.has(error.code) || error.code === ErrorCode.ACCESS_DENIED)
      )
        return false;
      throw error;
    }
  }

  /** Only administrators may give a file away. */
  checkNewOwner(path: string, owner: string | null): void {
    if (owner === null || this.sids.has(owner) || isAdministrator(this.identity)) return;
    throw this.denied(path, `may not make ${owner} the owner`);
  }

  /** The attribute for an entry that the user creates. `given`: the descriptor that the client has sent with it. */
  async attributeOfNew({ path, directory }: Entry, given: Descriptor | null = null): Promise<Uint8Array> {
    this.checkNewOwner(path, given?.owner ?? null);
    const [user = null, primaryGroup = null] = this.identity.sids;
    const owners = { owner: given?.owner ?? user, group: given?.group ?? primaryGroup };
    const inherited = inherit(await this.descriptorOf(parentEntry(path)), owners, directory);
    if (given === null) return encodeNtacl(inherited);
    if (saclEntries(given.sacl, Part.SACL | Part.SCOPE).length > 0 && !isAdministrator(this.identity))
      throw new HoldfastError(
        ErrorCode.ACCESS_DENIED,
        `/${path}: only administrators may give a file an audit list`,
      );
    const parts = (given.dacl === undefined ? 0 : Part.DACL) | (given.sacl ? SACL_PARTS : 0);
    return encodeNtacl(applyChange(inherited, given, parts));
  }

  /** The same for a copy. One that is part of a move keeps the ACL of its original, and the owner if the user may name that. */
  async attributeOfCopy(entry: Entry, original: v1.IOriginal | null | undefined): Promise<Uint8Array> {
    if (!original?.moved || !original.descriptor?.length) return this.attributeOfNew(entry);
    const { control, owner, group, dacl } = decodeDescriptor(original.descriptor);
    const keepsOwner = owner !== null && (this.sids.has(owner) || isAdministrator(this.identity));
    let moved: Descriptor = {
      control,
      owner: keepsOwner ? owner : (this.identity.sids[0] ?? null),
      group,
      dacl,
    };
    if (original.inherits)
      moved = reinherit(await this.descriptorOf(parentEntry(entry.path)), moved, entry.directory);
    return this.attributeOfNew(entry, { ...moved, control: moved.control | Control.AUTO_INHERIT_REQ });
  }

  /** The attribute that fixes the permissions of an entry without a descriptor, before it leaves the directory that they come from. */
  async attributeIfInherited(entry: Entry): Promise<Uint8Array | null> {
    if (fileOfStream(entry.path) !== null) return null;
    return (await readDescriptor(this.vfs, entry.path)) === null
      ? encodeNtacl(await this.descriptorOf(entry))
      : null;
  }

  private denied(path: string, what: string): HoldfastError {
    return new HoldfastError(ErrorCode.ACCESS_DENIED, `/${path}: ${this.identity.name} ${what}`, {
      next: "its owner or an administrator can change that with holdfast files acl",
    });
  }
}

function parentEntry(path: string): Entry {
  return { path: parentOf(path), directory: true };
}

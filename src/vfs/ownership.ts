/** What depends on who owns a file. A `name` here is one that `PosixVfs` has resolved: no link lies on its way. */
import { type BigIntStats, constants, readFileSync } from "node:fs";
import { access, chmod, chown, stat } from "node:fs/promises";
import { errnoOf } from "../wire/errno.js";
import { ErrorCode, HoldfastError } from "../wire/errors.js";
import { type ExtendedAttributes, isUnsupported, NTACL, SAMBA_NTACL } from "./extended-attributes.js";
import { closeFd, O_PATH, openFd } from "./posix-calls.js";

const OWNER_WRITES = 0o200;
const WRITE_BITS = 0o222;
const SET_ID_BITS = 0o6000;
/** CAP_DAC_OVERRIDE and CAP_FOWNER. */
const OVERRIDES = 0b1010n;

let user: { readonly uid: number; readonly overrides: boolean } | undefined;

function processUser(): NonNullable<typeof user> {
  const uid = process.geteuid?.() ?? 0;
  if (user?.uid === uid) return user;
  const capabilities = /^CapEff:\s*([0-9a-f]+)/m.exec(readFileSync("/proc/self/status", "utf8"))?.[1] ?? "0";
  user = { uid, overrides: (BigInt(`0x${capabilities}`) & OVERRIDES) !== 0n };
  return user;
}

/** True if another user owns it, and the process has no capability that makes up for that. */
export function isForeign(stats: Pick<BigIntStats, "uid">): boolean {
  const { uid, overrides } = processUser();
  return !overrides && Number(stats.uid) !== uid;
}

/** Any writer may choose a file's content and owner, so no file is setuid or setgid: not for clients, and not on the storage. */
export function withoutSetId(mode: number, directory: boolean): number {
  return directory ? mode : mode & ~SET_ID_BITS;
}

/** The mode that a node gives back to a file, or to its successor. */
function modeToKeep(stats: BigIntStats): number {
  return withoutSetId(Number(stats.mode & 0o7777n), stats.isDirectory());
}

/** Throws EACCES unless the directory may be listed, and with `write` also changed. */
export async function checkDirectory(name: string, stats: BigIntStats, write: boolean): Promise<void> {
  if (processUser().overrides) return;
  const wanted = constants.R_OK | constants.X_OK | (write ? constants.W_OK : 0);
  if (isForeign(stats) || (Number(stats.mode >> 6n) & wanted) !== wanted) await access(name, wanted);
}

/**
 * A client that made a file read-only may write to it through the handle that made it; others were rejected
 * by the state. The kernel checks the mode at each open, so for that moment the owner may write.
 */
export async function openWritable(name: string, flags: number, before: BigIntStats): Promise<number> {
  try {
    return await openFd(name, flags);
  } catch (error) {
    const mode = modeToKeep(before);
    if (errnoOf(error) !== "EACCES" || (mode & OWNER_WRITES) !== 0) throw error;
    const pinned = await openFd(name, O_PATH | constants.O_NOFOLLOW);
    const inode = `/proc/self/fd/${pinned}`;
    try {
      return await whileWritable(inode, mode, () => openFd(inode, flags & ~constants.O_NOFOLLOW));
    } catch {
      // Not the node's own file: then the first error is the one to report.
      throw error;
    } finally {
      await closeFd(pinned);
    }
  }
}

async function whileWritable<T>(name: string, mode: number, use: () => Promise<T>): Promise<T> {
  await chmod(name, mode | OWNER_WRITES);
  try {
    return await use();
  } finally {
    await chmod(name, mode);
  }
}

/** Linux lets only those set a `user.` attribute who may write to the file; its owner may allow itself that. */
export async function setAttribute(
  system: ExtendedAttributes,
  name: string,
  attribute: string,
  value: Buffer,
  onlyNew = false,
): Promise<void> {
  try {
    await system.set(name, attribute, value, onlyNew);
  } catch (error) {
    if (errnoOf(error) !== "EACCES") throw error;
    const mode = modeToKeep(await stat(name, { bigint: true }));
    if ((mode & OWNER_WRITES) !== 0) throw error;
    await whileWritable(name, mode, () => system.set(name, attribute, value, onlyNew));
  }
}

/** A directory goes on handing down its group, unless the service is forbidden to name that bit (RestrictSUIDSGID). */
export async function setReadOnly(name: string, stats: BigIntStats, readOnly: boolean): Promise<void> {
  const before = Number(stats.mode & (stats.isDirectory() ? 0o3777n : 0o777n));
  const mode = readOnly ? before & ~WRITE_BITS : before | OWNER_WRITES;
  try {
    await chmod(name, mode);
  } catch (error) {
    if (errnoOf(error) !== "EPERM") throw error;
    // SMB clients send all attributes to change one. Only the owner may chmod, even to the same mode.
    if (readOnly === ((before & WRITE_BITS) === 0)) return;
    await chmod(name, mode & ~0o2000);
  }
}

/** Only the owner may set a time. For others who may write, as clients do after each upload, the file keeps the time of its last write. */
export async function setTimesIfOwner(name: string, set: () => Promise<void>): Promise<void> {
  try {
    await set();
  } catch (error) {
    if (errnoOf(error) !== "EPERM") throw error;
    await access(name, constants.W_OK);
  }
}

/**
 * Gives the new file `name` all that `old` has besides content and times. False: it cannot have the owner or the group, and has the
 * rest. Throws NOT_SUPPORTED if an extended attribute cannot be copied.
 */
export async function adopt(
  system: ExtendedAttributes | null,
  name: string,
  stats: BigIntStats,
  old: { readonly name: string; readonly stats: BigIntStats },
): Promise<boolean> {
  const { uid, gid } = old.stats;
  const owned = (stats.uid === uid && stats.gid === gid) || (await tryChown(name, Number(uid), Number(gid)));
  if (!owned && stats.gid !== gid) await tryChown(name, -1, Number(gid));
  const attributes = system === null ? [] : await orNotSupported("them", () => system.list(old.name));
  // It may have got one from its directory.
  if (system !== null && !attributes.includes(POSIX_ACL))
    await orNotSupported(POSIX_ACL, () => system.remove(name, POSIX_ACL));
  // Before the ACLs: chmod rewrites them.
  await chmod(name, modeToKeep(old.stats));
  if (system !== null)
    for (const attribute of attributes.filter((each) => isCopied(each) && !isSuperseded(each, attributes)))
      await orNotSupported(attribute, () => copyAttribute(system, old.name, name, attribute));
  return owned;
}

const POSIX_ACL = "system.posix_acl_access";

/** The first three vouch for the old content, and the others are views of `system.nfs4_acl`. */
const NOT_COPIED: ReadonlySet<string> = new Set([
  "security.capability",
  "security.ima",
  "security.evm",
  "system.nfs4_dacl",
  "system.nfs4_sacl",
]);

/** Other namespaces, such as `trusted.` and `ceph.`, are the storage's own records of one inode. */
function isCopied(attribute: string): boolean {
  return /^(user|security|system)\./.test(attribute) && !NOT_COPIED.has(attribute);
}

/** Samba's descriptor no longer counts once the file has ours, and the node could not copy it. */
function isSuperseded(attribute: string, all: readonly string[]): boolean {
  return attribute === SAMBA_NTACL && all.includes(NTACL);
}

async function copyAttribute(
  system: ExtendedAttributes,
  from: string,
  to: string,
  attribute: string,
): Promise<void> {
  const value = await system.get(from, attribute);
  if (value === null) return;
  // A label or an inherited ACL is often the same already, and the node may lack the right to set it.
  if (!attribute.startsWith("user.") && (await system.get(to, attribute))?.equals(value)) return;
  await setAttribute(system, to, attribute, value);
}

/** EINVAL: the storage does not know that owner. */
async function tryChown(name: string, uid: number, gid: number): Promise<boolean> {
  try {
    await chown(name, uid, gid);
    return true;
  } catch (error) {
    if (errnoOf(error) === "EPERM" || errnoOf(error) === "EINVAL") return false;
    throw error;
  }
}

/** ENOSPC is what ext4 says when the attributes of one file outgrow their block. */
const REJECTIONS: ReadonlySet<string> = new Set(["EPERM", "EACCES", "EINVAL", "E2BIG", "ERANGE", "ENOSPC"]);

async function orNotSupported<T>(attribute: string, run: () => Promise<T>): Promise<T> {
  try {
    return await run();
  } catch (error) {
    if (!REJECTIONS.has(errnoOf(error)) && !isUnsupported(error)) throw error;
    throw new HoldfastError(
      ErrorCode.NOT_SUPPORTED,
      `the file has extended attributes, and the node cannot copy ${attribute}: ${errnoOf(error)}`,
      { cause: error },
    );
  }
}

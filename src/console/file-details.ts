import { AceFlag, Control, decodeDescriptor } from "../acl/descriptor.js";
import { formatRights } from "../acl/rights.js";
import { scopeOf } from "../acl/scope.js";
import type { Session } from "../client/index.js";
import { parsePath } from "../client/files/paths.js";
import { ErrorCode, HoldfastError } from "../wire/errors.js";
import { num } from "../wire/format.js";
import { isInSnapshot, SNAPSHOTS } from "../wire/paths.js";
import type { Names } from "./names.js";
import type { AclView, VersionView } from "./picture.js";

/** The newest so many are searched, with a call for each. */
const SNAPSHOTS_MAX = 64;
const TIMEOUT = { deadlineMs: 15_000 };

/** What `holdfast files acl` shows, and the group. */
export async function aclOf(session: Session, file: string, names: Names): Promise<AclView> {
  const { directory } = await session.stat(file, TIMEOUT);
  const {
    owner,
    group,
    control,
    dacl = [],
  } = decodeDescriptor(await session.securityDescriptor(file, TIMEOUT));
  const nameOf = await names.of([owner ?? "", group ?? "", ...(dacl ?? []).map(({ sid }) => sid)]);
  return {
    owner: owner === null ? null : nameOf(owner),
    group: group === null ? null : nameOf(group),
    inherits: (control & Control.PROTECTED) === 0,
    entries:
      dacl?.map((ace) => ({
        allow: ace.allow,
        account: nameOf(ace.sid),
        rights: formatRights(ace.mask),
        appliesTo: scopeOf(ace, directory === true),
        inherited: (ace.flags & AceFlag.INHERITED) !== 0,
      })) ?? null,
  };
}

/** Its previous versions, the newest first; null where there can be none. Of snapshots with the same file, the newest counts. */
export async function versionsOf(session: Session, file: string): Promise<VersionView[] | null> {
  const { share, path } = parsePath(file);
  if (isInSnapshot(path)) return null;
  const tokens: string[] = [];
  try {
    for await (const { name } of session.list(`${share}:/${SNAPSHOTS}`, TIMEOUT)) tokens.push(name ?? "");
  } catch (error) {
    if (HoldfastError.from(error).code === ErrorCode.OBJECT_NAME_INVALID) return null;
    throw error;
  }
  const versions = new Map<string, VersionView>();
  for (const token of tokens.sort().reverse().slice(0, SNAPSHOTS_MAX)) {
    const then = `${share}:/${SNAPSHOTS}/${token}/${path}`;
    const info = await session.stat(then, TIMEOUT).catch(unlessAbsent);
    if (info === null) continue;
    const key = info.directory ? token : `${info.modifiedMs} ${info.size}`;
    const time = token.replace(/^@GMT-(\d+)\.(\d+)\.(\d+)-(\d+)\.(\d+)\.(\d+)$/, "$1-$2-$3T$4:$5:$6Z");
    if (!versions.has(key))
      versions.set(key, { path: then, snapshotMs: Date.parse(time), size: num(info.size) });
  }
  return [...versions.values()];
}

/** The snapshot does not have the file, or not for this user. */
const ABSENT: ReadonlySet<ErrorCode> = new Set([
  ErrorCode.OBJECT_NAME_NOT_FOUND,
  ErrorCode.OBJECT_PATH_NOT_FOUND,
  ErrorCode.NOT_A_DIRECTORY,
  ErrorCode.ACCESS_DENIED,
]);

function unlessAbsent(error: unknown): null {
  if (ABSENT.has(HoldfastError.from(error).code)) return null;
  throw error;
}

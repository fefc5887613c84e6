/** Uids and gids as the commands and the console take them and show them. */
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import type { v1 } from "../../wire/index.js";
import { posixIdOf } from "../../wire/typed-values.js";
import { checkIds, groupKey, type UserIds } from "./users-file.js";

/** `UID:GID`, as chown takes it, or `none`. */
export function idsOf(text: string): UserIds | null {
  if (text.trim() === "none") return null;
  const [uid = "", gid, ...more] = text.trim().split(/[\s:]+/);
  if (gid !== undefined && more.length === 0) return checkIds({ uid, gid });
  throw new HoldfastError(ErrorCode.INVALID_ARGUMENT, `${JSON.stringify(text)} is not UID:GID`, {
    next: "write the numbers that id prints on a client, such as 2001:2001, or none",
  });
}

/** A gid, or `none`. */
export const gidOf = (text: string): number | null =>
  text.trim() === "none" ? null : posixIdOf(text, "gid");

/** The names of a group's members, each of whose records has the group's gid. Throws if there are none. */
export function membersOf(
  group: string,
  users: readonly { readonly name: string; readonly groups: readonly string[] }[],
): string[] {
  const members = users.filter(({ groups }) => groups.some((name) => groupKey(name) === groupKey(group)));
  if (members.length > 0) return members.map(({ name }) => name);
  throw new HoldfastError(ErrorCode.INVALID_ARGUMENT, `the group ${group} has no member`, {
    next: "add a user to it first",
  });
}

/** The ids of a listed user as plain objects, whose JSON keeps a zero. */
export function listedIds({ ids, groupIds }: v1.IUserInfo) {
  return {
    ids: ids ? { uid: ids.uid ?? 0, gid: ids.gid ?? 0 } : null,
    groupIds: (groupIds ?? []).map(({ name, gid }) => ({ name: name ?? "", gid: gid ?? 0 })),
  };
}

import { randomBytes } from "node:crypto";
import { checkIds, groupKey, type UserIds } from "../auth/users/users-file.js";
import { ErrorCode, HoldfastError } from "../wire/errors.js";
import type { v1 } from "../wire/index.js";
import { posixIdOf } from "../wire/typed-values.js";
import { type AskedCluster, askAllNodes, askOne } from "./ask.js";

/** A node that is down does not delay the result for longer. */
const STATUS_MS = 2_000;
const PASSWORD_LENGTH_MAX = 128;

/** Returns a new password if it is acceptable. `next`: the advice for an empty one. */
export function checkPassword(password: string, next: string): string {
  if (password === "") throw new HoldfastError(ErrorCode.INVALID_ARGUMENT, "the password is empty", { next });
  if (password.length <= PASSWORD_LENGTH_MAX) return password;
  throw new HoldfastError(
    ErrorCode.INVALID_ARGUMENT,
    `the password has more than ${PASSWORD_LENGTH_MAX} characters`,
    { next: "choose a shorter one" },
  );
}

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

/** A new WebDAV token. */
export function newToken(): string {
  return `hf_${randomBytes(24).toString("base64url")}`;
}

/** The first node whose users file has this user. Each node knows only its own file. */
export async function nodeWithUserInFile(cluster: AskedCluster, user: string): Promise<string | undefined> {
  const responses = await askAllNodes(cluster, async (address) => {
    const { name } = await askOne(address, "GetStatus", {}, Math.min(cluster.timeoutMs, STATUS_MS));
    const { users } = await askOne(address, "ListUsers", { id: user, stale: true }, cluster.timeoutMs);
    return { name, inFile: users.some(({ inFile }) => inFile) };
  });
  return responses.find((response) => "value" in response && response.value.inFile)?.name;
}

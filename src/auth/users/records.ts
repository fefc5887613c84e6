import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import type { v1 } from "../../wire/index.js";
import { quoted } from "../../wire/shell.js";
import { formatHash, parseHash } from "./passwords.js";
import { type Membership, plainName, type User } from "./users-file.js";

/** The users in a node's copy of the replicated state. */
export interface UserRecords {
  user(key: string): v1.IUserRecord | undefined;
  users(): Iterable<v1.IUserRecord>;
}

export const NO_RECORDS: UserRecords = { user: () => undefined, users: () => [] };

export function membershipOf({ name, principal, sid, ids, groups }: v1.IUserRecord): Membership {
  const members = (groups ?? []).map((group) => ({
    name: group.name ?? "",
    ...(group.sid ? { sid: group.sid } : {}),
    ...(typeof group.gid === "number" ? { gid: group.gid } : {}),
  }));
  return {
    name: name ?? "",
    principal: principal ?? "",
    ...(sid ? { sid } : {}),
    ...(ids ? { ids: { uid: ids.uid ?? 0, gid: ids.gid ?? 0 } } : {}),
    ...(members.length > 0 ? { groups: members } : {}),
  };
}

export function userOf(record: v1.IUserRecord): User {
  const { ntHash, passwordHash, tokens } = record;
  return {
    ...membershipOf(record),
    ntHash: ntHash?.length ? Buffer.from(ntHash) : null,
    password: parseHash(passwordHash ?? ""),
    tokens: (tokens ?? []).map(({ label, digest }) => ({ label: label ?? "", digest: digest ?? "" })),
    inCluster: true,
  };
}

export function recordOf({
  name,
  principal,
  ntHash,
  password,
  tokens,
  sid,
  ids,
  groups = [],
}: User): v1.IUserRecord {
  const passwordHash = password === null ? "" : formatHash(password);
  const secrets = { ntHash, passwordHash, tokens: [...tokens] };
  return {
    key: plainName(name),
    name,
    principal,
    ...secrets,
    sid: sid ?? "",
    ids: ids ?? null,
    groups: groups.map((group) => ({ ...group, gid: group.gid ?? null })),
  };
}

/** Why a user is not removed from the cluster: the one in a file would count again, with the password that it has there. */
export function stillInFile(name: string, node: string): HoldfastError {
  return new HoldfastError(
    ErrorCode.PRECONDITION_FAILED,
    `${name} is in the users file of ${node}, and would stay`,
    {
      next: `take the user out of each node's file first (--users FILE), or lock it out everywhere: holdfast users passwd ${quoted(name)} --disable`,
    },
  );
}

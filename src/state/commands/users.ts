import { type Decoded, orEmpty } from "../../wire/decoded.js";
import { ErrorCode } from "../../wire/errors.js";
import { v1 } from "../../wire/index.js";
import { limits } from "../../wire/limits.js";
import { EventKind } from "../events.js";
import { type UserRecord, userRecord, UserRow } from "../tables/records.js";
import { fail, type Tx } from "../tx.js";
import { firstProblem, labelProblem, optionalGuidProblem, type Problem } from "../validate.js";
import { defineShare } from "./cluster.js";

/**
 * Makes, replaces or removes a user. The command names the record that its proposer saw, so of two changes at once neither
 * undoes the other: a new token must not bring an old password back.
 */
export function setUser(tx: Tx, command: Decoded<v1.ISetUser>): v1.ICommandResult {
  const { store } = tx;
  if (!tx.has("users"))
    return fail(ErrorCode.NOT_SUPPORTED, "a member runs a version that keeps no users", {
      next: "holdfast status -o wide shows which; upgrade it, or use a users file",
    });
  const given = orEmpty(command.user, v1.UserRecord);
  const user = userRecord({
    ...given,
    changedRevision: tx.revision,
    removed: false,
    ...(!tx.has("userIds")
      ? { ids: null, groups: given.groups.map((group) => ({ ...group, gid: null })) }
      : {}),
    ...(!tx.has("userSids") ? { sid: "", groups: [] } : {}),
  });
  const problem = firstProblem(
    userProblem(user),
    labelProblem("what", command.what),
    labelProblem("requested by", command.requestedBy, true),
  );
  if (problem !== null) return problem;
  const row = store.users.get(user.key);
  const there = row?.r.removed ? undefined : row;
  if ((there?.r.changedRevision ?? 0) !== command.ifRevision)
    return fail(ErrorCode.PRECONDITION_FAILED, `user ${user.name} was changed meanwhile`, {
      next: "run the command again",
    });
  if (command.removed) {
    if (there === undefined) return fail(ErrorCode.NO_CHANGE, `there is no user ${user.name}`);
    const rejection = remove(tx, there, command.shares);
    if (rejection !== null) return rejection;
  } else {
    if (row === undefined && store.users.size >= limits.usersMax && !forgetRemoved(tx))
      return fail(ErrorCode.LIMIT_EXCEEDED, `the cluster has ${limits.usersMax} users, which is the limit`);
    const kept = row ?? new UserRow(user);
    Object.assign(kept.r, user);
    store.users.set(user.key, kept);
    store.touch(kept);
  }
  const by = command.requestedBy ? `, by ${command.requestedBy}` : "";
  tx.emit(EventKind.user, "", `user ${user.name} ${command.what}${by}`);
  return {};
}

/** Takes the user out of the shares in the same step, so that no later user of the name finds a right there. */
function remove(tx: Tx, row: UserRow, shares: readonly Decoded<v1.IDefineShare>[]): Problem {
  const { store } = tx;
  if (!tx.has("removedUsers")) {
    drop(tx, row);
    return null;
  }
  for (const { share, replaces } of shares)
    if (store.share(share?.name ?? "")?.definition !== replaces)
      return fail(ErrorCode.PRECONDITION_FAILED, `share ${share?.name ?? ""} was changed meanwhile`, {
        next: "run the command again",
      });
  for (const share of shares) defineShare(tx, share);
  const { key, name, principal } = row.r;
  Object.assign(row.r, userRecord({ key, name, principal, changedRevision: tx.revision, removed: true }));
  store.touch(row);
  return null;
}

/** Makes space for a user by dropping the record of the earliest removal. False if there is none. */
function forgetRemoved(tx: Tx): boolean {
  const [earliest] = [...tx.store.users.values()]
    .filter(({ r }) => r.removed)
    .sort((a, b) => a.r.changedRevision - b.r.changedRevision || (a.r.key < b.r.key ? -1 : 1));
  if (earliest !== undefined) drop(tx, earliest);
  return earliest !== undefined;
}

function drop({ store }: Tx, row: UserRow): void {
  store.users.delete(row.r.key);
  store.drop(row);
}

function userProblem({
  key,
  name,
  principal,
  ntHash,
  passwordHash,
  tokens,
  sid,
  groups,
}: UserRecord): Problem {
  if (groups.length > limits.groupsPerUserMax)
    return fail(ErrorCode.LIMIT_EXCEEDED, `a user is in at most ${limits.groupsPerUserMax} groups`);
  if (tokens.length > limits.tokensPerUserMax)
    return fail(ErrorCode.LIMIT_EXCEEDED, `a user has at most ${limits.tokensPerUserMax} tokens`, {
      next: `withdraw one of ${name}: holdfast users token NAME LABEL --remove`,
    });
  return firstProblem(
    labelProblem("user key", key),
    labelProblem("user name", name),
    labelProblem("principal", principal),
    optionalGuidProblem("NT hash", ntHash),
    labelProblem("password hash", passwordHash, true),
    labelProblem("SID", sid, true),
    ...groups.map((group) => labelProblem("group name", group.name) ?? labelProblem("SID", group.sid, true)),
    ...tokens.map(({ label, digest }) => labelProblem("token label", label) ?? labelProblem("token", digest)),
  );
}

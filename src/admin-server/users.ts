import type { UntypedServiceImplementation } from "@grpc/grpc-js";
import { parseHash } from "../auth/users/passwords.js";
import { recordOf, stillInFile, userOf } from "../auth/users/records.js";
import {
  checkGroup,
  checkIds,
  checkLabel,
  checkName,
  checkSid,
  gidsAmong,
  groupAmong,
  groupIdsOf,
  groupKey,
  type Membership,
  plainName,
  type Token,
  type User,
} from "../auth/users/users-file.js";
import type { Users } from "../auth/users/users.js";
import type { Replica } from "../replica/api.js";
import type { Clock } from "../runtime/api.js";
import { supports } from "../state/index.js";
import { NFS_SYS } from "../wire/caller.js";
import { ErrorCode, HoldfastError } from "../wire/errors.js";
import type { v1 } from "../wire/index.js";
import { limits } from "../wire/limits.js";
import { asSuccessor, type FileGrants, sharesWithout } from "./removed-users.js";
import { unary } from "./service.js";

/** What the calls about users stand on. */
export interface UsersAdminParts {
  readonly nodeName: string;
  readonly replica: Pick<Replica, "state" | "propose" | "readBarrier">;
  readonly clock: Clock;
  readonly timeoutMs: number;
  readonly users: Pick<Users, "inFile" | "members">;
  /** See `unguardedAddress`. */
  readonly unguarded: string | undefined;
  /** Absent without a configuration file. */
  fileGrants?(): FileGrants;
}

/** A user as a change leaves it, and the words of its event. */
interface Changed {
  readonly user: User;
  readonly what: string;
}

/** The gRPC handlers. The authorization table keeps them to operators. */
export function userHandlers(parts: UsersAdminParts): UntypedServiceImplementation {
  const admin = new UsersAdmin(parts);
  return {
    ListUsers: unary((request: v1.IListRecordsRequest) => admin.list(request)),
    ChangeUser: unary((request: v1.IChangeUserRequest) => admin.change(request)),
    ImportUsers: unary((request: v1.IImportUsersRequest) => admin.import(request)),
  };
}

/** The calls of Admin about users. Hashes come in, and none goes out. */
export class UsersAdmin {
  constructor(private readonly parts: UsersAdminParts) {}

  async list(request: v1.IListRecordsRequest): Promise<v1.IListUsersReply> {
    const { replica, users } = this.parts;
    if (!request.stale) await replica.readBarrier(this.deadlineMs());
    const keys = request.id
      ? [plainName(request.id)]
      : [...new Set([...users.inFile.keys(), ...Array.from(replica.state.users(), ({ key }) => key)])];
    const rest = keys.filter((key) => key > (request.pageToken ?? "")).sort();
    const page = rest.slice(0, Math.min(request.limit || limits.pageMax, limits.pageMax));
    const gids = gidsAmong(users.members());
    const infos = page.flatMap((key): v1.IUserInfo[] => {
      const user = this.find(key);
      if (user === undefined) return [];
      const { name, principal, ntHash, password, tokens, inCluster = false } = user;
      const identity = {
        sid: user.sid ?? "",
        groups: (user.groups ?? []).map((group) => group.name),
        ids: user.ids ?? null,
        groupIds: groupIdsOf(user, gids),
      };
      const ways = {
        smb: ntHash !== null,
        password: password !== null,
        tokens: tokens.map(({ label }) => label),
      };
      return [{ name, principal, ...ways, inCluster, inFile: users.inFile.has(key), ...identity }];
    });
    return { users: infos, nextPageToken: page.length < rest.length ? (page.at(-1) ?? "") : "" };
  }

  async change(request: v1.IChangeUserRequest): Promise<v1.IChangeUserReply> {
    const { replica, users, nodeName } = this.parts;
    const key = plainName(checkName(request.name ?? ""));
    const removed = request.action === "remove";
    if (!removed) this.checkGuarded();
    const deadlineMs = await this.upToDate();
    const hidesFile = users.inFile.has(key);
    if (removed && hidesFile) throw stillInFile(request.name ?? "", nodeName);
    const { user, what } = changed(this.find(key), request, users.members());
    if (!removed) this.checkStorable([user]);
    const ifRevision = replica.state.user(key)?.changedRevision ?? 0;
    const setUser = {
      user: recordOf(this.stored(user)),
      removed,
      shares: removed ? this.sharesWithout(user) : [],
      ifRevision,
      what,
      requestedBy: request.requestedBy ?? "",
    };
    check(await replica.propose({ setUser }, { deadlineMs }));
    return { hidesFile };
  }

  async import({ users, replace, requestedBy }: v1.IImportUsersRequest): Promise<v1.IImportUsersReply> {
    const { replica } = this.parts;
    this.checkGuarded();
    if ((users?.length ?? 0) > limits.usersPerImportMax)
      throw new HoldfastError(
        ErrorCode.LIMIT_EXCEEDED,
        `one call imports at most ${limits.usersPerImportMax} users`,
      );
    const imported = (users ?? []).map(checked);
    const deadlineMs = await this.upToDate();
    this.checkStorable(imported);
    const kept: string[] = [];
    const commands: v1.ICommand[] = [];
    for (const user of imported.map((each) => recordOf(this.stored(each)))) {
      const ifRevision = replica.state.user(user.key ?? "")?.changedRevision ?? 0;
      if (ifRevision !== 0 && !replace) kept.push(user.name ?? "");
      else commands.push({ setUser: { user, ifRevision, what: "imported", requestedBy: requestedBy ?? "" } });
    }
    if (commands.length === 0) return { kept };
    const result = await replica.propose({ batch: { commands } }, { deadlineMs });
    for (const each of [result, ...(result.batch?.results ?? [])]) check(each);
    return { kept };
  }

  private find(key: string): User | undefined {
    const record = this.parts.replica.state.user(key);
    return record === undefined ? this.parts.users.inFile.get(key) : userOf(record);
  }

  private stored(user: User): User {
    const { replica, nodeName } = this.parts;
    if (this.find(plainName(user.name)) !== undefined) return user;
    return asSuccessor(replica.state, user, this.parts.fileGrants?.(), nodeName);
  }

  private sharesWithout(user: User): v1.IDefineShare[] {
    const { replica, users } = this.parts;
    if (!supports(replica.state.cluster(), "removedUsers")) return [];
    const others = [...users.members()].filter(({ name }) => plainName(name) !== plainName(user.name));
    return sharesWithout(replica.state, user, others);
  }

  private checkStorable(users: readonly User[]): void {
    if (users.some(({ principal }) => principal === NFS_SYS))
      throw invalid(`the principal ${NFS_SYS} is reserved for NFS clients`, "choose another");
  }

  private checkGuarded(): void {
    const { unguarded } = this.parts;
    if (unguarded === undefined) return;
    throw new HoldfastError(
      ErrorCode.PRECONDITION_FAILED,
      `this cluster stores no users: without tls any client that reaches ${unguarded} could change them and read their hashes`,
      { next: "set tls and tls.operators on every node, or use a users file: --users FILE" },
    );
  }

  /** Waits until this node has applied all that is committed, and returns the deadline of the call. */
  private async upToDate(): Promise<number> {
    const { replica } = this.parts;
    const deadlineMs = this.deadlineMs();
    await replica.readBarrier(deadlineMs);
    return deadlineMs;
  }

  private deadlineMs(): number {
    return this.parts.clock.monotonicMs() + this.parts.timeoutMs;
  }
}

function changed(
  there: User | undefined,
  request: v1.IChangeUserRequest,
  members: Iterable<Membership>,
): Changed {
  const { action, ntHash, passwordHash } = request;
  const name = there?.name ?? request.name ?? "";
  const principal = request.principal || (there?.principal ?? `user:${plainName(name)}`);
  if (action === "passwd") {
    if (!ntHash?.length && !passwordHash) throw invalid("passwd needs nt_hash or password_hash");
    const user = checked({ name, principal, ntHash: ntHash ?? null, passwordHash: passwordHash ?? "" });
    return {
      user: { ...there, ...user, tokens: there?.tokens ?? [] },
      what: there ? "has a new password" : "added",
    };
  }
  if (there === undefined) throw invalid(`the cluster has no user ${name}`, "holdfast users list");
  const label = request.token?.label ?? "";
  const tokens = there.tokens.filter((token) => token.label !== label);
  const group = request.group ?? "";
  const groups = (there.groups ?? []).filter((each) => groupKey(each.name) !== groupKey(group));
  const isMember = groups.length < (there.groups?.length ?? 0);
  switch (action) {
    case "disable":
      return { user: { ...there, principal, ntHash: null, password: null, tokens: [] }, what: "disabled" };
    case "remove":
      return { user: { ...there, ntHash: null, password: null, tokens: [] }, what: "removed" };
    case "add-token": {
      const token = checkedToken(request.token ?? {});
      return { user: { ...there, tokens: [...tokens, token] }, what: `has a new token ${label}` };
    }
    case "remove-token":
      if (tokens.length === there.tokens.length)
        throw invalid(`${name} has no token ${label}`, "holdfast users list");
      return { user: { ...there, tokens }, what: `has lost the token ${label}` };
    case "add-group": {
      const user = isMember
        ? there
        : { ...there, groups: [...groups, checkGroup(groupAmong(members, group))] };
      return { user, what: `is in the group ${group}` };
    }
    case "remove-group":
      if (!isMember) throw invalid(`${name} is not in the group ${group}`, "holdfast users list");
      return { user: { ...there, groups }, what: `has left the group ${group}` };
    case "set-sid": {
      const { sid: _, ...user } = there;
      if (!request.sid) return { user, what: "has the derived SID" };
      return { user: { ...user, sid: checkSid(request.sid) }, what: "has a new SID" };
    }
    case "set-ids": {
      if (!request.ids) return { user: { ...there, ids: undefined }, what: "has no uid" };
      const ids = checkIds({ uid: request.ids.uid ?? 0, gid: request.ids.gid ?? 0 });
      return { user: { ...there, ids }, what: `has uid ${ids.uid} and gid ${ids.gid}` };
    }
    case "set-gid": {
      if (!isMember) throw invalid(`${name} is not in the group ${group}`, "holdfast users list");
      const gid = request.gid ?? undefined;
      const all = (there.groups ?? []).map((each) =>
        groups.includes(each) ? each : checkGroup({ ...each, gid }),
      );
      return {
        user: { ...there, groups: all },
        what: `has ${gid === undefined ? "no gid" : `gid ${gid}`} for the group ${group}`,
      };
    }
    default:
      throw invalid(
        `there is no action ${JSON.stringify(action)}`,
        "passwd, disable, remove, add-token, remove-token, add-group, remove-group, set-sid, set-ids or set-gid",
      );
  }
}

/** Throws for what a users file could not hold either. */
function checked(record: v1.IUserRecord): User {
  const name = checkName(record.name ?? "");
  if (record.passwordHash && parseHash(record.passwordHash) === null)
    throw invalid(`the password hash of ${name} has an unknown format`);
  const tokens = (record.tokens ?? []).map(checkedToken);
  if (new Set(tokens.map(({ label }) => label)).size < tokens.length)
    throw invalid(`${name} has two tokens with one label`);
  const user = userOf(record);
  return {
    ...user,
    principal: record.principal || `user:${plainName(name)}`,
    tokens,
    ...(user.sid === undefined ? {} : { sid: checkSid(user.sid) }),
    ...(user.ids === undefined ? {} : { ids: checkIds(user.ids) }),
    ...(user.groups === undefined ? {} : { groups: user.groups.map(checkGroup) }),
  };
}

function checkedToken({ label, digest }: v1.IUserToken): Token {
  checkLabel(label ?? "");
  if (!/^[0-9a-f]{64}$/.test(digest ?? ""))
    throw invalid(`the digest of token ${label} is not a SHA-256 in hex`);
  return { label: label ?? "", digest: digest ?? "" };
}

function check({ error }: v1.ICommandResult): void {
  if (error) throw HoldfastError.fromDetail(error);
}

function invalid(message: string, next?: string): HoldfastError {
  return new HoldfastError(ErrorCode.INVALID_ARGUMENT, message, next === undefined ? {} : { next });
}

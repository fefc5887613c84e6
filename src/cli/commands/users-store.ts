import { askInTurn, pages } from "../../admin/ask.js";
import { nodeWithUserInFile } from "../../admin/users.js";
import { listedIds } from "../../auth/users/ids.js";
import { formatHash, type PasswordHash } from "../../auth/users/passwords.js";
import { readUsersFileSync } from "../../auth/users/read-file.js";
import { stillInFile } from "../../auth/users/records.js";
import {
  gidsAmong,
  groupAmong,
  groupIdsOf,
  groupKey,
  parseUsers,
  plainName,
  type Token,
  type User,
  type UserIds,
  withAccount,
  withGid,
  withGroup,
  withIds,
  withoutGroup,
  withoutToken,
  withoutUser,
  withSid,
  withToken,
} from "../../auth/users/users-file.js";
import type { v1 } from "../../wire/index.js";
import { type CliContext, usageError } from "../context.js";
import { quoted } from "../../wire/shell.js";
import { requestedBy } from "./schedule.js";
import { editUsersFile } from "./users-edit.js";

/** A user as `holdfast users list` shows it. */
export interface UserRow {
  readonly name: string;
  readonly principal: string;
  readonly smb: boolean;
  readonly webdav: boolean;
  readonly tokens: readonly string[];
  readonly groups: readonly string[];
  /** Null: derived from the principal. */
  readonly sid: string | null;
  readonly ids: UserIds | null;
  readonly groupIds: readonly { readonly name: string; readonly gid: number }[];
  /** Where the user is kept; absent in the list of a file. */
  readonly source?: string;
}

/** Who is changed. Without a principal the user keeps the one that it has. */
interface Named {
  readonly name: string;
  readonly principal?: string;
}

/** Where users are kept. */
export interface UserStore {
  setPassword(user: Named, ntHash: Buffer, password: PasswordHash): Promise<void>;
  disable(user: Named): Promise<void>;
  remove(name: string): Promise<void>;
  addToken(name: string, token: Token): Promise<void>;
  removeToken(name: string, label: string): Promise<void>;
  addGroup(name: string, group: string): Promise<void>;
  removeGroup(name: string, group: string): Promise<void>;
  /** Null: the derived one. */
  setSid(name: string, sid: string | null): Promise<void>;
  setIds(name: string, ids: UserIds | null): Promise<void>;
  setGid(name: string, group: string, gid: number | null): Promise<void>;
  list(): Promise<UserRow[]>;
}

/** The file of `--users`, or without it the cluster. */
export function userStore(context: CliContext, file: string | undefined): UserStore {
  return file === undefined ? inCluster(context) : inFile(file);
}

function inCluster(context: CliContext): UserStore {
  const change = async (request: v1.IChangeUserRequest): Promise<void> => {
    const { hidesFile } = await askInTurn(context, "ChangeUser", { ...request, requestedBy: requestedBy() });
    if (hidesFile) context.say(`${request.name} is stored in the cluster, which overrides the users file`);
  };
  return {
    setPassword: (user, ntHash, password) =>
      change({ ...user, action: "passwd", ntHash, passwordHash: formatHash(password) }),
    disable: (user) => change({ ...user, action: "disable" }),
    async remove(name) {
      const node = await nodeWithUserInFile(context, name);
      if (node !== undefined) throw stillInFile(name, node);
      await change({ name, action: "remove" });
    },
    addToken: (name, token) => change({ name, action: "add-token", token }),
    removeToken: (name, label) => change({ name, action: "remove-token", token: { label } }),
    addGroup: (name, group) => change({ name, action: "add-group", group }),
    removeGroup: (name, group) => change({ name, action: "remove-group", group }),
    setSid: (name, sid) => change({ name, action: "set-sid", sid: sid ?? "" }),
    setIds: (name, ids) => change({ name, action: "set-ids", ids }),
    setGid: (name, group, gid) => change({ name, action: "set-gid", group, gid }),
    async list() {
      const rows: UserRow[] = [];
      for await (const { users } of pages(context, "ListUsers", { stale: context.stale }))
        for (const user of users) {
          const { name, principal, smb, password, tokens, groups, sid, inCluster, inFile } = user;
          const source = inCluster ? (inFile ? "cluster, hides file" : "cluster") : "file";
          const webdav = password || tokens.length > 0;
          rows.push({
            name,
            principal,
            smb,
            webdav,
            tokens,
            groups,
            sid: sid || null,
            ...listedIds(user),
            source,
          });
        }
      return rows;
    },
  };
}

function isMember({ groups = [] }: User, group: string): boolean {
  return groups.some(({ name }) => groupKey(name) === groupKey(group));
}

function inFile(file: string): UserStore {
  const list = `holdfast users list --users ${quoted(file)}`;
  const edit = async (name: string, change: (text: string, user: User) => string): Promise<void> =>
    editUsersFile(file, (text) => {
      const user = parseUsers(text).get(plainName(name));
      if (user === undefined) throw usageError(`${file} has no user ${name}`, list);
      return change(text, user);
    });
  return {
    setPassword: async (user, ntHash, password) =>
      editUsersFile(file, (text) => withAccount(text, { ...user, ntHash, password }), { mayMake: true }),
    disable: (user) =>
      edit(user.name, (text) =>
        withAccount(withoutToken(text, user.name), { ...user, ntHash: null, password: null }),
      ),
    remove: (name) => edit(name, (text) => withoutUser(text, name)),
    addToken: (name, token) => edit(name, (text) => withToken(text, name, token)),
    removeToken: (name, label) =>
      edit(name, (text, { tokens }) => {
        const labels = tokens.map((token) => token.label);
        if (labels.includes(label)) return withoutToken(text, name, label);
        throw usageError(
          `${name} has no token ${label}`,
          labels.length === 0 ? list : `name one of ${labels.join(", ")}`,
        );
      }),
    addGroup: (name, group) =>
      edit(name, (text, user) =>
        isMember(user, group) ? text : withGroup(text, name, groupAmong(parseUsers(text).values(), group)),
      ),
    removeGroup: (name, group) =>
      edit(name, (text, user) => {
        if (isMember(user, group)) return withoutGroup(text, name, group);
        throw usageError(`${name} is not in the group ${group}`, list);
      }),
    setSid: (name, sid) => edit(name, (text) => withSid(text, name, sid)),
    setIds: (name, ids) => edit(name, (text) => withIds(text, name, ids)),
    setGid: (name, group, gid) => edit(name, (text) => withGid(text, name, group, gid)),
    async list() {
      const users = [...readUsersFileSync(file).users.values()];
      const gids = gidsAmong(users);
      return users.map((user) => ({
        name: user.name,
        principal: user.principal,
        smb: user.ntHash !== null,
        webdav: user.password !== null || user.tokens.length > 0,
        tokens: user.tokens.map((token) => token.label),
        groups: (user.groups ?? []).map((group) => group.name),
        sid: user.sid ?? null,
        ids: user.ids ?? null,
        groupIds: groupIdsOf(user, gids),
      }));
    },
  };
}

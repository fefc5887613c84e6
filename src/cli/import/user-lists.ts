/** The parameters of a share that name users and groups: who may use it, and as whom. */
import { plainName } from "../../auth/users/users-file.js";
import { parseSid, WellKnownSid } from "../../wire/sid.js";
import { type SambaAccounts, type SambaUser, sidsOf } from "./accounts.js";
import { lookUp } from "./programs.js";
import { isYes, listOf, type Parameters, textOf, Untranslatable } from "./smb-conf.js";

/** An item of a list. */
interface Named {
  /** As a share's `users` spell it. */
  readonly principal: string;
  readonly sid: string;
  /** The imported users that it means. */
  readonly members: readonly SambaUser[];
  /** True: it may mean others too. */
  readonly isOpenEnded: boolean;
}

/** As whom a share's clients reach its files. */
export interface Clients {
  /** The imported users that may use the share. */
  readonly users: readonly SambaUser[];
  /** The SIDs of `force user`, which replace those of every client. */
  readonly forcedUser: readonly string[] | null;
  /** The primary group that `force group` gives to every client, or only to its members. */
  readonly forcedGroup: { readonly sid: string; readonly onlyMembers: boolean } | null;
  /** A forced user's own primary group, if a forced group takes its place. Samba's checks ignore it, but the kernel's do not. */
  readonly replacedGroup: string | null;
  /** The SIDs of those who act as root. */
  readonly administrators: readonly string[];
}

export interface UserLists {
  /** Null: all. */
  readonly users: readonly string[] | null;
  /** Null: all users of the share. */
  readonly writers: readonly string[] | null;
  readonly clients: Clients;
}

const namesSomebody = ({ members, isOpenEnded }: Named) => isOpenEnded || members.length > 0;

/** Throws Untranslatable. */
export function translateLists(parameters: Parameters, accounts: SambaAccounts, notes: string[]): UserLists {
  const list = (parameter: string) =>
    listOf(parameters, parameter).flatMap((item) => {
      const named = resolveItem(item, accounts);
      if (named === null && parameter !== "invalid users")
        notes.push(
          `${item} in "${parameter}" is dropped: Samba knows no such ${/^[@+]/.test(item) ? "group" : "user"}`,
        );
      return named ?? [];
    });
  // Often only root, who has no Samba account.
  if (list("invalid users").some(namesSomebody))
    throw new Untranslatable(`"invalid users = ${parameters.get("invalid users")}" has no equivalent`);
  const valid = listOf(parameters, "valid users").length === 0 ? null : list("valid users");
  if (valid?.length === 0) throw new Untranslatable('"valid users" names no user or group that Samba knows');
  const admitted = accounts.users.filter(
    (user) => valid?.some(({ members }) => members.includes(user)) ?? true,
  );
  // Samba ignores a writer who may not use the share, and the node rejects one.
  const isGroup = ({ principal }: Named) => principal.startsWith("group:");
  const mayUse = (writer: Named) =>
    valid === null || isGroup(writer) || valid.some((each) => isGroup(each) || each.sid === writer.sid);
  const listed = list("write list")
    .filter(mayUse)
    .map(({ principal }) => principal);
  const writers = isYes(parameters, "read only")
    ? []
    : nonReaders(list("read list"), admitted, accounts, notes);
  const administrators = list("admin users");
  const clients = clientsOf(parameters, accounts, admitted, administrators);
  const isWritable = writers === null || writers.length + listed.length > 0;
  const forcesOtherThanRoot =
    clients.forcedUser !== null && accounts.unixUser(textOf(parameters, "force user"))?.uid !== 0;
  // Samba gives what an administrator creates to root, which keeps the forced user out. An inherited ACL is the same for all creators.
  if (isWritable && forcesOtherThanRoot && administrators.some(namesSomebody))
    throw new Untranslatable(
      '"admin users" with "force user" has no equivalent: all users would get the new files of administrators',
    );
  return {
    users: valid && [...new Set(valid.map(({ principal }) => principal))],
    writers: writers && [...new Set([...listed, ...writers])],
    clients,
  };
}

/** Null: there is no reader. */
function nonReaders(
  readers: readonly Named[],
  users: readonly SambaUser[],
  { hasDomain }: SambaAccounts,
  notes: string[],
): string[] | null {
  if (readers.length === 0) return null;
  if (readers.some(({ isOpenEnded }) => isOpenEnded))
    throw new Untranslatable(
      `"read list" may name users of the domain, and Holdfast lists writers, not readers`,
    );
  if (hasDomain) notes.push('for its "read list", users of the domain can only read: add them to `writers`');
  const others = users.filter((user) => !readers.some(({ members }) => members.includes(user)));
  return others.map(({ name }) => `user:${name}`);
}

function clientsOf(
  parameters: Parameters,
  accounts: SambaAccounts,
  users: readonly SambaUser[],
  administrators: readonly Named[],
): Clients {
  const unusable = (parameter: string): never => {
    throw new Untranslatable(
      `Samba lets no client in either, for "${parameter} = ${parameters.get(parameter)}"`,
    );
  };
  const userName = textOf(parameters, "force user");
  const user = userName === "" ? null : (accounts.unixUser(userName) ?? unusable("force user"));
  const [, plus, groupName = ""] = /^(\+?)(.*)$/s.exec(textOf(parameters, "force group")) ?? [];
  const group = groupName === "" ? null : (resolveItem(`+${groupName}`, accounts) ?? unusable("force group"));
  if (user && group && plus && !user.sids.includes(group.sid)) unusable("force group");
  const roots = user === null ? users.filter(({ uid }) => uid === 0) : [];
  return {
    users,
    // A forced group takes the place of a forced user's primary one. Other users keep theirs besides.
    forcedUser: user?.sids.filter((_, i) => group === null || i !== 1) ?? null,
    replacedGroup: group && (user?.sids[1] ?? null),
    forcedGroup: group && { sid: group.sid, onlyMembers: plus === "+" && user === null },
    administrators:
      user?.uid === 0 ? [WellKnownSid.EVERYONE] : [...administrators, ...roots].map(({ sid }) => sid),
  };
}

/** Null: it matches no client at Samba. A group needs its prefix there. */
function resolveItem(item: string, accounts: SambaAccounts): Named | null {
  const [, prefix = "", name = ""] = /^([@+&]*)(.*)$/s.exec(item) ?? [];
  if (prefix.includes("&") || (prefix === "@" && lookUp("getent", "netgroup", "--", name) !== null))
    throw new Untranslatable(`the netgroup ${item} has no equivalent`);
  const local = (principal: string, sid: string) => ({
    principal,
    sid,
    members: accounts.users.filter((user) => sidsOf(user).includes(sid)),
    isOpenEnded: false,
  });
  const sid = parseSid(item);
  const user = accounts.users.find((each) =>
    sid === null
      ? prefix === "" && !/[\\@]/.test(name) && plainName(each.name) === plainName(name)
      : each.sid === sid,
  );
  if (user !== undefined) return local(`user:${user.name}`, user.sid);
  if (sid !== null) return { ...local(`group:${sid}`, sid), isOpenEnded: true };
  const group = prefix === "" ? null : accounts.localGroup(name);
  // A Unix group can have users of the domain too.
  if (group !== null) return { ...local(`group:${group.name}`, group.sid), isOpenEnded: accounts.hasDomain };
  const account = accounts.domainAccount(name);
  if (account === null && /[\\@+]/.test(name)) throw new Untranslatable(`winbind does not know ${name}`);
  if (account === null || account.isGroup !== (prefix !== "")) return null;
  return {
    principal: `${account.isGroup ? "group" : "sid"}:${account.sid}`,
    sid: account.sid,
    members: [],
    isOpenEnded: true,
  };
}

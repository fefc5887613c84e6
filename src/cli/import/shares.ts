/** Translates Samba's shares. No share may end up more open than it was: one whose restriction has no equivalent is left out. */
import { shareSchema } from "../../node/schema/share.js";
import { groupName, type SambaAccounts, type SambaUser } from "./accounts.js";
import { isYes, listOf, type Parameters } from "./smb-conf.js";

/** One entry of `shares` in a node's configuration. */
export interface ShareEntry {
  readonly name: string;
  readonly path: string;
  readonly users?: readonly string[];
  readonly writers?: readonly string[];
  readonly acls?: true;
  readonly accessBasedEnumeration?: true;
  readonly streams?: true;
}

type Accounts = Pick<SambaAccounts, "users" | "domainSid">;

/** Parameters that restrict access if they have a value, and those that do if they are on. */
const RESTRICTING_VALUES = ["hosts allow", "hosts deny", "veto files", "dont descend", "msdfs proxy"];
const RESTRICTING_SWITCHES = ["guest only", "preexec close", "root preexec close", "hide unwriteable files"];

/** Modules that neither restrict access nor change where the files are. */
const HARMLESS_MODULES: ReadonlySet<string> = new Set(
  `acl_xattr streams_xattr fruit catia shadow_copy2 ceph_snapshots snapper btrfs recycle audit extd_audit full_audit time_audit fileid
  io_uring aio_pthread aio_fork readahead preopen cacheprime commit dirsort crossrename default_quota dfs_samba4`.split(
    /\s+/,
  ),
);

/** The parameters that the translation accounts for. */
export const TRANSLATED: ReadonlySet<string> = new Set([
  ...RESTRICTING_VALUES,
  ...RESTRICTING_SWITCHES,
  ..."path,valid users,invalid users,read only,read list,write list,hide unreadable,force user,vfs objects".split(
    ",",
  ),
  ..."available,printable,server smb encrypt,include".split(","),
]);

/** Why a share is left out. */
export class Untranslatable extends Error {}

/** Throws Untranslatable. */
export function translateShare(name: string, parameters: Parameters, accounts: Accounts): ShareEntry {
  checkRestrictions(name, parameters, accounts);
  const users = listOf(parameters, "valid users").map((item) => principalOf(item, accounts));
  const writers = writersOf(parameters, accounts);
  const entry: ShareEntry = {
    name,
    path: parameters.get("path") ?? "",
    ...(users.length === 0 ? {} : { users }),
    ...(writers === null ? {} : { writers }),
    // With `force user` all clients have the same permissions on every file.
    ...(parameters.get("force user") ? {} : { acls: true }),
    ...(isYes(parameters, "hide unreadable") && !parameters.get("force user")
      ? { accessBasedEnumeration: true }
      : {}),
    ...(listOf(parameters, "vfs objects").includes("streams_xattr") ? { streams: true } : {}),
  };
  const issue = shareSchema.safeParse(entry).error?.issues[0];
  if (issue !== undefined) throw new Untranslatable(`${issue.path.join(".")}: ${issue.message}`);
  return entry;
}

function checkRestrictions(name: string, parameters: Parameters, accounts: Accounts): void {
  const reject = (parameter: string, value = parameters.get(parameter)) => {
    throw new Untranslatable(`"${parameter} = ${value}" has no equivalent`);
  };
  if (name.toLowerCase() === "homes")
    throw new Untranslatable(
      "it is a different share for each user; share the parent of the home directories",
    );
  if (isYes(parameters, "printable") || name.toLowerCase() === "print$")
    throw new Untranslatable("Holdfast does not serve printers");
  if (!parameters.get("path")) throw new Untranslatable("it has no path");
  if (!isYes(parameters, "available", true)) throw new Untranslatable("it is not available in Samba either");
  for (const parameter of RESTRICTING_VALUES) if (parameters.get(parameter)) reject(parameter);
  for (const parameter of RESTRICTING_SWITCHES) if (isYes(parameters, parameter)) reject(parameter);
  for (const parameter of ["path", "valid users", "invalid users", "read list", "write list", "force user"])
    if (parameters.get(parameter)?.includes("%")) reject(parameter);
  for (const module of listOf(parameters, "vfs objects"))
    if (!HARMLESS_MODULES.has(module)) reject("vfs objects", module);
  // Often only root, who has no Samba account.
  for (const item of listOf(parameters, "invalid users"))
    if (localUsersOf(item, accounts)?.length !== 0) reject("invalid users");
}

/** Null: all users of the share. `write list` overrides both `read only` and `read list`. */
function writersOf(parameters: Parameters, accounts: Accounts): string[] | null {
  const listed = listOf(parameters, "write list").map((item) => principalOf(item, accounts));
  if (isYes(parameters, "read only", true)) return listed;
  const readers = listOf(parameters, "read list").map((item) => localUsersOf(item, accounts));
  if (readers.length === 0) return null;
  if (readers.includes(null))
    throw new Untranslatable(
      `"read list" names accounts of the domain, and Holdfast lists writers, not readers`,
    );
  const others = accounts.users.filter((user) => !readers.flat().includes(user));
  return [...new Set([...listed, ...others.map(({ name }) => `user:${name}`)])];
}

/** Splits off the prefix that marks a group. */
function parseItem(item: string): { readonly name: string; readonly isGroup: boolean } {
  const [, prefix = "", name = ""] = /^([@+&]*)(.*)$/s.exec(item) ?? [];
  if (prefix.includes("&")) throw new Untranslatable(`the netgroup ${item} has no equivalent`);
  return { name, isGroup: prefix !== "" };
}

function principalOf(item: string, accounts: Accounts): string {
  const { name, isGroup } = parseItem(item);
  const sid = domainSidOf(item, accounts);
  if (sid !== null) return `sid:${sid}`;
  return isGroup ? `group:${groupName(name)}` : `user:${name}`;
}

/** The imported users that an item means; null if it names an account of the domain. */
function localUsersOf(item: string, accounts: Accounts): SambaUser[] | null {
  return domainSidOf(item, accounts) === null ? matching(item, accounts) : null;
}

function matching(item: string, { users }: Accounts): SambaUser[] {
  const { name, isGroup } = parseItem(item);
  const wanted = (isGroup ? groupName(name) : name).toLowerCase();
  return users.filter((user) =>
    (isGroup ? user.groups : [user]).some((each) => each.name.toLowerCase() === wanted),
  );
}

function domainSidOf(item: string, accounts: Accounts): string | null {
  if (matching(item, accounts).length > 0) return null;
  const { name } = parseItem(item);
  const sid = /^S-1(-\d+)+$/.test(name) ? name : accounts.domainSid(name);
  if (sid === null && /[\\@+]/.test(name)) throw new Untranslatable(`winbind does not know ${name}`);
  return sid;
}

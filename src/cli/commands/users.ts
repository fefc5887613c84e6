import { randomBytes } from "node:crypto";
import { isDeepStrictEqual } from "node:util";
import { askInTurn } from "../../admin/ask.js";
import { idsAtNodes, type NodeIds } from "../../admin/ids.js";
import { newToken } from "../../admin/users.js";
import { gidOf, idsOf, membersOf } from "../../auth/users/ids.js";
import { hashPassword, ntHash, tokenDigest } from "../../auth/users/passwords.js";
import { readUsersFileSync } from "../../auth/users/read-file.js";
import { recordOf } from "../../auth/users/records.js";
import { checkGroup, checkLabel, checkName, checkSid } from "../../auth/users/users-file.js";
import { dependentsOf } from "../../admin/shares.js";
import { HoldfastError } from "../../wire/errors.js";
import { limits } from "../../wire/limits.js";
import type { CliContext } from "../context.js";
import { consent } from "../ask.js";
import { EXIT, exitCodeOf } from "../exit-codes.js";
import { type Column, printResponse, printListing } from "../output.js";
import { requestedBy } from "./schedule.js";
import { newPassword } from "./users-password.js";
import { type UserRow, userStore } from "./users-store.js";

/** Options of `holdfast users passwd`. */
export interface PasswordOptions {
  /** Absent: the cluster's users. */
  readonly users?: string;
  readonly principal?: string;
  readonly disable?: boolean;
}

/** `holdfast users passwd NAME`. */
export async function setPassword(
  context: CliContext,
  name: string,
  options: PasswordOptions,
): Promise<number> {
  checkName(name);
  const store = userStore(context, options.users);
  const user = { name, ...(options.principal === undefined ? {} : { principal: options.principal }) };
  if (options.disable === true) {
    await store.disable(user);
    return EXIT.ok;
  }
  const text = await newPassword(name);
  await store.setPassword(user, ntHash(text), await hashPassword(text, randomBytes(16)));
  context.say(`${name} has a new password in ${options.users ?? "the cluster"}`);
  return EXIT.ok;
}

/** `holdfast users token NAME LABEL`: the token on standard output, for the only time. */
export async function addToken(
  context: CliContext,
  name: string,
  label: string,
  options: { readonly users?: string; readonly remove?: boolean },
): Promise<number> {
  checkLabel(label);
  const store = userStore(context, options.users);
  if (options.remove === true) {
    await store.removeToken(name, label);
    return EXIT.ok;
  }
  const token = newToken();
  await store.addToken(name, { label, digest: tokenDigest(token) });
  context.out(token);
  return EXIT.ok;
}

/** `holdfast users group NAME GROUP`. */
export async function changeGroup(
  context: CliContext,
  name: string,
  group: string,
  options: { readonly users?: string; readonly remove?: boolean },
): Promise<number> {
  checkGroup({ name: group });
  const store = userStore(context, options.users);
  await (options.remove === true ? store.removeGroup(name, group) : store.addGroup(name, group));
  return EXIT.ok;
}

/** `holdfast users sid NAME SID`. */
export async function setSid(context: CliContext, name: string, sid: string, file?: string): Promise<number> {
  await userStore(context, file).setSid(name, sid === "derived" ? null : checkSid(sid));
  return EXIT.ok;
}

/** `holdfast users ids NAME UID:GID`. */
export async function setIds(context: CliContext, name: string, ids: string, file?: string): Promise<number> {
  await userStore(context, file).setIds(name, idsOf(ids));
  return EXIT.ok;
}

/** `holdfast users gid GROUP GID`. If it is interrupted, it can be run again. */
export async function setGid(
  context: CliContext,
  group: string,
  text: string,
  file?: string,
): Promise<number> {
  const gid = gidOf(text);
  const store = userStore(context, file);
  for (const name of membersOf(group, await store.list())) await store.setGid(name, group, gid);
  return EXIT.ok;
}

/** `holdfast users remove NAME`. */
export async function removeUser(
  context: CliContext,
  name: string,
  { users: file, yes = false }: { readonly users?: string; readonly yes?: boolean },
): Promise<number> {
  const dependents = file === undefined ? await dependentsOf(context, name).catch(ofOlderNodes) : [];
  for (const line of dependents) context.say(`warning: ${line}`);
  // Scripts go on, as they are not asked for a user without dependents either.
  if (dependents.length > 0 && process.stdin.isTTY) await consent(`Remove ${name}?`, yes);
  await userStore(context, file).remove(name);
  return EXIT.ok;
}

/** Nodes of the first releases list no shares. Only a cluster that cannot be reached ends the command here. */
function ofOlderNodes(error: unknown): string[] {
  if (exitCodeOf(HoldfastError.from(error)) === EXIT.unavailable) throw error;
  return [];
}

/** `holdfast users import FILE`. Run again, it goes on where it was stopped. */
export async function importUsers(context: CliContext, file: string, replace: boolean): Promise<number> {
  const all = [...readUsersFileSync(file).users.values()].map(recordOf);
  const kept: string[] = [];
  for (let from = 0; from < all.length; from += limits.usersPerImportMax) {
    const users = all.slice(from, from + limits.usersPerImportMax);
    kept.push(
      ...(await askInTurn(context, "ImportUsers", { users, replace, requestedBy: requestedBy() })).kept,
    );
  }
  const imported = all.length - kept.length;
  const rest =
    kept.length === 0 ? "" : "; the others already exist in the cluster, and --replace overwrites them";
  printResponse(
    context,
    { kind: "UserImport", file, imported, kept },
    `${imported} of ${all.length} users imported${rest}`,
  );
  context.say(
    "Changes to these users in the file no longer apply. Next: remove `users` from the configuration of the nodes",
  );
  return EXIT.ok;
}

const COLUMNS: readonly Column<UserRow>[] = [
  { title: "NAME", show: (row) => row.name },
  { title: "PRINCIPAL", show: (row) => row.principal },
  { title: "SMB", show: (row) => row.smb },
  { title: "WEBDAV", show: (row) => row.webdav },
  { title: "TOKENS", show: (row) => row.tokens.join(", ") },
];
const IDS: Column<UserRow> = {
  title: "UID:GID",
  show: ({ ids }) => (ids ? `${ids.uid}:${ids.gid}` : "none"),
};
const GROUPS: Column<UserRow> = {
  title: "GROUPS",
  show({ groups, groupIds }) {
    const withGid = new Map(groupIds.map(({ name, gid }) => [name, `${name} (${gid})`]));
    return groups.map((name) => withGid.get(name) ?? name).join(", ");
  },
};
const SOURCE: Column<UserRow> = { title: "SOURCE", show: (row) => row.source ?? "" };

/** `holdfast users list`. */
export async function listUsers(context: CliContext, file?: string): Promise<number> {
  const rows = await userStore(context, file).list();
  const columns = [
    ...COLUMNS,
    ...(rows.some(({ ids }) => ids !== null) ? [IDS] : []),
    ...(rows.some(({ groups }) => groups.length > 0) ? [GROUPS] : []),
    ...(file === undefined ? [SOURCE] : []),
  ];
  printListing(context, {
    kind: "UserList",
    columns,
    rows,
    extra: { file: file ?? null },
    empty: "no users yet",
  });
  return EXIT.ok;
}

const AT_NODE: readonly Column<NodeIds>[] = [
  { title: "NODE", show: ({ node }) => node },
  { title: "UID:GID", show: ({ ids }) => (ids ? `${ids.uid}:${ids.gid}` : "none") },
  { title: "GROUPS", show: ({ ids }) => ids?.gids.join(" ") ?? "" },
];
const PROBLEM: Column<NodeIds> = { title: "PROBLEM", show: ({ problem }) => problem, text: true };

/** `holdfast users show NAME`. */
export async function showUser(context: CliContext, user: string): Promise<number> {
  const rows = await idsAtNodes(context, user);
  const hasProblem = rows.some(({ problem }) => problem !== "");
  printListing(context, {
    kind: "UserIdsList",
    columns: hasProblem ? [...AT_NODE, PROBLEM] : AT_NODE,
    rows,
    extra: { user },
  });
  const [first, ...others] = rows.filter(({ ids }) => ids !== null);
  if (first === undefined) return EXIT.failure;
  const differing = others.filter(({ ids }) => !isDeepStrictEqual(ids, first.ids)).map(({ node }) => node);
  if (differing.length > 0)
    context.say(
      `The ids at ${differing.join(", ")} differ from those at ${first.node}. Next: give these hosts the same name service settings`,
    );
  return hasProblem || differing.length > 0 ? EXIT.degraded : EXIT.ok;
}

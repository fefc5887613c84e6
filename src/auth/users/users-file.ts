import { NFS_SYS } from "../../wire/caller.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import { limits } from "../../wire/limits.js";
import { parseSid } from "../../wire/sid.js";
import { posixIdOf } from "../../wire/typed-values.js";
import { formatHash, parseHash, type PasswordHash } from "./passwords.js";

/** A local group, as the record of one of its members names it. It exists as long as it has a member. */
export interface Group {
  readonly name: string;
  /** Absent: the SID that another member's record names, or else a derived one. */
  readonly sid?: string;
  /** Absent: the gid that another member's record names, or else none. */
  readonly gid?: number | undefined;
}

/** The uid and the primary gid with which a user is checked on a share with `modes`. */
export interface UserIds {
  readonly uid: number;
  readonly gid: number;
}

/** The part of a user from which its identity follows. */
export interface Membership {
  /** As the file has it. */
  readonly name: string;
  /** Owns what the user opens, by any protocol and at any node. */
  readonly principal: string;
  /** Absent: derived from the principal. */
  readonly sid?: string;
  readonly ids?: UserIds | undefined;
  /** The first is the primary group. */
  readonly groups?: readonly Group[];
}

/** A local user, who may use the shares over SMB or WebDAV. */
export interface User extends Membership {
  /** The password as NTLM proves it; null: the user cannot authenticate over SMB. */
  readonly ntHash: Buffer | null;
  /** Null: no password opens WebDAV. */
  readonly password: PasswordHash | null;
  readonly tokens: readonly Token[];
  /** Absent: of a users file. */
  readonly inCluster?: true;
}

/** A random secret for a program or device, which can be revoked by itself. */
export interface Token {
  readonly label: string;
  /** SHA-256 in hex. */
  readonly digest: string;
}

/** A user's main line. The default principal is `user:` and the name. */
export interface Account {
  readonly name: string;
  readonly ntHash: Buffer | null;
  readonly password: PasswordHash | null;
  readonly principal?: string;
}

type Line = { readonly kind: "account"; readonly account: Account } | Detail;

/** A further line of a user. */
type Detail =
  | { readonly kind: "token"; readonly name: string; readonly token: Token }
  | { readonly kind: "sid"; readonly name: string; readonly sid: string }
  | { readonly kind: "uid"; readonly name: string; readonly ids: UserIds }
  | { readonly kind: "group"; readonly name: string; readonly group: Group };

const LINE_END = /\r\n?|\n/;
const NAME_LENGTH_MAX = 64;
const LABEL = /^[\w.-]{1,32}$/;
const TOKEN = /^\$token\$([\w.-]{1,32})\$([0-9a-f]{64})$/;
/** What follows the name in a line of smbpasswd(5): uid, LM hash, NT hash and, in all but the oldest, account flags. */
const SMBPASSWD = /^[^:]*:\d{1,10}:[^:]{32}:([^:]{32}):(?:\[([A-Z ]*)\])?/;
const NT_HASH = /^[0-9a-f]{32}$/i;
const NAME_WORDS = `a name has 1 to ${NAME_LENGTH_MAX} characters, none of them : \\ / @ # " and no space at its ends`;

/** The key of a user: the same for `DOMAIN\Anna`, `anna@example.org` and `ANNA`. */
export function plainName(name: string): string {
  const local = name.slice(name.lastIndexOf("\\") + 1);
  return (local.split("@", 1)[0] ?? "").normalize("NFC").toLowerCase();
}

/** Group names are case-insensitive. */
export function groupKey(name: string): string {
  return name.normalize("NFC").toLowerCase();
}

/** The principal that an entry of a share's `users` or `writers` means: the name in `user:NAME` counts as at a login. */
export function plainPrincipal(entry: string): string {
  return entry.replace(/(?<=^user:).*/s, plainName);
}

/** Throws unless it is a valid user name. */
export function checkName(name: string): string {
  if (isName(name)) return name;
  throw new HoldfastError(ErrorCode.INVALID_ARGUMENT, `${JSON.stringify(name)} cannot be a user's name`, {
    next: NAME_WORDS,
  });
}

function isName(name: string): boolean {
  return name.length <= NAME_LENGTH_MAX && /^[^\p{C}:\\/@#"]+$/u.test(name) && name.trim() === name;
}

/** The group with its SID in canonical form. Throws if the name, the SID or the gid is not valid. */
export function checkGroup({ name, sid, gid }: Group): Group {
  if (!isName(name) || name.includes("$") || parseSid(name) !== null)
    throw new HoldfastError(ErrorCode.INVALID_ARGUMENT, `${JSON.stringify(name)} cannot be a group's name`, {
      next: `${NAME_WORDS}; a group's name has no $ and is not a SID`,
    });
  return {
    name,
    ...(sid !== undefined && { sid: checkSid(sid) }),
    ...(gid !== undefined && { gid: posixIdOf(String(gid), "gid") }),
  };
}

/** Throws unless both are valid ids. */
export function checkIds({ uid, gid }: Readonly<Record<keyof UserIds, number | string>>): UserIds {
  return { uid: posixIdOf(String(uid), "uid"), gid: posixIdOf(String(gid), "gid") };
}

/** By `groupKey`. Where records disagree the highest gid wins, so that nodes agree whatever the order of their records. */
export function gidsAmong(members: Iterable<Membership>): Map<string, number> {
  const gids = new Map<string, number>();
  for (const { groups = [] } of members)
    for (const { name, gid } of groups)
      if (gid !== undefined) gids.set(groupKey(name), Math.max(gid, gids.get(groupKey(name)) ?? 0));
  return gids;
}

/** Those of a user's groups that have a gid. */
export function groupIdsOf(
  { groups = [] }: Membership,
  gids: ReadonlyMap<string, number>,
): { name: string; gid: number }[] {
  return groups.flatMap(({ name }) => {
    const gid = gids.get(groupKey(name));
    return gid === undefined ? [] : [{ name, gid }];
  });
}

/** The canonical form of a SID. Throws if the text is not one. */
export function checkSid(text: string): string {
  const sid = parseSid(text);
  if (sid !== null) return sid;
  throw new HoldfastError(ErrorCode.INVALID_ARGUMENT, `${JSON.stringify(text)} is not a SID`, {
    next: "write it as S-1-5-21-1-2-3-1104",
  });
}

/** A group for a new member. It repeats the SID and gid that other members name, so that these outlast their membership. */
export function groupAmong(members: Iterable<Membership>, name: string): Group {
  const key = groupKey(name);
  const all = [...members];
  const withOwnSid = all
    .flatMap(({ groups = [] }) => groups)
    .find((group) => group.sid !== undefined && groupKey(group.name) === key);
  const gid = gidsAmong(all).get(key);
  return { name, ...withOwnSid, ...(gid !== undefined && { gid }) };
}

/** Throws unless a token may have this label. */
export function checkLabel(label: string): void {
  if (LABEL.test(label)) return;
  throw new HoldfastError(ErrorCode.INVALID_ARGUMENT, `${JSON.stringify(label)} cannot be a token's label`, {
    next: "use letters, digits, dot, dash and underscore, at most 32",
  });
}

/** The users of a users file, by `plainName`. Throws with the line that cannot be read. */
export function parseUsers(text: string): Map<string, User> {
  const users = new Map<string, User>();
  const details: { readonly line: Detail; readonly at: number }[] = [];
  text.split(LINE_END).forEach((raw, i) => {
    const line = parseLine(raw, i + 1);
    if (line === null) return;
    if (line.kind !== "account") return void details.push({ line, at: i + 1 });
    const { account } = line;
    const key = plainName(account.name);
    if (users.has(key)) reject(i + 1, `${account.name} stands there twice`);
    users.set(key, { ...account, principal: account.principal ?? `user:${key}`, tokens: [] });
  });
  for (const { line, at } of details) {
    const key = plainName(line.name);
    const user = users.get(key) ?? reject(at, `a ${line.kind} of ${line.name}, who has no line`);
    users.set(key, withDetail(user, line, at));
  }
  return users;
}

function withDetail(user: User, line: Detail, at: number): User {
  const { tokens, groups = [] } = user;
  switch (line.kind) {
    case "token":
      if (tokens.some(({ label }) => label === line.token.label))
        reject(at, `${line.name} has two tokens ${line.token.label}`);
      return { ...user, tokens: [...tokens, line.token] };
    case "sid":
      if (user.sid !== undefined) reject(at, `${line.name} has two SIDs`);
      return { ...user, sid: line.sid };
    case "uid":
      if (user.ids !== undefined) reject(at, `${line.name} has two uids`);
      return { ...user, ids: line.ids };
    case "group":
      if (groups.some(({ name }) => groupKey(name) === groupKey(line.group.name)))
        reject(at, `${line.name} is in the group ${line.group.name} twice`);
      if (groups.length >= limits.groupsPerUserMax)
        reject(at, `${line.name} is in more than ${limits.groupsPerUserMax} groups`);
      return { ...user, groups: [...groups, line.group] };
  }
}

/** The text with this user's main line replaced in place; everything else stays. A principal that was set stays too. */
export function withAccount(text: string, account: Account): string {
  return edited(text, account.name, (line) => {
    if (line !== undefined && line.kind !== "account") return "keep";
    const principal = account.principal ?? (line?.account.principal || undefined);
    return formatAccount({ ...account, ...(principal === undefined ? {} : { principal }) });
  });
}

/** The text with one more token of an existing user. */
export function withToken(text: string, name: string, token: Token): string {
  const rest = withoutToken(text, name, token.label);
  return `${rest}${name}:*:$token$${token.label}$${token.digest}\n`;
}

export function withoutToken(text: string, name: string, label?: string): string {
  return edited(text, name, (line) =>
    line?.kind === "token" && (label === undefined || line.token.label === label) ? null : "keep",
  );
}

/** The text in which a user has this SID; null: the derived one. */
export function withSid(text: string, name: string, sid: string | null): string {
  const rest = edited(text, name, (line) => (line?.kind === "sid" ? null : "keep"));
  return sid === null ? rest : `${rest}${name}:*:$sid$${sid}\n`;
}

/** The text in which a user has these ids, or none. */
export function withIds(text: string, name: string, ids: UserIds | null): string {
  const rest = edited(text, name, (line) => (line?.kind === "uid" ? null : "keep"));
  return ids === null ? rest : `${rest}${name}:*:$ids$${ids.uid}$${ids.gid}\n`;
}

/** The text in which a user's line of the group has this gid, or none. The order of the user's groups stays. */
export function withGid(text: string, name: string, group: string, gid: number | null): string {
  return edited(text, name, (line) =>
    line?.kind === "group" && groupKey(line.group.name) === groupKey(group)
      ? formatGroup(line.name, { ...line.group, gid: gid ?? undefined })
      : "keep",
  );
}

/** The text in which a user is a member of the group. */
export function withGroup(text: string, name: string, group: Group): string {
  const rest = withoutGroup(text, name, group.name);
  return `${rest}${formatGroup(name, group)}\n`;
}

export function withoutGroup(text: string, name: string, group: string): string {
  return edited(text, name, (line) =>
    line?.kind === "group" && groupKey(line.group.name) === groupKey(group) ? null : "keep",
  );
}

/** The text without this user. */
export function withoutUser(text: string, name: string): string {
  return edited(text, name, () => null);
}

/** `change` gets each line of a user, and undefined at the end if there was no line with a password. */
function edited(text: string, name: string, change: (line?: Line) => string | null): string {
  const key = plainName(name);
  let found = false;
  const lines = text.split(LINE_END);
  if (lines.at(-1) === "") lines.pop();
  const result = lines.flatMap((raw, i) => {
    const line = parseLine(raw, i + 1);
    if (line === null || plainName(nameOf(line)) !== key) return [raw];
    found ||= line.kind === "account";
    const changed = change(line);
    return changed === null ? [] : [changed === "keep" ? raw : changed];
  });
  const added = found ? null : change();
  if (added !== null && added !== "keep") result.push(added);
  return result.map((line) => `${line}\n`).join("");
}

function nameOf(line: Line): string {
  return line.kind === "account" ? line.account.name : line.name;
}

function formatGroup(user: string, { name, sid, gid }: Group): string {
  return `${user}:*:$group$${[name, sid, gid].join("$").replace(/\$+$/, "")}`;
}

function formatAccount({ name, ntHash, password, principal }: Account): string {
  const secrets = `${ntHash?.toString("hex") ?? "*"}:${password === null ? "*" : formatHash(password)}`;
  return `${name}:${secrets}${principal === undefined ? "" : `:${principal}`}`;
}

/** Null for a comment or an empty line. */
function parseLine(raw: string, at: number): Line | null {
  const text = raw.trim();
  if (text === "" || text.startsWith("#")) return null;
  const [name = "", nt = "", secret, ...principals] = text.split(":");
  if (secret === undefined) return reject(at, "it wants name:NT hash or *:password hash or *");
  if (!isName(name)) reject(at, `${JSON.stringify(name)} cannot be a name: ${NAME_WORDS}`);
  const samba = SMBPASSWD.exec(text);
  if (samba !== null) return { kind: "account", account: sambaAccount(name, samba[1] ?? "", samba[2] ?? "") };
  const token = TOKEN.exec(secret);
  if (token !== null)
    return { kind: "token", name, token: { label: token[1] ?? "", digest: token[2] ?? "" } };
  if (/^\$(sid|ids|group)\$/.test(secret)) return identityLine(name, [secret, ...principals].join(":"), at);
  if (nt !== "*" && !NT_HASH.test(nt)) reject(at, "the NT hash is neither 32 hex digits nor *");
  const password = secret === "*" ? null : parseHash(secret);
  if (password === null && secret !== "*")
    reject(at, "the password hash is none that this version knows, nor *");
  // A principal has a colon of its own.
  const principal = principals.join(":");
  if (Buffer.byteLength(principal) > limits.labelBytesMax) reject(at, "the principal is too long");
  if (principal === NFS_SYS) reject(at, `the principal ${NFS_SYS} is reserved for NFS clients`);
  const ntHash = nt === "*" ? null : Buffer.from(nt, "hex");
  return {
    kind: "account",
    account: { name, ntHash, password, ...(principal === "" ? {} : { principal }) },
  };
}

/** `$sid$SID`, `$ids$UID$GID`, `$group$NAME`, `$group$NAME$SID`, or `$group$NAME$SID$GID`, where the SID may be empty. */
function identityLine(name: string, field: string, at: number): Detail {
  try {
    if (field.startsWith("$sid$")) return { kind: "sid", name, sid: checkSid(field.slice("$sid$".length)) };
    const [, kind, first = "", ...rest] = field.split("$");
    if (kind === "ids") return { kind: "uid", name, ids: checkIds({ uid: first, gid: rest.join("$") }) };
    const gid = rest.length > 1 ? posixIdOf(rest.slice(1).join("$"), "gid") : undefined;
    const sid = gid !== undefined && rest[0] === "" ? undefined : rest[0];
    return {
      kind: "group",
      name,
      group: checkGroup({ name: first, gid, ...(sid !== undefined && { sid }) }),
    };
  } catch (error) {
    return reject(at, HoldfastError.from(error).message);
  }
}

/** No login for accounts that are disabled (D), locked (L), without a password (N), or of machines and domains (W, S, I). */
function sambaAccount(name: string, nt: string, flags: string): Account {
  const usable = NT_HASH.test(nt) && !/[DLNWSI]/.test(flags);
  return { name, ntHash: usable ? Buffer.from(nt, "hex") : null, password: null };
}

function reject(line: number, why: string): never {
  throw new HoldfastError(ErrorCode.INVALID_ARGUMENT, `line ${line}: ${why}`, {
    next: "fix the line, or let the command write it: holdfast users passwd NAME --users FILE",
  });
}

import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import { limits } from "../../wire/limits.js";
import { formatHash, parseHash, type PasswordHash } from "./passwords.js";

/** A person who may use the shares over SMB or WebDAV. */
export interface User {
  /** As the file has it. */
  readonly name: string;
  /** Owns what this person opens, by whichever protocol and at whichever node. */
  readonly principal: string;
  /** The password as NTLM proves it; null: no logon over SMB. */
  readonly ntHash: Buffer | null;
  /** Null: no password opens WebDAV. */
  readonly password: PasswordHash | null;
  readonly tokens: readonly Token[];
  /** Absent: of a users file. */
  readonly inCluster?: true;
}

/** Random text that lets a program or a phone in, and can be withdrawn alone. */
export interface Token {
  readonly label: string;
  /** SHA-256 in hex. */
  readonly digest: string;
}

/** What a person's line is made of. A principal that is not said is `user:` and the name. */
export interface Account {
  readonly name: string;
  readonly ntHash: Buffer | null;
  readonly password: PasswordHash | null;
  readonly principal?: string;
}

type Line =
  | { readonly kind: "account"; readonly account: Account }
  | { readonly kind: "token"; readonly name: string; readonly token: Token };

const NAME_LENGTH_MAX = 64;
const LABEL = /^[\w.-]{1,32}$/;
const TOKEN = /^\$token\$([\w.-]{1,32})\$([0-9a-f]{64})$/;
/** What follows the name in a line of smbpasswd(5): uid, LM hash, NT hash and, in all but the oldest, account flags. */
const SMBPASSWD = /^[^:]*:\d{1,10}:[^:]{32}:([^:]{32}):(?:\[([A-Z ]*)\])?/;
const NT_HASH = /^[0-9a-f]{32}$/i;
const NAME_WORDS = `a name has 1 to ${NAME_LENGTH_MAX} characters, none of them : \\ / @ # " and no space at its ends`;

/** The name by which two spellings are one person: `DOMAIN\Anna`, `anna@example.org` and `ANNA` are. */
export function plainName(spelling: string): string {
  const local = spelling.slice(spelling.lastIndexOf("\\") + 1);
  return (local.split("@", 1)[0] ?? "").normalize("NFC").toLowerCase();
}

/** The principal that an entry of a share's `users` or `writers` means: the name in `user:NAME` counts as at a login. */
export function plainPrincipal(entry: string): string {
  return entry.replace(/(?<=^user:).*/s, plainName);
}

/** Throws unless it may be the name of a person. */
export function checkName(name: string): string {
  if (name.length <= NAME_LENGTH_MAX && /^[^\p{C}:\\/@#"]+$/u.test(name) && name.trim() === name) return name;
  throw new HoldfastError(ErrorCode.INVALID_ARGUMENT, `${JSON.stringify(name)} cannot be a user's name`, {
    next: NAME_WORDS,
  });
}

/** Throws unless a token may have this label. */
export function checkLabel(label: string): void {
  if (LABEL.test(label)) return;
  throw new HoldfastError(ErrorCode.INVALID_ARGUMENT, `${JSON.stringify(label)} cannot be a token's label`, {
    next: "use letters, digits, dot, dash and underscore, at most 32",
  });
}

/** Everybody in a users file, by `plainName`. Throws with the line that cannot be read. */
export function parseUsers(text: string): Map<string, User> {
  const users = new Map<string, User>();
  const tokens: { readonly name: string; readonly token: Token; readonly at: number }[] = [];
  text.split("\n").forEach((raw, i) => {
    const line = parseLine(raw, i + 1);
    if (line === null) return;
    if (line.kind === "token") return void tokens.push({ name: line.name, token: line.token, at: i + 1 });
    const { account } = line;
    const key = plainName(account.name);
    if (users.has(key)) refuse(i + 1, `${account.name} stands there twice`);
    users.set(key, { ...account, principal: account.principal ?? `user:${key}`, tokens: [] });
  });
  for (const { name, token, at } of tokens) {
    const user = users.get(plainName(name)) ?? refuse(at, `a token of ${name}, who has no line`);
    if (user.tokens.some((each) => each.label === token.label))
      refuse(at, `${name} has two tokens ${token.label}`);
    users.set(plainName(name), { ...user, tokens: [...user.tokens, token] });
  }
  return users;
}

/** The text with this person's line new, in its old place; everything else stays. A principal that was set stays too. */
export function withAccount(text: string, account: Account): string {
  return edited(text, account.name, (line) => {
    if (line?.kind === "token") return "keep";
    const principal = account.principal ?? (line?.account.principal || undefined);
    return formatAccount({ ...account, ...(principal === undefined ? {} : { principal }) });
  });
}

/** The text with one more token of a person who is in it. */
export function withToken(text: string, name: string, token: Token): string {
  const rest = withoutToken(text, name, token.label);
  return `${rest}${name}:*:$token$${token.label}$${token.digest}\n`;
}

export function withoutToken(text: string, name: string, label?: string): string {
  return edited(text, name, (line) =>
    line?.kind === "token" && (label === undefined || line.token.label === label) ? null : "keep",
  );
}

/** The text without this person. */
export function withoutUser(text: string, name: string): string {
  return edited(text, name, () => null);
}

/** `change` gets each line of a person, and undefined at the end if there was no line with a password. */
function edited(text: string, name: string, change: (line?: Line) => string | null): string {
  const key = plainName(name);
  let found = false;
  const lines = text === "" ? [] : text.replace(/\n$/, "").split("\n");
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
  return line.kind === "token" ? line.name : line.account.name;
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
  if (secret === undefined) return refuse(at, "it wants name:NT hash or *:password hash or *");
  try {
    checkName(name);
  } catch {
    refuse(at, `${JSON.stringify(name)} cannot be a name: ${NAME_WORDS}`);
  }
  const samba = SMBPASSWD.exec(text);
  if (samba !== null) return { kind: "account", account: sambaAccount(name, samba[1] ?? "", samba[2] ?? "") };
  const token = TOKEN.exec(secret);
  if (token !== null)
    return { kind: "token", name, token: { label: token[1] ?? "", digest: token[2] ?? "" } };
  if (nt !== "*" && !NT_HASH.test(nt)) refuse(at, "the NT hash is neither 32 hex digits nor *");
  const password = secret === "*" ? null : parseHash(secret);
  if (password === null && secret !== "*")
    refuse(at, "the password hash is none that this version knows, nor *");
  // A principal has a colon of its own.
  const principal = principals.join(":");
  if (Buffer.byteLength(principal) > limits.labelBytesMax) refuse(at, "the principal is too long");
  const ntHash = nt === "*" ? null : Buffer.from(nt, "hex");
  return {
    kind: "account",
    account: { name, ntHash, password, ...(principal === "" ? {} : { principal }) },
  };
}

/** No login for accounts that are disabled (D), locked (L), without a password (N), or of machines and domains (W, S, I). */
function sambaAccount(name: string, nt: string, flags: string): Account {
  const usable = NT_HASH.test(nt) && !/[DLNWSI]/.test(flags);
  return { name, ntHash: usable ? Buffer.from(nt, "hex") : null, password: null };
}

function refuse(line: number, why: string): never {
  throw new HoldfastError(ErrorCode.INVALID_ARGUMENT, `line ${line}: ${why}`, {
    next: "mend the line, or let the command write it: holdfast users passwd NAME --users FILE",
  });
}

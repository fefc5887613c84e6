import { randomBytes } from "node:crypto";
import { hashPassword, ntHash, tokenDigest } from "../../protocols/users/passwords.js";
import { readUsersFile } from "../../protocols/users/read-file.js";
import {
  checkLabel,
  checkName,
  parseUsers,
  plainName,
  type User,
  withAccount,
  withoutToken,
  withoutUser,
  withToken,
} from "../../protocols/users/users-file.js";
import { usageError, type CliContext } from "../context.js";
import { EXIT } from "../exit-codes.js";
import { printListing, type Column } from "../output.js";
import { newPassword } from "./users-password.js";
import { editUsersFile } from "./users-edit.js";

/** Options of `holdfast users passwd`. */
export interface PasswordOptions {
  readonly users: string;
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
  const principal = options.principal === undefined ? {} : { principal: options.principal };
  if (options.disable === true) {
    editUsersFile(options.users, (text) =>
      withAccount(withoutToken(known(text, name, options.users), name), {
        name,
        ntHash: null,
        password: null,
        ...principal,
      }),
    );
    return EXIT.ok;
  }
  const text = await newPassword(name);
  const account = {
    name,
    ntHash: ntHash(text),
    password: await hashPassword(text, randomBytes(16)),
    ...principal,
  };
  editUsersFile(options.users, (before) => withAccount(before, account), { mayMake: true });
  context.say(`${name} has a new password in ${options.users}`);
  return EXIT.ok;
}

/** `holdfast users token NAME LABEL`: the token on standard output, for the only time. */
export async function addToken(
  context: CliContext,
  name: string,
  label: string,
  options: { readonly users: string; readonly remove?: boolean },
): Promise<number> {
  checkLabel(label);
  if (options.remove === true) {
    editUsersFile(options.users, (text) => {
      const { tokens } = parseUsers(known(text, name, options.users)).get(plainName(name)) as User;
      if (!tokens.some((token) => token.label === label))
        throw usageError(
          `${name} has no token ${label}`,
          tokens.length === 0
            ? `holdfast users list --users ${options.users}`
            : `name one of ${tokens.map((token) => token.label).join(", ")}`,
        );
      return withoutToken(text, name, label);
    });
    return EXIT.ok;
  }
  const token = `hf_${randomBytes(24).toString("base64url")}`;
  editUsersFile(options.users, (text) =>
    withToken(known(text, name, options.users), name, { label, digest: tokenDigest(token) }),
  );
  context.out(token);
  return EXIT.ok;
}

/** `holdfast users remove NAME`. */
export async function removeUser(_context: CliContext, name: string, users: string): Promise<number> {
  editUsersFile(users, (text) => withoutUser(known(text, name, users), name));
  return EXIT.ok;
}

interface Row {
  readonly name: string;
  readonly principal: string;
  readonly smb: boolean;
  readonly webdav: boolean;
  readonly tokens: readonly string[];
}

const COLUMNS: readonly Column<Row>[] = [
  { title: "NAME", show: (row) => row.name },
  { title: "PRINCIPAL", show: (row) => row.principal },
  { title: "SMB", show: (row) => row.smb },
  { title: "WEBDAV", show: (row) => row.webdav },
  { title: "TOKENS", show: (row) => row.tokens.join(", ") },
];

/** `holdfast users list`. */
export async function listUsers(context: CliContext, file: string): Promise<number> {
  const read = await readUsersFile(file);
  const rows = [...(read?.users.values() ?? [])].map((user) => ({
    name: user.name,
    principal: user.principal,
    smb: user.ntHash !== null,
    webdav: user.password !== null || user.tokens.length > 0,
    tokens: user.tokens.map((token) => token.label),
  }));
  printListing(context, { kind: "UserList", columns: COLUMNS, rows, extra: { file }, empty: "nobody yet" });
  return EXIT.ok;
}

function known(text: string, name: string, file: string): string {
  if (parseUsers(text).has(plainName(name))) return text;
  throw usageError(`${file} has no user ${name}`, `holdfast users list --users ${file}`);
}

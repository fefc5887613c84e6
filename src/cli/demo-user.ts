import { randomBytes } from "node:crypto";
import { existsSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { editUsersFile } from "./commands/users-edit.js";
import { hashPassword, ntHash } from "../auth/users/passwords.js";
import { parseUsers, withAccount } from "../auth/users/users-file.js";

/** Beside the directories of the nodes. */
export const USERS_FILE = "users";
export const DEMO_PASSWORD_FILE = "demo-password";
export const DEMO_USER = "demo";

/**
 * A cluster on this host has one user from the start, so that a share can be mounted at once. Answers the password; null where
 * it was changed since.
 */
export async function demoPassword(data: string): Promise<string | null> {
  const users = join(data, USERS_FILE);
  const kept = join(data, DEMO_PASSWORD_FILE);
  if (existsSync(users)) {
    if (!existsSync(kept)) return null;
    const password = readFileSync(kept, "utf8").trim();
    const demo = parseUsers(readFileSync(users, "utf8")).get(DEMO_USER);
    return demo?.ntHash?.equals(ntHash(password)) === true ? password : null;
  }
  const password = randomBytes(9).toString("base64url");
  rmSync(kept, { force: true });
  writeFileSync(kept, `${password}\n`, { mode: 0o600 });
  const account = {
    name: DEMO_USER,
    ntHash: ntHash(password),
    password: await hashPassword(password, randomBytes(16)),
  };
  editUsersFile(users, (text) => withAccount(text, account), { mayMake: true });
  return password;
}

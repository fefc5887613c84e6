import { randomBytes } from "node:crypto";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { hashPassword, ntHash } from "../src/auth/users/passwords.js";
import { withAccount } from "../src/auth/users/users-file.js";

export const USER = "bench";
export const PASSWORD = "pass-word";

/** Writes a users file with that one user into `directory`; returns its path. */
export async function usersFile(directory: string): Promise<string> {
  const file = join(directory, "users");
  const account = {
    name: USER,
    ntHash: ntHash(PASSWORD),
    password: await hashPassword(PASSWORD, randomBytes(16)),
  };
  writeFileSync(file, withAccount("", account), { mode: 0o600 });
  return file;
}

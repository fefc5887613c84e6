import { isUtf8 } from "node:buffer";
import { createHash } from "node:crypto";
import { readFileSync, type Stats, statSync } from "node:fs";
import { open } from "node:fs/promises";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import { limits } from "../../wire/limits.js";
import { utf8OrLatin1 } from "../../wire/legacy-text.js";
import { quoted } from "../../wire/shell.js";
import { parseUsers, type User } from "./users-file.js";

/** A users file as it was read. */
export interface ReadUsers {
  readonly users: ReadonlyMap<string, User>;
  /** Tells whether two nodes have the same file; tells nothing of what is in it. */
  readonly digest: string;
  /** Changes with the file. */
  readonly version: string;
  /** Some lines are not UTF-8, and were read as Latin-1. */
  readonly latin1: boolean;
}

/** Mode bits: write for the group, read and write for others. Read for the group is an operator's choice, as for /etc/shadow. */
export const OPEN_TO_OTHERS = 0o026;

/**
 * Reads a users file; undefined when its version is still `version`. Throws HoldfastError with what to do
 * next.
 */
export async function readUsersFile(file: string, version = ""): Promise<ReadUsers | undefined> {
  const handle = await open(file, "r").catch((error: unknown) => unreadable(file, error));
  try {
    const stat = await handle.stat();
    if (fileVersionOf(stat) === version) return undefined;
    checkStat(file, stat);
    return parsed(file, stat, await handle.readFile());
  } finally {
    await handle.close();
  }
}

/** The same, for the CLI. */
export function readUsersFileSync(file: string): ReadUsers {
  try {
    const stat = statSync(file);
    checkStat(file, stat);
    return parsed(file, stat, readFileSync(file));
  } catch (error) {
    if (error instanceof HoldfastError) throw error;
    return unreadable(file, error);
  }
}

/** The text of a users file. Each line has its own encoding: some may come from an older system, others from the command. */
export function usersText(bytes: Buffer): string {
  const lines = bytes.toString("latin1").split(/(?<=[\r\n])/);
  return lines.map((line) => utf8OrLatin1(Buffer.from(line, "latin1"))).join("");
}

function unreadable(file: string, thrown: unknown): never {
  const { code, message } = thrown as NodeJS.ErrnoException;
  return reject(
    `users file ${file} cannot be read: ${code === "ENOENT" ? "it is not there" : message}`,
    code === "ENOENT"
      ? `make it with its first user: holdfast users passwd NAME --users ${quoted(file)}`
      : "let the node's user own it",
  );
}

function fileVersionOf(stat: Stats): string {
  return `${stat.ino}:${stat.size}:${stat.mtimeMs}:${stat.mode}`;
}

function checkStat(file: string, stat: Stats): void {
  if (!stat.isFile()) reject(`users file ${file} is not a regular file`, "name the file itself");
  if ((stat.mode & OPEN_TO_OTHERS) !== 0)
    reject(
      `users file ${file} is open to others (mode ${(stat.mode & 0o777).toString(8)}): what is in it lets them in as anybody`,
      `chmod 600 ${quoted(file)}, and give everybody a new password if others may have read it`,
    );
  if (stat.size > limits.usersFileBytesMax)
    reject(`users file ${file} has more than ${limits.usersFileBytesMax} bytes`, "remove users from it");
}

function parsed(file: string, stat: Stats, bytes: Buffer): ReadUsers {
  const text = usersText(bytes);
  return {
    users: usersOf(file, text),
    digest: digestOf(text),
    version: fileVersionOf(stat),
    latin1: !isUtf8(bytes),
  };
}

function usersOf(file: string, text: string): Map<string, User> {
  try {
    return parseUsers(text);
  } catch (thrown) {
    const error = HoldfastError.from(thrown);
    throw new HoldfastError(error.code, `users file ${file}, ${error.message}`, error.extras);
  }
}

function digestOf(text: string): string {
  return createHash("sha256").update(text).digest("hex").slice(0, 16);
}

function reject(message: string, next: string): never {
  throw new HoldfastError(ErrorCode.INVALID_ARGUMENT, message, { next });
}

import { createHmac } from "node:crypto";
import { formatHash, type PasswordHash } from "./passwords.js";
import { plainName, type Token, type User } from "./users-file.js";

/** A local user, authenticated by one credential. Its sessions last only as long as the user has that credential. */
export interface LoggedIn extends User {
  readonly by: "ntlm" | "password" | "token";
  /** Distinguishes it from the user's other credentials. A secret. */
  readonly credential: string;
}

export function byNtlm(user: User, ntHash: Buffer): LoggedIn {
  return { ...user, by: "ntlm", credential: ntHash.toString("hex") };
}

export function byPassword(user: User, password: PasswordHash): LoggedIn {
  return { ...user, by: "password", credential: formatHash(password) };
}

export function byToken(user: User, { digest }: Token): LoggedIn {
  return { ...user, by: "token", credential: digest };
}

/** Every way in which a user can log in. */
export function loginsOf(user: User): LoggedIn[] {
  const { ntHash, password, tokens } = user;
  return [
    ...(ntHash === null ? [] : [byNtlm(user, ntHash)]),
    ...(password === null ? [] : [byPassword(user, password)]),
    ...tokens.map((token) => byToken(user, token)),
  ];
}

/**
 * What a session keeps of its login: `source:name:MAC`. Lists and events show sessions, but never their resume tokens, and without
 * the token the MAC is of no use for guessing passwords.
 */
export function loginRecord(login: LoggedIn, resumeToken: Uint8Array): string {
  const mac = createHmac("sha256", resumeToken).update(`${login.credential} ${login.principal}`);
  return `${login.inCluster ? "cluster" : "file"}:${plainName(login.name)}:${mac.digest("base64url").slice(0, 22)}`;
}

/** The parts of a login record. */
export function parseLoginRecord(record: string): {
  readonly ofFile: boolean;
  readonly name: string;
  readonly mac: string;
} {
  const [source, name = "", mac = ""] = record.split(":");
  return { ofFile: source === "file", name, mac };
}

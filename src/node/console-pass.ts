import { createHmac, timingSafeEqual } from "node:crypto";
import type { Metadata } from "@grpc/grpc-js";
import { byPassword, type LoggedIn } from "../auth/users/logins.js";
import type { Users } from "../auth/users/users.js";

/** Longer than it takes to find another node, and than the clocks of hosts differ. Pages ask for a new one each minute. */
export const GOOD_FOR_MS = 5 * 60_000;

/** What a pass is good for: a page, the download of one file, or the console's own calls to the nodes. */
export type Purpose = "page" | `file ${string}` | "session";

/** Carries the pass for a session, where no certificate says that the caller is a node. */
export const SESSION_PASS = "holdfast-console-pass";

/**
 * Shows other nodes that this one has seen the user's password. They check it against the password's hash, which is the same at
 * all of them: no node has to be asked, and a new password ends it.
 */
export function passFor(user: LoggedIn, purpose: Purpose, untilMs: number): string {
  const until = String(untilMs);
  return [Buffer.from(user.name), Buffer.from(until), sealOf(user, purpose, until)]
    .map((part) => part.toString("base64url"))
    .join(".");
}

/** The user to whom a pass was given; null when it is none, is for another purpose, or has expired. */
export function holderOf(
  pass: string,
  purpose: Purpose,
  users: Pick<Users, "find">,
  nowMs: number,
): { readonly user: LoggedIn; readonly untilMs: number } | null {
  const [name = "", until = "", given] = pass.split(".").map((part) => Buffer.from(part, "base64url"));
  const found = users.find(String(name));
  const untilMs = Number(until);
  if (!found?.password || given === undefined || !(untilMs > nowMs)) return null;
  const user = byPassword(found, found.password);
  const seal = sealOf(user, purpose, String(until));
  return seal.length === given.length && timingSafeEqual(seal, given) ? { user, untilMs } : null;
}

/** The principal of the user for whom a console makes this call; null for any other call. */
export function consoleUserOf(
  call: { readonly metadata: Metadata },
  users: Pick<Users, "find">,
  nowMs: number,
): string | null {
  const [pass] = call.metadata.get(SESSION_PASS);
  return pass === undefined
    ? null
    : (holderOf(String(pass), "session", users, nowMs)?.user.principal ?? null);
}

/** A page's pass has no purpose in it, so that nodes of the previous version take it. */
function sealOf({ name, credential }: LoggedIn, purpose: Purpose, until: string): Buffer {
  const text = `console ${until} ${name}${purpose === "page" ? "" : `\0${purpose}`}`;
  return createHmac("sha256", credential).update(text).digest();
}

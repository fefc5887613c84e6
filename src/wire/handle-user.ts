import { domainClientOf } from "./domain-client.js";
import type { v1 } from "./index.js";

/** Who has opened a handle. All users of an NFS client share its session. */
export function userOf({ uid }: v1.IHandleRecord, session: v1.ISessionRecord | undefined): string {
  if (typeof uid === "number") return `uid:${uid}`;
  return domainClientOf(session)?.user ?? (session?.principal ?? "").replace(/^(user|sid):/, "");
}

/** The user with the client's name, such as `anna (desk-7)`; without a login, the client's name alone. */
export function clientOf(handle: v1.IHandleRecord, session: v1.ISessionRecord | undefined): string {
  const user = userOf(handle, session);
  const client = domainClientOf(session)?.host ?? (session?.clientName || `session ${handle.sessionId}`);
  return user === "" || user === "anonymous" ? client : `${user} (${client})`;
}

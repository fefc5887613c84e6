import type { v1 } from "./index.js";

/** A domain user's principal is a SID. The client name of an SMB session has the login's name too: `OFFICE\anna at HOST`. */
export function domainClientOf(
  session: Pick<v1.ISessionRecord, "principal" | "clientName"> | undefined,
): { readonly user: string; readonly host: string } | null {
  if (!session?.principal?.startsWith("sid:")) return null;
  const [, user, host = ""] = /^(.+?\\.+) at (.+)$/s.exec(session.clientName ?? "") ?? [];
  return user === undefined ? null : { user, host };
}

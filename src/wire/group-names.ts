/** With TLS, a group owns the names of keys and locks that begin with its name and a slash. */
import { ErrorCode, errorDetail } from "./errors.js";
import type { v1 } from "./index.js";

/** The group that would own this name; empty if it has no slash. */
export function prefixOf(name: string): string {
  const slash = name.indexOf("/");
  return slash < 0 ? "" : name.slice(0, slash);
}

/** The same for a name that is in use and for one that is not. */
export function privateNames(group: string): v1.IErrorDetail {
  return errorDetail(
    ErrorCode.PERMISSION_DENIED,
    `the locks and keys that begin with ${group}/ are private, and their group does not admit this certificate`,
    { next: "choose another name, or add the certificate to that group in tls.keyGroups of every node" },
  );
}

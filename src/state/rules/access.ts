import { access as Access } from "../../wire/access.js";
import type { v1 } from "../../wire/index.js";

export { Access };

const READ =
  Access.readData | Access.readEa | Access.readAttributes | Access.readControl | Access.synchronize;
const WRITE =
  Access.writeData |
  Access.appendData |
  Access.writeEa |
  Access.writeAttributes |
  Access.readControl |
  Access.synchronize;
const EXECUTE = Access.execute | Access.readAttributes | Access.readControl | Access.synchronize;

/** Every specific right. */
export const ALL_ACCESS = READ | WRITE | EXECUTE | Access.delete | Access.writeDac | Access.writeOwner;

/** Replaces generic rights by the specific ones that they stand for (semantics.md F1). */
export function specificAccess(desired: number): number {
  let access = desired & ALL_ACCESS;
  // The highest bit makes the number negative in 32-bit arithmetic; the test works on it all the same.
  if ((desired & Access.genericRead) !== 0) access |= READ;
  if ((desired & Access.genericWrite) !== 0) access |= WRITE;
  if ((desired & Access.genericExecute) !== 0) access |= EXECUTE;
  if ((desired & (Access.genericAll | Access.maximumAllowed)) !== 0) access |= ALL_ACCESS;
  // EXECUTE implies READ_DATA in what is granted.
  if ((access & Access.execute) !== 0) access |= Access.readData;
  return access;
}

/** Rights that neither need a cache nor harm one: an open for them alone leaves the leases of others as they are. */
const QUIET =
  Access.readAttributes |
  Access.writeAttributes |
  Access.readControl |
  Access.synchronize |
  Access.systemSecurity;

/** True for an open that leases have to reckon with. */
export function touchesContent(access: number): boolean {
  return (access & ~QUIET) !== 0;
}

/** The groups of rights that share modes are about. */
export const Group = { read: 1, write: 2, delete: 4 } as const;

/** Groups of an access mask; zero: attributes only, conflicts with nothing. */
export function accessGroups(access: number): number {
  return (
    ((access & (Access.readData | Access.execute)) !== 0 ? Group.read : 0) |
    ((access & (Access.writeData | Access.appendData)) !== 0 ? Group.write : 0) |
    ((access & Access.delete) !== 0 ? Group.delete : 0)
  );
}

/** What an open is granted. On a share with ACLs, MAXIMUM_ALLOWED and EXECUTE bring no more than the file's ACL allows. */
export function accessOf(
  open: Pick<v1.OpenHandle, "desiredAccess" | "maximalAccess" | "limitsAccess" | "systemSecurity">,
): number {
  const access = specificAccess(open.desiredAccess);
  const granted = open.limitsAccess ? access & (open.maximalAccess | Access.synchronize) : access;
  return open.systemSecurity ? granted | Access.systemSecurity : granted;
}

import { access } from "../wire/access.js";
import { WellKnownSid } from "../wire/sid.js";
import { AceFlag, type Descriptor } from "./descriptor.js";
import { DirectoryRight } from "./rights.js";

/**
 * The rights that a descriptor grants to a user with these SIDs (MS-DTYP 2.5.3.2). The first entry that names a right decides it,
 * so a request passes exactly if it asks for no other rights.
 */
export function grantedBy({ owner, dacl }: Descriptor, sids: ReadonlySet<string>): number {
  if (dacl === null) return access.all;
  // As in Samba. Holdfast never stores such a descriptor.
  if (dacl === undefined) return 0;
  const effective = dacl.filter(({ flags }) => (flags & AceFlag.INHERIT_ONLY) === 0);
  const isOwner = owner !== null && sids.has(owner);
  const limitsOwner = effective.some(({ sid }) => sid === WellKnownSid.OWNER_RIGHTS);
  let granted = isOwner && !limitsOwner ? access.readControl | access.writeDac : 0;
  let denied = 0;
  for (const { allow, mask, sid } of effective) {
    if (!sids.has(sid) && !(isOwner && sid === WellKnownSid.OWNER_RIGHTS)) continue;
    if (allow) granted |= mask & ~denied;
    else denied |= mask;
  }
  return granted & access.all;
}

/** The rights to a file that can come from its directory (MS-FSA 2.1.5.1.2.1). */
export const FROM_PARENT = access.delete | access.readAttributes;

/** Which of them do, given the rights to the directory. */
export function grantedByParent(parentRights: number): number {
  return (
    (parentRights & DirectoryRight.deleteChild ? access.delete : 0) |
    (parentRights & DirectoryRight.list ? access.readAttributes : 0)
  );
}

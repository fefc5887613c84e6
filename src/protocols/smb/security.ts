/** Security descriptors in QUERY_INFO and SET_INFO. The file node keeps and enforces them. */
import {
  ALL_PARTS,
  type Descriptor,
  decodeDescriptor,
  encodeDescriptor,
  Part,
  selectParts,
} from "../../acl/descriptor.js";
import { isAdministrator } from "../../auth/identity.js";
import type { AclMode } from "../../filenode/api.js";
import { WellKnownSid } from "../../wire/sid.js";
import type { Open } from "./model.js";
import type { Body, Request } from "./request.js";
import { uint32s } from "./rpc/ndr.js";
import { FILE_ALL_ACCESS } from "./wire/create.js";
import { SmbError } from "./wire/errors.js";
import { BACKUP_SECURITY_INFORMATION, outputResponse } from "./wire/messages.js";
import { STATUS_BUFFER_TOO_SMALL, STATUS_NOT_SUPPORTED } from "./wire/status.js";
import { admitFlags, FLAGS } from "./support.js";

/** What every file of a share without ACLs shows: its permissions are the share's. */
const WITHOUT_ACLS: Descriptor = {
  control: 0,
  owner: WellKnownSid.EVERYONE,
  group: WellKnownSid.EVERYONE,
  dacl: [{ allow: true, flags: 0, mask: FILE_ALL_ACCESS, sid: WellKnownSid.EVERYONE }],
};

/** Of the request's share. */
export function aclModeOf({ connection, tree }: Request): AclMode {
  return tree.share === null ? "off" : connection.server.node.aclMode(tree.share.name ?? "");
}

/** MS-SMB2 3.3.5.20.3 */
export async function querySecurity(
  request: Request,
  open: Open,
  information: number,
  maxOutput: number,
): Promise<Body> {
  const parts = partsOf(information);
  const data = encodeDescriptor(selectParts(await descriptorOf(request, open, parts), parts));
  if (maxOutput < data.length) throw new SmbError(STATUS_BUFFER_TOO_SMALL, uint32s(data.length));
  return outputResponse(data);
}

async function descriptorOf(request: Request, { handle }: Open, parts: number): Promise<Descriptor> {
  // A query for no part needs no READ_CONTROL.
  if (parts === 0 || aclModeOf(request) === "off") return WITHOUT_ACLS;
  const { stat } = await request.call({ stat: { handle, descriptor: true, descriptorParts: parts } });
  return decodeDescriptor(stat?.descriptor ?? new Uint8Array(0));
}

/** MS-SMB2 3.3.5.21.3 */
export async function setSecurity(
  request: Request,
  open: Open,
  information: number,
  descriptor: Buffer,
): Promise<void> {
  if (aclModeOf(request) === "off") throw new SmbError(STATUS_NOT_SUPPORTED);
  // A backup without a DACL does not ask for the NULL DACL.
  const keepsDacl =
    information & BACKUP_SECURITY_INFORMATION && decodeDescriptor(descriptor).dacl === undefined;
  const security = { descriptor, parts: partsOf(information) & ~(keepsDacl ? Part.DACL : 0) };
  await request.call({ setInfo: { handle: open.handle, security } }, { once: true });
}

function partsOf(information: number): number {
  const parts = admitFlags(FLAGS.securityInformation, information);
  return parts & BACKUP_SECURITY_INFORMATION ? ALL_PARTS : parts;
}

/** SeSecurityPrivilege. */
export function mayAccessAuditLists({ connection, session }: Request): boolean {
  return isAdministrator(connection.server.node.identityOf(session.user ?? { principal: "" }));
}

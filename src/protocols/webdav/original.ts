/** What a COPY, or a MOVE that has to copy, passes on of a file's permissions. */
import {
  AceFlag,
  Control,
  decodeDescriptor,
  type Descriptor,
  encodeDescriptor,
} from "../../acl/descriptor.js";
import { INHERITABLE } from "../../acl/inheritance.js";
import { IMPLICIT_SIDS } from "../../auth/identity.js";
import { isReadableByAll } from "../../modes/from-descriptor.js";
import { access } from "../../wire/access.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import type { v1 } from "../../wire/index.js";
import type { Exchange } from "./exchange.js";
import type { Info } from "./files.js";
import type { Place } from "./places.js";

/** True if the request is a move in which the file takes its permissions along. */
export function movesPermissions(exchange: Exchange, from: Place, to: Place): boolean {
  return exchange.method === "MOVE" && exchange.hasAcls(from) && exchange.hasAcls(to);
}

/** Null: the copy gets the permissions of any new file. `fileId`: that of the file whose content was read. */
export async function originalOf(
  exchange: Exchange,
  from: Place,
  { fileId, directory }: Info,
  to: Place,
): Promise<v1.IOriginal | null> {
  const [fromModes, toModes] = [from, to].map(({ share }) => exchange.server.node.aclMode(share) === "modes");
  const moved = movesPermissions(exchange, from, to);
  if (!moved && !(toModes && exchange.hasAcls(from))) return null;
  const seen = await exchange.files.permissions(from);
  if (seen !== null && seen.info?.fileId !== fileId)
    throw new HoldfastError(ErrorCode.SHARING_VIOLATION, `${from.path} was replaced while it was copied`);
  if (seen?.posix && toModes) return { posix: seen.posix, moved };
  const descriptor = seen?.descriptor ? decodeDescriptor(seen.descriptor) : null;
  if (descriptor !== null && !fromModes && !toModes)
    return {
      descriptor: encodeDescriptor(descriptor),
      moved,
      inherits: from.share !== to.share && inheritsForAll(descriptor),
    };
  // Modes and ACLs name users in different ways, so only "all" and "the caller alone" carry over.
  const isSearchable = !(directory && seen?.posix) || ((seen?.posix?.mode ?? 0) & 0o011) === 0o011;
  if (descriptor !== null && isReadableByAll(descriptor) && isSearchable) return null;
  return toModes ? { posix: { mode: 0o700 } } : { descriptor: forCallerAlone(exchange, !!directory), moved };
}

/** Such an entry leaves the choice of users to the share's lists, which do not move along. */
function inheritsForAll({ dacl }: Descriptor): boolean {
  return !!dacl?.some(
    ({ allow, flags, sid }) => allow && flags & AceFlag.INHERITED && IMPLICIT_SIDS.includes(sid),
  );
}

function forCallerAlone({ server, user }: Exchange, directory: boolean): Uint8Array {
  const [sid = ""] = server.node.identityOf(user).sids;
  const dacl = [{ allow: true, flags: directory ? INHERITABLE : 0, mask: access.all, sid }];
  return encodeDescriptor({ control: Control.PROTECTED, owner: null, group: null, dacl });
}

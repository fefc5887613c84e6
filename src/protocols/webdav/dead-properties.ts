/** The ACL's part in dead properties. They are stored beside the files, by path, where the file node checks nothing. */
import { grantedBy } from "../../acl/access-check.js";
import { decodeDescriptor } from "../../acl/descriptor.js";
import { idsOfIdentity, isAdministrator } from "../../auth/identity.js";
import { access } from "../../wire/access.js";
import { HoldfastError } from "../../wire/errors.js";
import type { Exchange } from "./exchange.js";
import type { Info } from "./files.js";
import { movesPermissions } from "./original.js";
import type { Place } from "./places.js";
import type { DeadProperty, Kept } from "./property-store.js";
import { sidsOf } from "../../modes/access-mask.js";
import { NOBODY } from "../../modes/rules.js";

/** Those of a file, if the user may read them. */
export async function readableProperties(
  exchange: Exchange,
  place: Place,
  info: Info,
): Promise<readonly DeadProperty[]> {
  const kept = await exchange.server.properties.read(place, info.directory ?? false);
  const properties = propertiesOf(exchange, kept, place, info);
  const isDenied =
    properties.length > 0 &&
    exchange.hasAcls(place) &&
    !(await exchange.files.aclGrants(place, access.readEa));
  return isDenied ? [] : properties;
}

/**
 * Properties outlast a file that another protocol removes, and any user may then create one of its name. So another file has them only
 * for users whom the first allowed to read them.
 */
export function propertiesOf(
  exchange: Exchange,
  { properties, setOn }: Kept,
  place: Place,
  info: Info,
): readonly DeadProperty[] {
  if (setOn === undefined || setOn.fileId === info.fileId || !exchange.hasAcls(place)) return properties;
  const identity = exchange.server.node.identityOf(exchange.user);
  const hasModes = exchange.server.node.aclMode(place.share) === "modes";
  const ids = hasModes ? (idsOfIdentity(identity) ?? NOBODY) : null;
  const sids = ids ? sidsOf(ids) : identity.sids;
  if (ids ? ids.uid === 0 : isAdministrator(identity)) return properties;
  try {
    const descriptor = decodeDescriptor(Buffer.from(setOn.descriptor, "base64"));
    return grantedBy(descriptor, new Set(sids)) & access.readEa ? properties : [];
  } catch (error) {
    if (error instanceof HoldfastError) return [];
    throw error;
  }
}

/** Stores them with the file that they are set on. */
export async function keepProperties(
  exchange: Exchange,
  place: Place,
  directory: boolean,
  kept: Kept,
): Promise<void> {
  const { files, server } = exchange;
  let setOn: Kept["setOn"];
  if (kept.properties.length > 0 && exchange.hasAcls(place)) {
    const [info, seen] = await Promise.all([files.stat(place), files.permissions(place)]);
    setOn = {
      fileId: info?.fileId ?? "",
      descriptor: Buffer.from(seen?.descriptor ?? []).toString("base64"),
    };
  }
  await files.changing(() => server.properties.write(place, directory, { ...kept, setOn }));
}

/** Gives a copy the properties of its source, as far as the user may read the one and write the other. */
export async function copyProperties(exchange: Exchange, from: Place, info: Info, to: Place): Promise<void> {
  const directory = info.directory ?? false;
  const properties = await readableProperties(exchange, from, info);
  if (
    properties.length === 0 &&
    (await exchange.server.properties.read(to, directory)).properties.length === 0
  )
    return;
  // A moved file is new, although the permissions that it has brought may not let the user write it.
  const isChecked = exchange.hasAcls(to) && !movesPermissions(exchange, from, to);
  if (isChecked && !(await exchange.files.aclGrants(to, access.writeEa))) return;
  await keepProperties(exchange, to, directory, { properties });
}

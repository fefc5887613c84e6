/** How descriptors come about: by inheritance (MS-DTYP 2.5.3.4), and by a client's change (MS-FSA 2.1.5.17). */
import { access } from "../wire/access.js";
import { WellKnownSid } from "../wire/sid.js";
import {
  type Ace,
  AceFlag,
  Control,
  type Descriptor,
  Part,
  ALL_PARTS,
  SACL_PARTS,
  saclEntries,
} from "./descriptor.js";
import { mapGeneric } from "./rights.js";

const { OBJECT_INHERIT, CONTAINER_INHERIT, NO_PROPAGATE_INHERIT, INHERIT_ONLY, INHERITED } = AceFlag;

/** The flags of an entry that applies to a directory and to everything in it. */
export const INHERITABLE = OBJECT_INHERIT | CONTAINER_INHERIT;

/** What a share's root has until it is given a descriptor. */
export const OPEN_TO_ALL: Descriptor = {
  control: Control.AUTO_INHERITED,
  owner: WellKnownSid.BUILTIN_ADMINISTRATORS,
  group: WellKnownSid.BUILTIN_USERS,
  dacl: [{ allow: true, flags: INHERITABLE, mask: access.all, sid: WellKnownSid.EVERYONE }],
};

type Owners = Pick<Descriptor, "owner" | "group">;

/** The descriptor of a new file or directory in `parent`. With nothing to inherit it is private to its owner, as on Windows. */
export function inherit(parent: Descriptor, { owner, group }: Owners, directory: boolean): Descriptor {
  const control = parent.control & Control.AUTO_INHERITED;
  if (parent.dacl === null) return { control, owner, group, dacl: null };
  const inherited = inheritedAces(parent, { owner, group }, directory, control === 0 ? 0 : INHERITED);
  if (inherited.length > 0) return { control, owner, group, dacl: inherited };
  const sids = [...(owner === null ? [] : [owner]), WellKnownSid.LOCAL_SYSTEM];
  return {
    control: 0,
    owner,
    group,
    dacl: sids.map((sid) => ({ allow: true, flags: 0, mask: access.all, sid })),
  };
}

/** Replaces the inherited entries of `child` by those that `parent` passes on now. A protected DACL stays. */
export function reinherit(parent: Descriptor, child: Descriptor, directory: boolean): Descriptor {
  if (child.control & Control.PROTECTED || !child.dacl) return child;
  const explicit = child.dacl.filter(({ flags }) => (flags & INHERITED) === 0);
  const dacl = [...explicit, ...inheritedAces(parent, child, directory, INHERITED)];
  return { ...child, control: Control.AUTO_INHERITED, dacl };
}

function inheritedAces(parent: Descriptor, owners: Owners, directory: boolean, mark: number): Ace[] {
  const unique = new Map<string, Ace>();
  for (const ace of parent.dacl ?? [])
    for (const { allow, flags, mask, sid } of passedOn(ace, owners, directory))
      unique.set([allow, flags, mask, sid].join(), { allow, flags: flags | mark, mask, sid });
  return [...unique.values()];
}

function passedOn(ace: Ace, { owner, group }: Owners, directory: boolean): Ace[] {
  const applies = (ace.flags & (directory ? CONTAINER_INHERIT : OBJECT_INHERIT)) !== 0;
  const onward = directory && (ace.flags & NO_PROPAGATE_INHERIT) === 0 ? ace.flags & INHERITABLE : 0;
  const template = onward === 0 ? [] : [{ ...ace, flags: onward | INHERIT_ONLY }];
  const sid =
    ace.sid === WellKnownSid.CREATOR_OWNER ? owner : ace.sid === WellKnownSid.CREATOR_GROUP ? group : ace.sid;
  if (!applies || sid === null) return template;
  const mask = mapGeneric(ace.mask);
  if (sid === ace.sid && mask === ace.mask) return [{ ...ace, flags: onward }];
  return [{ allow: ace.allow, flags: 0, mask, sid }, ...template];
}

/** The parts of `parts` that `given` has something for. An absent DACL counts as the NULL DACL. */
export function partsGiven(given: Descriptor, parts: number): number {
  const absent = (given.owner === null ? Part.OWNER : 0) | (given.group === null ? Part.GROUP : 0);
  return parts & ALL_PARTS & ~absent;
}

/** `present` with these parts taken from `given`. */
export function applyChange(present: Descriptor, given: Descriptor, parts: number): Descriptor {
  const changed = partsGiven(given, parts);
  const owner = changed & Part.OWNER ? given.owner : present.owner;
  const group = changed & Part.GROUP ? given.group : present.group;
  const next = { ...(changed & SACL_PARTS ? withSacl(present, given, changed) : present), owner, group };
  if ((changed & Part.DACL) === 0) return next;
  // Windows keeps AUTO_INHERITED only where the client also asks for it.
  const kept = given.control & Control.AUTO_INHERIT_REQ ? Control.AUTO_INHERITED : 0;
  const dacl = given.dacl?.map((ace) => ({ ...ace, mask: mapGeneric(ace.mask) })) ?? null;
  return { ...next, control: given.control & (Control.PROTECTED | kept), dacl };
}

function withSacl(present: Descriptor, given: Descriptor, parts: number): Descriptor {
  const described = (parts & Part.SACL ? given : present).sacl;
  const entries = [...saclEntries(given.sacl, parts), ...saclEntries(present.sacl, ~parts)];
  const hasSacl = described !== undefined || entries.length > 0;
  return { ...present, sacl: hasSacl ? { control: described?.control ?? 0, entries } : undefined };
}

/** Cuts an ACL down to what another one grants, without knowing who is in which group. */
import { access } from "../wire/access.js";
import { WellKnownSid } from "../wire/sid.js";
import { type Ace, AceFlag } from "./descriptor.js";
import { mapGeneric } from "./rights.js";

const { OBJECT_INHERIT, CONTAINER_INHERIT, NO_PROPAGATE_INHERIT, INHERIT_ONLY, INHERITED } = AceFlag;
const { EVERYONE, OWNER_RIGHTS } = WellKnownSid;

/** Tells whether an entry reaches one kind of file. */
type Scope = (ace: Ace) => boolean;

const scope =
  (set: number, clear: number): Scope =>
  ({ flags }) =>
    (flags & (set | clear)) === set;

const ITSELF = scope(0, INHERIT_ONLY);
/** A directory itself, its files and directories, and those further down. */
const OF_DIRECTORY = [
  ITSELF,
  ...[OBJECT_INHERIT, CONTAINER_INHERIT].flatMap((kind) => [
    scope(kind, 0),
    scope(kind, NO_PROPAGATE_INHERIT),
  ]),
];

const rightsOf = ({ mask }: Ace) => mapGeneric(mask) & access.all;

export interface Narrowed {
  readonly dacl: readonly Ace[];
  /** The SIDs that have lost a right. Empty: the ACL is unchanged. */
  readonly losers: readonly string[];
}

/**
 * The result grants no user a right that `dacl` or `limit` withholds, whatever his groups are, and passes none on. Both are of a file
 * with the same owner. It may grant less than both: `limit` may give a user by a group what `dacl` gives him by name.
 */
export function narrow(dacl: readonly Ace[], limit: readonly Ace[], directory: boolean): Narrowed {
  const kept: Ace[] = [];
  const denials = new Set<Ace>();
  const losers = new Set<string>();

  /** The rights of `ace` that `limit` gives its SID too. The denials that precede them there come along. */
  const confirmed = (ace: Ace, reaches: Scope): number => {
    const ahead: Ace[] = [];
    let granted = 0;
    for (const other of limit.filter(reaches)) {
      if (!other.allow) ahead.push(other);
      if (!other.allow || (other.sid !== ace.sid && other.sid !== EVERYONE)) continue;
      const rights = rightsOf(other) & rightsOf(ace) & ~granted;
      granted |= rights;
      for (const denial of ahead)
        if (rightsOf(denial) & rights & ~deniedTo(denial.sid, kept.filter(reaches))) denials.add(denial);
    }
    return granted;
  };

  for (const ace of dacl) {
    const scopes = ace.allow ? (directory ? OF_DIRECTORY : [ITSELF]).filter((reaches) => reaches(ace)) : [];
    const mask = scopes.reduce((rights, reaches) => rights & confirmed(ace, reaches), rightsOf(ace));
    if (mask === rightsOf(ace)) kept.push(ace);
    else {
      losers.add(ace.sid);
      if (mask !== 0 || ace.sid === OWNER_RIGHTS) kept.push({ ...ace, mask });
    }
  }
  const added = [...denials].map((denial) => ({ ...denial, flags: denial.flags & ~INHERITED }));
  // Without such an entry the owner could change the ACL.
  if (limitsOwner(limit) && !limitsOwner(kept))
    added.push({ allow: true, flags: 0, mask: 0, sid: OWNER_RIGHTS });
  for (const { sid } of added) losers.add(sid);
  return { dacl: [...added, ...kept], losers: [...losers] };
}

function deniedTo(sid: string, dacl: readonly Ace[]): number {
  return dacl.reduce((rights, ace) => rights | (!ace.allow && ace.sid === sid ? rightsOf(ace) : 0), 0);
}

function limitsOwner(dacl: readonly Ace[]): boolean {
  return dacl.some((ace) => ace.sid === OWNER_RIGHTS && ITSELF(ace));
}

/** What `holdfast files acl` makes of a descriptor. */
import { type Ace, AceFlag, Control, type Descriptor } from "../../acl/descriptor.js";
import { INHERITABLE, reinherit } from "../../acl/inheritance.js";

/** One `--allow` or `--deny`. */
export interface Grant {
  readonly allow: boolean;
  readonly sid: string;
  readonly mask: number;
}

export interface AclEdit {
  readonly grants: readonly Grant[];
  readonly removed: readonly string[];
  /** The entries apply to the directory alone. */
  readonly thisOnly: boolean;
  /** Absent: as it is. */
  readonly inherits?: boolean | undefined;
}

/**
 * A grant replaces the account's own entries of that type. Denials come first, and inherited entries last, as Windows orders them.
 * `parent`: needed only to turn inheritance on; null at the root.
 */
export function editAcl(
  present: Descriptor,
  edit: AclEdit,
  directory: boolean,
  parent: Descriptor | null,
): Descriptor {
  const flags = directory && !edit.thisOnly ? INHERITABLE : 0;
  const isReplaced = (ace: Ace) =>
    edit.removed.includes(ace.sid) ||
    edit.grants.some(({ sid, allow }) => sid === ace.sid && allow === ace.allow);
  const aces = present.dacl ?? [];
  const own = [
    ...aces.filter((ace) => !isInherited(ace) && !isReplaced(ace)),
    ...edit.grants.map((grant) => ({ ...grant, flags })),
  ];
  const inherited = edit.inherits === false ? [] : aces.filter(isInherited);
  const isProtected =
    edit.inherits === undefined ? (present.control & Control.PROTECTED) !== 0 : !edit.inherits;
  const edited = {
    ...present,
    control: Control.AUTO_INHERITED | (isProtected ? Control.PROTECTED : 0),
    dacl: [...own.filter(({ allow }) => !allow), ...own.filter(({ allow }) => allow), ...inherited],
  };
  return edit.inherits && parent !== null ? reinherit(parent, edited, directory) : edited;
}

export function isInherited({ flags }: Ace): boolean {
  return (flags & AceFlag.INHERITED) !== 0;
}

/**
 * The permissions of what is restored, whether from a snapshot or from a backup: no user may do more with it than both the old tree
 * and the present one allow. The rule reads and changes no file.
 */
import { isDeepStrictEqual } from "node:util";
import { type Ace, AceFlag, Control, type Descriptor } from "../../acl/descriptor.js";
import { OPEN_TO_ALL, reinherit } from "../../acl/inheritance.js";
import { narrow } from "../../acl/narrowing.js";
import { type Labels, PERMISSIONS, S_ISVTX } from "../../modes/rules.js";
import { WellKnownSid } from "../../wire/sid.js";

export type Protection = "modes" | "acls" | null;

export interface Permissions {
  readonly type: "directory" | "link" | "other";
  readonly labels: Labels;
  /** Null on a share without ACLs, and for a symbolic link, FIFO or socket. */
  readonly descriptor: Descriptor | null;
}

export interface Directory extends Permissions {
  readonly path: string;
}

/** The directories above an entry, from the share's root down. */
export interface Ancestors {
  readonly old: readonly Directory[];
  /** Of the place that it is restored to. */
  readonly present: readonly Directory[];
  /** Of its old path in the present tree, if it is restored elsewhere. `impliedNow` stands for one that has gone. */
  readonly originals?: readonly Directory[] | undefined;
}

/** A file of the old tree under a name that it has now. */
export interface Survivor {
  readonly permissions: Permissions;
  readonly above: readonly Directory[];
}

/** What the present tree has of a file that is restored. */
export interface Existing {
  /** The file that it replaces. */
  readonly replaced?: Permissions | undefined;
  /** The file that has its old name, if it gets another. */
  readonly original?: Permissions | undefined;
  readonly renamed?: readonly Survivor[] | undefined;
}

/** What the rule has to say about one or more files. */
export interface Notice {
  /**
   * `narrowed`: the accounts do not get their old access back. `withheld`: they get less than the present tree would give them.
   * `widened`: they gain access by `force`.
   */
  readonly kind: "narrowed" | "withheld" | "widened";
  /** Each is a SID, `uid:NUMBER`, `gid:NUMBER` or `others`. */
  readonly accounts: readonly string[];
  /** The first of them. */
  readonly file: string;
  files: number;
}

export const ADMITS_MORE = "has another owner than it had, or lets more users in";
export const LENDS_OTHER_RIGHTS =
  "it has another owner now, and a symbolic link lends the rights of its owner";

const SEARCH = 0o111;

/** Lives for one restore. With `force`, everything gets its old permissions. */
export class RestoreRule {
  private readonly noted = new Map<string, Notice>();

  constructor(
    readonly protection: Protection,
    private readonly force: boolean,
  ) {}

  get notices(): Notice[] {
    return [...this.noted.values()];
  }

  /**
   * Null if `file`, the last of the present directories, may be filled; else the path of the directory that forbids it. With modes,
   * a file is often private only by a directory above it, and a user may have put another in the place of that. With ACLs, a file's
   * own decides.
   */
  obstacle(file: string, { old, present, originals = [] }: Ancestors): string | null {
    if (this.protection !== "modes") return null;
    for (const { path, labels } of [...old, ...originals]) {
      const now = present.find((each) => each.path === path);
      const isTakenOver = now && path !== "" && ![labels.uid, 0].includes(now.labels.uid);
      if (!isTakenOver && present.some((each) => newcomers(each.labels, labels).length === 0)) continue;
      if (!this.force) return path;
      const admitted = newcomers((now ?? present.at(-1))?.labels ?? labels, labels);
      this.note("widened", file, isTakenOver ? [...admitted, `uid:${now.labels.uid}`] : admitted);
      break;
    }
    return null;
  }

  /** What a directory that has gone from its old place would have there today. `ancestors` are those above it. */
  impliedNow(old: Directory, { old: before, originals }: Ancestors): Directory {
    if (old.descriptor === null || originals === undefined) return old;
    return { ...old, descriptor: inheritedNow(old.descriptor, lastAcl(before), lastAcl(originals), true) };
  }

  /** What `file` gets in place of its `old` permissions; null if it cannot be restored. */
  permissionsOf(
    file: string,
    old: Permissions,
    ancestors: Ancestors,
    { replaced, original, renamed = [] }: Existing,
  ): Permissions | null {
    const { descriptor, type } = old;
    const isDirectory = type === "directory";
    const ofItsKind = (each?: Permissions) =>
      each && (each.type === "directory") === isDirectory ? [each] : [];
    const named = [...ofItsKind(replaced), ...ofItsKind(original)];
    let gainers: readonly string[] = [];
    let narrowed = old;
    if (this.protection === "modes")
      for (const { labels } of [...named, ...renamed.map((each) => reachable(each, ancestors.present))]) {
        gainers = [...gainers, ...gainersByModes(narrowed.labels, labels)];
        narrowed = { ...old, labels: withinModes(narrowed.labels, labels) };
      }
    else if (descriptor !== null) {
      const [before, now] = [lastAcl(ancestors.old), lastAcl(ancestors.present)];
      const inheritedIn = (directory: Descriptor) => inheritedNow(descriptor, before, directory, isDirectory);
      const limits = named.flatMap((each) => each.descriptor ?? []);
      const inherits = limits.length === 0;
      if (inherits) limits.push(inheritedIn(now));
      if (ancestors.originals && ofItsKind(original).length === 0)
        limits.push(inheritedIn(lastAcl(ancestors.originals)));
      limits.push(...renamed.flatMap(({ permissions }) => permissions.descriptor ?? []));
      let result = descriptor;
      for (const limit of limits) {
        const within = withinAcl(result, limit, isDirectory);
        result = within.descriptor;
        gainers = [...gainers, ...within.gainers];
        if (!this.force && inherits && limit === limits[0] && !isDeepStrictEqual(before.dacl, now.dacl))
          this.note("withheld", file, within.withheld);
      }
      narrowed = { ...old, descriptor: result };
    }
    if (!this.force && type === "link" && narrowed.labels.uid !== old.labels.uid) return null;
    // The mode of a link means nothing.
    if (type === "link" && narrowed.labels.uid === old.labels.uid) return old;
    this.note(this.force ? "widened" : "narrowed", file, gainers);
    return this.force ? old : narrowed;
  }

  private note(kind: Notice["kind"], file: string, all: readonly string[]): void {
    if (all.length === 0) return;
    const accounts = [...new Set(all)].sort();
    const key = [kind, ...accounts].join();
    const notice = this.noted.get(key) ?? { kind, accounts, file, files: 0 };
    notice.files += 1;
    this.noted.set(key, notice);
  }
}

const classesOf = ({ mode }: Labels) => ({
  owner: (mode >> 6) & 7,
  group: (mode >> 3) & 7,
  others: mode & 7,
});

/** Who may do more under `labels` than under `limit`. An owner may do anything, since he can change the mode. */
function gainersByModes(labels: Labels, limit: Labels): string[] {
  const [given, most] = [classesOf(labels), classesOf(limit)];
  const hasOwner = labels.uid === limit.uid;
  // Under another group, a user of either class may be in either class of the limit.
  const mostOf = (bits: number) => (labels.gid === limit.gid ? bits : most.group & most.others);
  const gains: [string, boolean | number][] = [
    [`uid:${labels.uid}`, labels.uid !== 0 && (!hasOwner || given.owner & ~most.owner)],
    [`uid:${limit.uid}`, limit.uid !== 0 && !hasOwner && (given.group | given.others) & ~most.owner],
    [`gid:${labels.gid}`, given.group & ~mostOf(most.group)],
    ["others", given.others & ~mostOf(most.others)],
  ];
  return gains.flatMap(([account, rights]) => (rights ? [account] : []));
}

/** Who may look names up in a directory with `labels`, and not in one with `limit`. */
function newcomers(labels: Labels, limit: Labels): string[] {
  if ((limit.mode & SEARCH) === SEARCH) return [];
  return gainersByModes({ ...labels, mode: labels.mode & SEARCH }, limit);
}

/** A file's modes, less the users whom a directory above it keeps out and none of `present` does. */
function reachable({ permissions, above }: Survivor, present: readonly Directory[]): Permissions {
  const closed = above.filter(({ labels }) =>
    present.every((each) => newcomers(each.labels, labels).length > 0),
  );
  let { mode, uid } = permissions.labels;
  const { gid } = permissions.labels;
  for (const { labels } of closed) {
    const admitsGroup = labels.gid === gid && (labels.mode & 0o010) !== 0;
    mode &= admitsGroup ? ~0o007 : ~0o077;
    if (labels.uid !== uid && !admitsGroup) uid = 0;
  }
  return { ...permissions, labels: { mode, uid, gid } };
}

const lastAcl = (directories: readonly Directory[]): Descriptor =>
  directories.at(-1)?.descriptor ?? OPEN_TO_ALL;

/** Of two owners neither may have the file, so it becomes root's. */
function withinModes(old: Labels, limit: Labels): Labels {
  if (gainersByModes(old, limit).length === 0) return old;
  const both = classesOf({ ...old, mode: old.mode & limit.mode });
  const hasOwner = old.uid === limit.uid;
  const most = (hasOwner ? 7 : both.owner) & (old.gid === limit.gid ? 7 : both.group & both.others);
  const bits = (both.owner << 6) | ((both.group & most) << 3) | (both.others & most);
  return {
    mode: (old.mode & ~PERMISSIONS) | (limit.mode & S_ISVTX) | bits,
    uid: hasOwner ? old.uid : 0,
    gid: limit.gid,
  };
}

/** The NULL DACL allows everything. */
function entriesOf({ dacl }: Descriptor): readonly Ace[] {
  return (dacl === null ? OPEN_TO_ALL.dacl : dacl) ?? [];
}

/** What a file would have today, had it stayed in a directory whose ACL has changed from `before` to `now`. */
function inheritedNow(old: Descriptor, before: Descriptor, now: Descriptor, directory: boolean): Descriptor {
  const from = (parent: Descriptor, dacl: readonly Ace[]) =>
    reinherit({ ...parent, dacl: entriesOf(parent) }, { ...old, dacl }, directory);
  if (old.control & Control.PROTECTED) return old;
  if (old.control & Control.AUTO_INHERITED) return from(now, entriesOf(old));
  if (isDeepStrictEqual(before.dacl, now.dacl)) return old;
  // Such an ACL does not mark what it has inherited.
  const passedOn = entriesOf(from(before, []));
  const isInherited = ({ allow, sid }: Ace) => passedOn.some((ace) => ace.allow === allow && ace.sid === sid);
  return from(
    now,
    entriesOf(old).filter((ace) => !isInherited(ace)),
  );
}

/** `gainers` would get more by `old` than by `limit`, and `withheld` the other way round. Of two owners neither may have the file. */
function withinAcl(
  old: Descriptor,
  limit: Descriptor,
  directory: boolean,
): { descriptor: Descriptor; gainers: readonly string[]; withheld: readonly string[] } {
  const hasOwner = old.owner === limit.owner;
  const named = (each: Descriptor) =>
    entriesOf(each).map((ace) =>
      !hasOwner && ace.sid === WellKnownSid.OWNER_RIGHTS ? { ...ace, sid: each.owner ?? ace.sid } : ace,
    );
  const gainers = [
    ...narrow(named(old), named(limit), directory).losers,
    ...(hasOwner || old.owner === null ? [] : [old.owner]),
  ];
  const { dacl, losers: withheld } = narrow(named(limit), named(old), directory);
  const owner = hasOwner ? old.owner : WellKnownSid.BUILTIN_ADMINISTRATORS;
  const result = gainers.length === 0 ? old : { ...old, owner, dacl };
  if (
    ((old.control | limit.control) & Control.PROTECTED) === 0 ||
    (result === old && old.control & Control.PROTECTED)
  )
    return { descriptor: result, gainers, withheld };
  // The next change of its directory must not open a file that was taken out of inheritance.
  const explicit = entriesOf(result).map((ace) => ({ ...ace, flags: ace.flags & ~AceFlag.INHERITED }));
  return {
    descriptor: { ...result, control: result.control | Control.PROTECTED, dacl: explicit },
    gainers,
    withheld,
  };
}

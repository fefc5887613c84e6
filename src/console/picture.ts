/** What the console shows of a cluster at one moment. The page in `page/` is drawn from it, and shares these types. */
export interface Picture {
  readonly cluster: string;
  /** Unix time of the picture. */
  readonly atMs: number;
  /** A sentence on how the cluster is, and what follows from it. */
  readonly headline: string;
  readonly lead: string;
  /** The list that `status` prints, the worst first. */
  readonly conditions: readonly ConditionView[];
  readonly nodes: readonly NodeView[];
  /** Null if the cluster has none. `warning`: no host holds it, or several do. */
  readonly virtualIp: { readonly address: string; readonly warning: string | null } | null;
  readonly shares: readonly ShareView[];
  /** Changes with the settings of any share. */
  readonly sharesDigest: string;
  /** Of the nodes that respond and have a domain. */
  readonly domains: readonly DomainView[];
  readonly waits: readonly WaitView[];
  readonly moves: readonly MoveView[];
  readonly groups: readonly GroupView[];
  readonly lanes: readonly Lane[];
  /** False: nothing can be changed. */
  readonly quorum: boolean;
  /** False for a cluster of coordinators alone. */
  readonly hasFiles: boolean;
  /** Why the viewer may not change the cluster; empty for an operator. */
  readonly forbidden: string;
}

export interface ConditionView {
  readonly code: string;
  readonly severity: string;
  readonly subject: string;
  readonly text: string;
  readonly next: string;
  /** The nodes that report it; none for a condition of the cluster. */
  readonly nodes: readonly string[];
}

export interface NodeView {
  readonly name: string;
  readonly state: "up" | "drained" | "down";
  readonly leads: boolean;
  readonly holdsVirtualIp: boolean;
  /** Those that it holds, if the cluster has several. */
  readonly virtualIps?: readonly string[];
  /** Null for a node that does not respond. */
  readonly sessions: number | null;
  readonly files: number | null;
  readonly syncMs: number | null;
  readonly behind: number | null;
  readonly upMs: number | null;
  /** What is wrong, in words; empty when nothing is. */
  readonly problem: string;
  /** Where it serves a console itself; empty when it does not. */
  readonly console: string;
}

/** The servers of one service, among which its resume keys move. */
export interface GroupView {
  readonly name: string;
  readonly servers: readonly ServerView[];
  /** The latest first. */
  readonly moves: readonly KeyMoveView[];
}

export interface KeyMoveView {
  readonly id: string;
  readonly atMs: number;
  readonly text: string;
  /** As `holdfast failovers` prints it. */
  readonly pause: string;
}

/** A holder or a server whose renewal is overdue. */
export interface Silence {
  /** Null if the leader was not reached, which alone knows it. */
  readonly expiresInMs: number | null;
}

/** A foreign file server. */
export interface ServerView {
  readonly name: string;
  readonly address: string;
  readonly state: NodeView["state"];
  /** How many resume keys it owns. */
  readonly keys: number;
  readonly silence: Silence | null;
  /** The peers that cannot forward requests to it, each with its cause. */
  readonly unreachableFrom: readonly { readonly peer: string; readonly cause: string }[];
}

/** A share, and the addresses of a node that serves it; an address is empty where that protocol is off. */
export interface ShareView {
  readonly name: string;
  readonly mounts: readonly MountView[];
  /** What `status` says of it besides its mounts. */
  readonly warnings: readonly ShareWarning[];
  readonly smbAddress: string;
  /** Also empty for a share without exports. */
  readonly nfsAddress: string;
  readonly webdavUrl: string;
  /** The gRPC addresses of its nodes, and whether those ask for a certificate. */
  readonly endpoints: readonly string[];
  readonly hasTls: boolean;
  /** It is served only over encrypted connections. */
  readonly encrypt: boolean;
}

export interface ShareWarning {
  readonly text: string;
  /** The nodes that give it; none if all do. */
  readonly nodes: readonly string[];
}

/** A share's storage as one host has it mounted. */
export interface MountView {
  readonly node: string;
  readonly path: string;
  /** As in `ShareState`, or "unknown" for a node that does not respond. */
  readonly health: string;
  readonly problem: string;
}

/** A user or a group. `sid` is empty where the account was not given by one. */
export interface Named {
  readonly name: string;
  readonly sid: string;
}

/** What operators see of a share. */
export interface ShareDefinition {
  readonly name: string;
  /** Changes with its settings. */
  readonly version: string;
  /** Its entry of `shares` in docs/reference/configuration.md. */
  readonly settings: Readonly<Record<string, unknown>>;
  /** Null: all. */
  readonly users: readonly Named[] | null;
  readonly writers: readonly Named[] | null;
  /** Why it is not served; empty if it is. */
  readonly withheld: string;
  /** It is in the configuration file, and the cluster's settings count in place of those. */
  readonly overridesFile: boolean;
}

export interface SpaceView {
  readonly share: string;
  readonly totalBytes: number;
  readonly availableBytes: number;
}

export interface ShareChange extends Partial<PermissionsView> {
  readonly action: "add" | "set" | "reset" | "remove";
  readonly name: string;
  /** A line for each field that changes, as `holdfast shares set --set` takes it. */
  readonly settings: string;
  /** With "add": what is done if the directory does not exist. Otherwise the share is rejected. */
  readonly ifMissing?: "create" | "";
  /** Of the share as the dialog showed it. */
  readonly version?: string;
  /** Of the consequences that were confirmed. */
  readonly hash?: string;
}

/** The share roots, or the directories in one directory below them. */
export interface DirectoriesView {
  readonly directories: readonly DirectoryView[];
  /** There are more. */
  readonly truncated: boolean;
  /** With the roots: what to do, if none has room for a share. */
  readonly advice: string;
}

export interface DirectoryView {
  readonly path: string;
  /** The share that has it; empty if none has. */
  readonly share: string;
}

export interface ShareChanged {
  readonly warnings: readonly string[];
}

/** The domain as one node uses it; see `DomainState`. */
export interface DomainView {
  readonly node: string;
  readonly name: string;
  readonly kerberos: readonly string[];
  readonly winbind: boolean;
  readonly problems: readonly string[];
}

/** A blocked client, and the clients that block it. */
export interface WaitView {
  readonly key: string;
  readonly session: string;
  readonly who: string;
  readonly file: string;
  readonly why: string;
  readonly sinceMs: number;
  readonly holders: readonly Holder[];
}

export interface Holder {
  readonly handle: string;
  readonly who: string;
}

/** Sessions or keys that went from one owner to others, the transfer of a named lock, or a loss of the quorum. */
export interface MoveView {
  readonly id: string;
  readonly atMs: number;
  /** Of a loss of the quorum: when it was back. */
  readonly untilMs?: number;
  /** The former owners. */
  readonly from: readonly string[];
  /** What happened: "n3 failed". */
  readonly what: string;
  readonly where: string;
  readonly cause: string;
  readonly pauseMs: number;
  /** As `holdfast failovers` prints it. */
  readonly pause: string;
  readonly phases: readonly Phase[];
  /** Of the transfer of one resume key. */
  readonly key?: string;
  /** Absent once the move is done. */
  readonly unfinished?: Unfinished | undefined;
}

/** An operation that runs, or has ended before it was done. */
export interface Unfinished {
  /** "running", "failed" or "cancelled". */
  readonly state: string;
  readonly error: string;
}

export interface Phase {
  readonly kind: "wait" | "elect" | "margin" | "move";
  readonly ms: number;
  readonly time: string;
  readonly says: string;
}

/** What a node was in the last hour, in parts that follow each other. */
export interface Lane {
  readonly node: string;
  readonly parts: readonly { readonly fromMs: number; readonly toMs: number; readonly state: LaneState }[];
}

export type LaneState = "up" | "leads" | "away";

/** One open file in the list. */
export interface OpenFileView {
  readonly handle: string;
  readonly session: string;
  readonly file: string;
  readonly who: string;
  /** Of a domain user; else empty. */
  readonly sid: string;
  readonly from: string;
  /** From which its session was opened; empty if that was below cluster version 11. */
  readonly address: string;
  readonly protocol: "SMB" | "NFS" | "WebDAV" | "gRPC";
  /** The share mode. */
  readonly othersMay: string;
  /** The caching level, such as "RH"; empty without a lease or oplock. */
  readonly lease: string;
  /** The first byte-range locks, and how many there are. */
  readonly locks: readonly string[];
  readonly lockCount: number;
  readonly node: string;
  readonly sinceMs: number;
  /** Those who wait for it. */
  readonly waiting: readonly string[];
}

/** A part of the list of open files. */
export interface OpenFilesPage {
  readonly files: readonly OpenFileView[];
  /** The number of the first one, from zero on. */
  readonly from: number;
  /** How many there are. */
  readonly found: number;
  /** How many are open, whatever was searched. */
  readonly total: number;
  /** When the newest was opened, in the cluster's time; asked for again, the list gets no newer ones. */
  readonly upTo: number;
  /** How many were left out as newer. */
  readonly newer: number;
  /** False: more are open than are looked through. */
  readonly whole: boolean;
}

/** The first of the named locks and resume keys that a search has found, and how many there are. */
export interface LocksAndKeys {
  readonly locks: readonly LockView[];
  readonly locksFound: number;
  readonly keys: readonly KeyView[];
  readonly keysFound: number;
}

export interface LockView {
  /** As `holdfast transfer --lock` takes it. */
  readonly name: string;
  /** The first of each, and how many there are. */
  readonly holders: readonly PartyView[];
  readonly holderCount: number;
  readonly waiters: readonly PartyView[];
  readonly waiterCount: number;
}

export interface PartyView {
  readonly who: string;
  /** By which an operator closes its claim. */
  readonly handle: string;
  readonly silence: Silence | null;
  readonly value: string;
  readonly token: number;
  readonly tags: readonly string[];
}

export interface KeyView {
  readonly name: string;
  readonly owner: string;
  readonly group: string;
  readonly isOrphaned: boolean;
  readonly epoch: number;
  /** The beginning of its state if that is text, and the size of the whole. */
  readonly value: string;
  readonly size: string;
  /** Empty if it has none. */
  readonly alarm: string;
  /** The server that has asked the owner for it; empty if none has. */
  readonly wantedBy: string;
  /** `unresolved`: why its owner could not settle it; empty while it runs. */
  readonly effect: { readonly intent: string; readonly unresolved: string } | null;
}

/** An entry of a directory. */
export interface EntryView {
  readonly name: string;
  readonly folder: boolean;
  readonly size: number;
  readonly changedMs: number;
  /** On a share with modes. */
  readonly permissions?: PermissionsView;
}

export interface DirectoryListing {
  readonly entries: EntryView[];
  readonly more: boolean;
  /** Of the directory itself, on a share with modes. */
  readonly permissions?: PermissionsView;
  /** Whether its share has snapshots, from which the viewer may restore. */
  readonly hasSnapshots?: boolean;
}

/** As shown or typed. In a `ShareChange` that turns modes on, they are for the share's root. */
export interface PermissionsView {
  readonly owner: string;
  readonly group: string;
  readonly mode: string;
}

export interface TreeChanged {
  readonly summary: string;
  readonly skipped: readonly { readonly file: string; readonly why: string }[];
  readonly warnings: readonly string[];
}

/** A line of the response to a walk, if the request accepts `application/x-ndjson`. The last has its result or its error. */
export interface WalkLine {
  readonly progress?: string;
  readonly result?: TreeChanged;
  readonly error?: string;
}

export interface AclView {
  readonly owner: Named | null;
  readonly group: Named | null;
  readonly inherits: boolean;
  /** Null is the NULL DACL, which allows everything. */
  readonly entries: readonly AceView[] | null;
}

export interface AceView {
  readonly allow: boolean;
  readonly account: Named;
  readonly rights: string;
  readonly appliesTo: string;
  readonly inherited: boolean;
}

/** A file or directory as a snapshot has it. */
export interface VersionView {
  readonly path: string;
  readonly snapshotMs: number;
  readonly size: number;
}

/** The latest audit lines of all nodes. */
export interface AuditView {
  /** The newest first. */
  readonly lines: readonly AuditLine[];
  /** The nodes whose logs were read, those that write none, and why the others were not read. */
  readonly read: readonly string[];
  readonly off: readonly string[];
  readonly problems: readonly string[];
}

export interface AuditLine {
  readonly atMs: number;
  readonly node: string;
  readonly user: Named;
  readonly protocol: string;
  readonly address: string;
  readonly action: string;
  /** The file, or what an operator's action names. */
  readonly target: string;
  readonly result: string;
  readonly error: string;
}

/** What an action would do, as its dialog shows it. */
export interface Consequences {
  readonly facts?: readonly (readonly [string, string])[];
  /** If there are any, the action is not offered. */
  readonly blockers?: readonly string[];
  /** What clients or users lose or gain by it. */
  readonly harms?: readonly string[];
  /** What the button says. */
  readonly button?: string;
  /** The request carries it, and is rejected with the present consequences if those have another. */
  readonly hash: string;
}

/** A dialog that has nothing but consequences. */
export interface Plan extends Consequences {
  readonly title: string;
  readonly facts: readonly (readonly [string, string])[];
  readonly needsReason?: boolean;
  readonly button: string;
  /** What the page says once the action is accepted. */
  readonly done: string;
}

export interface Change {
  readonly kind:
    | "drain"
    | "take-back"
    | "lead"
    | "move"
    | "close"
    | "close-now"
    | `${"transfer" | "force"}-${"key" | "lock"}`;
  /** The name of a node, a key or a lock, a session's number or a handle's id. */
  readonly target: string;
  readonly reason: string;
  /** From the plan that was shown. */
  readonly hash: string;
  /** Made when the dialog opens, so that a repeated request is applied once. */
  readonly id: string;
}

/** A user of SMB and WebDAV. */
export interface UserView {
  readonly name: string;
  /** As a share's `users` names the user. */
  readonly principal: string;
  /** Whether the user has a password for SMB, and one for WebDAV and the console. */
  readonly smb: boolean;
  readonly password: boolean;
  /** Their labels. */
  readonly tokens: readonly string[];
  readonly groups: readonly string[];
  readonly ids: { readonly uid: number; readonly gid: number } | null;
  readonly groupIds: readonly { readonly name: string; readonly gid: number }[];
  readonly inCluster: boolean;
  readonly inFile: boolean;
}

export interface UserChange {
  readonly action:
    | "add"
    | "passwd"
    | "disable"
    | "remove"
    | `${"add" | "remove"}-${"token" | "group"}`
    | "set-ids"
    | "set-gid";
  /** The user; of "set-gid", the group. */
  readonly name: string;
  /** The password, the token's label, the group, `UID:GID` or the gid. */
  readonly value: string;
  /** Of the consequences that were confirmed. */
  readonly hash: string;
}

export interface UserChanged {
  /** After "add-token"; it is stored only as a digest. */
  readonly token: string;
}

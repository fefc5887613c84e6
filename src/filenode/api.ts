import type { Exposure, Ingress } from "../access/exposure.js";
import type { Accounts } from "../auth/accounts.js";
import type { Identity } from "../auth/identity.js";
import type { PathProperties } from "../vfs/metadata.js";
import type { NameLog } from "../vfs/name-log.js";
import type { Trail } from "../runtime/audit.js";
import type { v1 } from "../wire/index.js";
import type { LockService } from "../wire/named-locks.js";
import type { ShareFeatures } from "../vfs/api.js";
import type { Credentials } from "../modes/rules.js";

export type { NodeLease } from "../runtime/api.js";
export type { Entry } from "../vfs/name-log.js";

/**
 * The interface of the file node. A protocol (`src/protocols`) opens a channel for a client connection, sends
 * it requests in the neutral form of files.proto and gets responses; nothing of a protocol leaks below.
 * Responses may come in any order; `notify` carries unsolicited messages.
 */
export interface FileNode {
  connect(peer: PeerInfo, notify: (response: v1.IFileResponse) => void): FileChannel;
  /** The live channel that a session is attached to here, if any: for unary RPCs. */
  channelOfSession(sessionId: number): FileChannel | undefined;
  /** Channels serve named locks too; this is for callers that have no other requests. */
  readonly locks: LockService;
  /** The shares that this node serves. */
  readonly shareNames: readonly string[];
  /** WebDAV's dead properties in a share. It authorizes nothing: use it for paths that a call of the client has just passed. */
  propertiesOf(share: string): PathProperties | undefined;
  /** Where NFS records the names of the files whose ids it tells. It authorizes nothing either. */
  nameLogOf(share: string): NameLog;
  /** The change attribute of a file that a call has just changed. */
  changeAttributeNow(): bigint;
  /** The identity of a peer now. Keep no copy: groups change. */
  identityOf(peer: Pick<PeerInfo, "principal" | "identity">): Identity;
  /** A session's peer has authenticated again and may be in other groups now. */
  identityChanged(sessionId: number): void;
  aclMode(share: string): AclMode;
  featuresOf(share: string): ShareFeatures;
  /** Names for SIDs, and SIDs for names. */
  readonly accounts: Accounts;
  /** What an identity, or a local principal, may do with a share here. Calls check it themselves: this is for telling clients. */
  rightOf(who: Identity | string, share: string): ShareRight;
  /** Calls that come with an `Ingress` check it themselves. */
  exposureOf(share: string): Exposure;
  /**
   * Reports each session that moves to this node before its client, which uses unary RPCs, knows that: with
   * the client's identity, and the request that would resume session and handles.
   */
  onUnattended(listener: (peer: PeerInfo, attach: v1.IAttachRequest) => void): void;
  /**
   * Reports changes in the shares, through any protocol and node; null: some were missed. The returned
   * function unsubscribes. `scope` spares the listener most changes elsewhere. It is asked after each report; null: not known yet.
   */
  onChange(listener: (change: ShareChange | null) => void, scope?: () => ChangeScope | null): () => void;
}

/** A directory with its entries, or with the whole `tree` below it. */
export interface ChangeScope {
  readonly share: string;
  readonly path: string;
  readonly tree: boolean;
}

/** A change in a directory. */
export interface ShareChange {
  /** `goes`: of a directory that is to be deleted as soon as it is not open any more. */
  readonly action: "added" | "removed" | "modified" | "renamed" | "goes";
  readonly share: string;
  readonly path: string;
  /** Of what was renamed: where it is now. */
  readonly target: string;
  readonly directory: boolean;
}

/** Whether a share enforces ACLs; "access-based": it also hides from listings what a user may not read; "modes": it enforces modes instead. */
export type AclMode = "off" | "on" | "access-based" | "modes";

/** What a principal may do with a share. */
export type ShareRight = "write" | "read" | "none";

/** The client at the other end, as the transport has authenticated it. */
export interface PeerInfo {
  readonly principal: string;
  /** Of a domain user, whose groups come with the login. Read at each use. Absent: the node looks the principal up. */
  readonly identity?: Identity | undefined;
  /** Throws if the peer may not have its `identity` now. It is called before each request. */
  readonly checkIdentity?: () => void;
  readonly address: string;
  /** Absent: it comes with each call, the protocol checks the share's `Exposure` itself, or the node acts on its own. */
  readonly ingress?: Ingress | undefined;
  /** For the audit log: the name that the client has logged in with. */
  readonly loginName?: string;
  /** For the audit log. Absent: the protocol notes its requests itself. */
  readonly protocol?: string;
  /** The principal is one person, who has proved it: a new session may replace a previous one that another client of theirs had. */
  readonly previousOfPrincipal?: boolean;
  /** Of a client with a password or token: what its session keeps of that, so that it ends when that is revoked. */
  readonly login?: (resumeToken: Uint8Array) => string;
  /** It has no stream, and notices its node's failure only at its next call. */
  readonly singleCalls?: boolean;
  /** It is a server in this node, which sets `replay` on each repeat of a request id. So its first attempt is the only copy. */
  readonly isFrontEnd?: boolean;
  /** Its protocol has no resume token: it resumes a POSIX session of its principal by the session's id alone. */
  readonly resumesById?: boolean;
}

/** The ids of an NFS request, after squashing. */
export interface AuthSys extends Credentials {
  /** The export has no account, so modes are checked against these ids. */
  readonly isTrusted: boolean;
}

export interface CallOrigin extends Pick<PeerInfo, "address" | "ingress"> {
  readonly authSys?: AuthSys | undefined;
  /** Called whenever the call begins to wait for other clients or calls. */
  readonly onWait?: (() => void) | undefined;
}

/** What a request of several steps is going to do with a path. */
export interface Check {
  /** As it is configured. */
  readonly share: string;
  readonly path: string;
  /** Access mask, if the file exists. */
  readonly access: number;
  /** The same access to everything in a directory, or to all that access-based enumeration shows. */
  readonly below?: "all" | "listed" | undefined;
  /** It is removed, a directory with its content. */
  readonly removes?: boolean;
  /** What is created if the file does not exist. */
  readonly creates?: "file" | "directory" | undefined;
  /** That takes the place of a file that exists. */
  readonly replaces?: boolean;
  /** Access mask for what is created. */
  readonly accessToNew?: number;
  /** The path without symbolic links that the calls will name. Only this check sees the links, and so their owners. */
  readonly leadsTo?: string | undefined;
}

/** One client connection. */
export interface FileChannel {
  /** The attached session, as far as needed to prove a right to it; null before Attach. */
  readonly session: v1.ISessionRecord | null;
  /** Never rejects: errors are in the response. `from`: of this call, where it differs from the connection. */
  call(request: v1.IFileRequest, from?: CallOrigin, trail?: Trail): Promise<v1.IFileResponse>;
  /** Rejects with the error that permissions or attributes would give the calls for this. It changes nothing. */
  check(check: Check, trail?: Trail): Promise<void>;
  /** The connection is gone: waiting calls are cancelled, the session becomes disconnected. */
  close(): void;
}

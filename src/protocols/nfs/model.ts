import type { FileNode } from "../../filenode/api.js";
import type { Runtime } from "../../runtime/api.js";
import type { v1 } from "../../wire/index.js";
import type { NfsDelegation } from "../../wire/lease-state.js";
import type { ResponseQueue } from "./responses.js";

/** What the NFS server needs of its node. */
export interface NfsParts {
  readonly runtime: Runtime;
  readonly node: FileNode;
  /** The configured shares, also those that this node cannot serve at present: their filehandles are not stale. */
  shares(): readonly string[];
  /** The server's owner and scope, which are equal at all nodes. */
  clusterUid(): string;
  /** The last log entry that this node has applied. */
  revision(): number;
  /** A read barrier. False: this node has not applied all that is committed within that time. */
  catchesUp(withinMs: number): Promise<boolean>;
  /** See `View.isSoleWriter`. */
  isSoleWriter(use: { share: string; path: string; sessionId: number }, sinceRevision: number): boolean;
  /** This node's copy of the state. It has all that the node has acknowledged. */
  state(): {
    nfsDelegation(handleId: Uint8Array): NfsDelegation | undefined;
    isNfsRecalling(sessionId: number, share: string, fileId: string): boolean;
    session(id: number): v1.ISessionRecord | undefined;
    testLock(query: v1.ILockQuery): v1.ILockRecord | null;
  };
  /** Whether read delegations are granted here. */
  readonly delegates: boolean;
  /** How long a silent client keeps its opens and locks. */
  readonly stateMs: number;
  /**
   * The virtual IPs after the first. Each is a server of its own, with its own client ids: Linux uses one session at all addresses of
   * a server owner, and a session is served by one node.
   */
  readonly furtherAddresses?: readonly string[];
  isDrained?(): boolean;
}

/** A TCP connection, as its requests see it. */
export interface Connection {
  /** Of the client, without a port. */
  readonly address: string;
  /** It comes from a port that only root can bind. */
  readonly isPrivileged: boolean;
  /** Committed before the connection was established (`accept-floor.ts`). */
  readonly revision: number;
  /** The address that the client has reached. */
  readonly localAddress: string;
  readonly isEnded: boolean;
  /** The last time, on the monotonic clock, at which the node did not read it. */
  readonly heldUpMs: number;
  readonly responses: ResponseQueue;
  /** It carries a session. `onEnd` is called when it ends. */
  bind(onEnd: () => void): void;
  /** Sends an RPC call, given from its version on. Resolves with the reply, or with null if none has come in time. */
  callBack(call: Uint8Array): Promise<Buffer | null>;
  /** The client connects again, and repeats what was not answered. */
  reset(): void;
}

/** A request gets no response: its outcome is not known here. Any error would make the client repeat it as a new request. */
export class Unanswered extends Error {}

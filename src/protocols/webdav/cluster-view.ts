import type { v1 } from "../../wire/index.js";

/** What the adapter looks up in this node's copy of the replicated state. It never changes anything there. */
export interface ClusterView {
  /** This node's name. */
  readonly node: string;
  /** Open handles at a path of a share; the empty path is the share itself. */
  handlesAt(share: string, path: string): Iterable<v1.IHandleRecord>;
  /** Open handles of everything in a directory, at any depth. */
  handlesBelow(share: string, path: string): Iterable<v1.IHandleRecord>;
  handlesOfSession(id: number): Iterable<v1.IHandleRecord>;
  session(id: number): v1.ISessionRecord | undefined;
  /** Sessions that this node owns. */
  ownSessions(): Iterable<v1.ISessionRecord>;
  /** Where WebDAV is served by a node that is up and takes sessions; without a name, by any other than this one. */
  addressOf(node?: string): string | undefined;
  /** Whether a node that is up serves WebDAV there. */
  isServed(address: string): boolean;
  /** True once the cluster has declared this node down, as after its lease has lapsed. */
  isDown(): boolean;
  /** False while this node is being emptied, or is to get nothing new. */
  takesSessions(): boolean;
  /** Resolves when the copy is as new as all that was answered anywhere before. */
  upToDate(): Promise<void>;
  /** Tells of each session that has come here from another node. */
  onArrival(listener: (session: number) => void): () => void;
}

/** With several virtual IPs, a session belongs to the one at which it was opened, and follows it. */
export interface VirtualIpSessions {
  /** Whether it is one of several virtual IPs. */
  isPlanned(address: string): boolean;
  /** Has a session of that address brought here from another node. True while a request should wait for that, and ask again. */
  fetch(session: v1.ISessionRecord, address: string): boolean;
}

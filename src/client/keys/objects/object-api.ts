/** What a program gives to `objects` and `keep`, and what its objects get. */
import type { IncomingMessage, ServerResponse } from "node:http";
import type { Duplex } from "node:stream";
import type { KeyCallOptions, KeyLifetime } from "../key-options.js";

/** As with `JSON.parse`, only the program knows what it has stored. */
// oxlint-disable-next-line typescript/no-explicit-any
type Stored = any;

/** A key's entries in the order of their names. Each value is JSON or bytes, and each read returns a copy. */
export interface ReadonlyEntries extends Iterable<[string, unknown]> {
  readonly size: number;
  has(name: string): boolean;
  // oxlint-disable-next-line typescript/no-unnecessary-type-parameters
  get<Value = Stored>(name: string): Value | undefined;
  /** These three go through the entries whose names begin with `prefix`, or through all. */
  keys(prefix?: string): IterableIterator<string>;
  values<Value = Stored>(prefix?: string): IterableIterator<Value>;
  entries<Value = Stored>(prefix?: string): IterableIterator<[string, Value]>;
  forEach(visit: (value: unknown, name: string, entries: this) => void): void;
}

/** What a change gets. It works only until the change has returned. */
export interface Entries extends ReadonlyEntries {
  /** With `ttlMs`, the entry is deleted so much later. */
  set(name: string, value: unknown, options?: { readonly ttlMs?: number }): this;
  delete(name: string): boolean;
  clear(): void;
}

/** What an object gets of its key. Once the object is closed, all but `key`, `epoch` and `signal` throw LEASE_LOST. */
export interface ObjectKey {
  readonly key: string;
  /** The key's fencing token. */
  readonly epoch: number;
  /** Aborts when the object is about to be closed, and before a peer can have the key. */
  readonly signal: AbortSignal;
  /** Call it before each step that changes other storage. */
  readonly checkLease: () => void;
  /** What is committed. */
  readonly entries: ReadonlyEntries;
  /**
   * Runs `change` at once. Its changes are atomic, or none if it throws, and the next change sees them. Resolves with its result
   * when all that it saw is committed. If that fails, so do all updates that wait, and the object is closed.
   */
  readonly update: <Result>(change: (entries: Entries) => Result) => Promise<Result>;
  /** The committed alarm, in milliseconds since 1970. */
  readonly alarm: number | null;
  /** Replaces the key's alarm, or removes it. Inside a change, it is part of that change. */
  readonly setAlarm: (at: number | Date | null) => Promise<void>;
}

/** `lost`: the key may be a peer's already, so nothing can be stored any more. */
export type CloseReason = "idle" | "recalled" | "lost";

/** It lives for one stay of its key at a server. */
export interface KeyObject {
  request?(request: IncomingMessage, response: ServerResponse): unknown;
  upgrade?(request: IncomingMessage, socket: Duplex, head: Buffer): unknown;
  /** Called again after an error or a move, until it has returned. */
  alarm?(): unknown;
  /** The key moves when this has resolved, or after the grace. It may still update the entries, unless the key is lost. */
  close?(why: CloseReason): unknown;
}

export type OpenObject<Kind extends KeyObject = KeyObject> = (key: ObjectKey) => Kind | PromiseLike<Kind>;

export interface TaskOptions {
  /** So long after a recall or `leave()`, the key goes whatever still runs. Default 5,000. */
  readonly graceMs?: number;
  /** Gets what the program's functions have thrown, and why a commit has failed. By default that becomes a warning of the process. */
  readonly onError?: (error: unknown, request?: IncomingMessage) => void;
}

/** `deadlineMs` is how long a request waits for its key's owner, and again for `open`. */
export interface ObjectOptions extends TaskOptions, KeyCallOptions, KeyLifetime {
  /** These objects are those of the keys that begin with it, unless other objects have a longer one. Default: all keys. */
  readonly prefix?: string;
  /** An object is closed after so long without a call or an open connection. Default 60,000, and Infinity for never. */
  readonly idleMs?: number;
}

/** What `keep` returns. */
export interface KeptTask {
  /** Ends the task at whichever server it runs, and deletes its key with its entries. */
  remove(options?: KeyCallOptions): Promise<void>;
}

/** The part of the standard `RequestInit` that a call of an object uses. */
export type FetchInit = Pick<RequestInit, "method" | "headers" | "body" | "signal"> & KeyCallOptions;

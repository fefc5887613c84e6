import type { Mount } from "../vfs/shares/mounts.js";
import type { Layout } from "./colocation.js";
import type { MarkDownEnv } from "./mark-down.js";
import { type Run, said } from "./program.js";

/** A fence that evicts a host's mounts at the storage. Errors and warnings are one line for an operator. */
export interface StorageFence {
  readonly kind: "ceph" | "gluster";
  /** How the storage knows the mount that `path` is on. Throws `Unfenceable`, or what a mount that has failed says. */
  identify(path: string, mount: Mount | null): Promise<string>;
  /**
   * Whether this host could evict a mount; tried, without harm, on its own. Resolves with warnings: the fence works, but
   * slowly or not for good.
   */
  check(identity: string): Promise<string[]>;
  /**
   * Null unless the storage runs on the cluster's `hosts`, which are addresses or names. `mayLock` allows queries that take a
   * lock of the storage, and so could delay a fence.
   */
  layout(identity: string, hosts: readonly string[], mayLock?: boolean): Promise<Layout | null>;
  /** Resolves with what it did, once the storage shows that these mounts can write no more. */
  evict(identities: readonly string[]): Promise<string>;
  /** Called once by a running node, for what has to be known before a host dies. */
  start?(env: MarkDownEnv): void;
  /** Called on each surviving host when the leader begins to evict these mounts. */
  evictionBegan?(identities: readonly string[]): void;
  /** The IP address from which a mount reaches the storage; empty if its identity does not tell. */
  hostOf?(identity: string): string;
  /** For a fence that would keep the host's next mount out as well. */
  readonly readmit?: (identities: readonly string[]) => Promise<void>;
  /** For a storage that distinguishes the mounts of one host: what a host may do to its own. */
  readonly ownClients?: {
    /** Whether the storage has ended this client's session, after a fence or by itself. */
    isEvicted(identity: string): Promise<boolean>;
    /** Like `evict`, but safe while another node serves the client's files already. */
    evict(identity: string): Promise<unknown>;
  };
}

/** A Ceph client's identity gains its address once the fence's key works. */
export const isSameClient = (one: string, other: string): boolean =>
  `${one}/`.startsWith(`${other}/`) || other.startsWith(`${one}/`);

/** The mount works, but this fence could not evict it. */
export class Unfenceable extends Error {}

/** Runs the storage's command line tool, and resolves with what it printed. */
export type Tool = (...words: string[]) => Promise<string>;

/** The tool is missing, or may not do this. */
const DENIED = /ENOENT|EACCES|EPERM|denied|not permitted|keyring|ObjectNotFound|RADOS|Connection failed/i;

/** `advice` says what an operator has to grant. */
export function tool(run: Run, command: readonly string[], timeoutMs: number, advice: string): Tool {
  return async (...words) => {
    const outcome = await run([...command, ...words], timeoutMs);
    if (outcome.failure === "") return outcome.stdout;
    if (outcome.timedOut) throw new Error(`${command[0]} ${words.join(" ")}: ${outcome.failure}`);
    // These tools log first, and say last what went wrong.
    const last = outcome.stderr.trim().split("\n").at(-1) ?? "";
    const why = [outcome.failure, said({ ...outcome, stderr: last })]
      .filter((text) => text !== "")
      .join(": ");
    throw new Error(`${command[0]} ${words.join(" ")}: ${why}${DENIED.test(why) ? `; ${advice}` : ""}`);
  };
}

export function notUnderstood(program: string, output: string): Error {
  return new Error(`unexpected output from ${program}: ${JSON.stringify(output.slice(0, 80))}`);
}

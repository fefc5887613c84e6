import type { HoldfastError } from "../wire/errors.js";
import type { v1 } from "../wire/index.js";
import { limits } from "../wire/limits.js";
import { checkFunction, checkText, invalid } from "./arguments.js";
import type { ResolveEffect } from "./key-requests.js";

/** What identifies a file server to the cluster. */
export interface KeyServer {
  /** Its name; registered with the cluster at the first use. */
  readonly server: string;
  /** Grows with each start of the server: a higher one takes over what a lower one held. */
  readonly incarnation: number;
}

/** A file server as `connectKeys` takes it. */
export interface KeyServerOptions {
  /** Its name; registered with the cluster at the first use. */
  readonly server: string;
  /**
   * Leave it out, and the server waits until an earlier process of its name has lost its lease. With one that grows at each
   * start, it takes over at once: then the earlier process must be gone.
   */
  readonly incarnation?: number;
  /** Its keys go only to servers of the same group. */
  readonly group?: string;
  /** Where its clients reach it. Other servers get it with NOT_OWNER, as `error.extras.owner.grpcAddress`. */
  readonly address?: string;
  /** How long it may be silent before its keys move, from 1,000 to 60,000. Choose more than its longest pause. */
  readonly leaseMs?: number;
  /**
   * A small child process reports the end of this one, and the keys move at once. Default false, because a dead process's last
   * request to a database may still be on its way: have the database check the epoch.
   */
  readonly watchdog?: boolean;
  /** Required for `once`. */
  readonly resolve?: ResolveEffect;
  /** A key has come to this server, by a failover, a transfer or its own claim. It may be told twice. */
  readonly onGain?: (key: v1.IResumeKeyRecord) => void;
  /**
   * A transfer, a peer's claim or `leave()` asks for a key. It moves when this has resolved, so the server must do nothing under it
   * from then on until it has claimed the key again. The library itself waits for `once`. Without this or `resolve`, only `--force`
   * and `leave()` move a key.
   */
  readonly onRecall?: (key: { readonly key: string; readonly epoch: number }) => void | Promise<void>;
  /** The lease has expired by this server's clock. It must not touch shared storage until `leaseLeftMs()` is positive again. */
  readonly onLeaseExpired?: () => void;
  /** The cluster has declared this server down, and its keys are gone. It has to connect again, or to be restarted. */
  readonly onLeaseLost?: (error: HoldfastError) => void;
}

const CALLBACKS = ["resolve", "onGain", "onRecall", "onLeaseExpired", "onLeaseLost"] as const;

/** What the server registers, but for its incarnation. Throws INVALID_ARGUMENT. */
export function nodeRecordOf(options: KeyServerOptions): v1.INodeRecord {
  const { server, incarnation, group, address, leaseMs, resolve, onRecall } = options;
  checkText("server", server);
  if (server === "") throw invalid("server", server, "a name");
  checkText("group", group ?? "");
  checkText("address", address ?? "");
  if (incarnation !== undefined && !(Number.isSafeInteger(incarnation) && incarnation >= 0))
    throw invalid("incarnation", incarnation, "an integer that grows with each start");
  for (const name of CALLBACKS) if (options[name]) checkFunction(name, options[name]);
  const { serverLeaseMsMin: min, serverLeaseMsMax: max } = limits;
  if (leaseMs !== undefined && !(Number.isInteger(leaseMs) && leaseMs >= min && leaseMs <= max))
    throw invalid("leaseMs", leaseMs, `an integer from ${min} to ${max}`);
  return {
    name: server,
    foreign: true,
    grpcAddress: address ?? "",
    labels: group ? { group } : {},
    leaseMs: leaseMs ?? 0,
    handsOverKeys: (resolve ?? onRecall) !== undefined,
  };
}

import type { Runtime } from "../../runtime/api.js";
import type { HoldfastError } from "../../wire/errors.js";
import type { v1 } from "../../wire/index.js";
import { limits } from "../../wire/limits.js";
import { checkFunction, checkOptions, checkText, invalid } from "../connection/arguments.js";
import type { CoordinatorLink, LinkSettings } from "../connection/coordinator-link.js";
import type { KeyCommands, OwnedKey } from "./key-commands.js";
import type { KeyLease, StartLeaseThread } from "./key-lease.js";
import type { KeyCallOptions } from "./key-options.js";
import type { ResolveEffect } from "./key-requests.js";
import type { ClientNetwork } from "../connection/transport-api.js";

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
  /** Where its clients reach it, and as HOST:PORT the peers that forward to it. Other servers get it with NOT_OWNER, as `error.extras.owner.grpcAddress`. */
  readonly address?: string;
  /** Without `tls`, lets the servers forward requests in plain text beyond loopback. For a network that is trusted. */
  readonly insecure?: boolean;
  /** How long it may be silent before its keys move, from 1,000 to 60,000. Default 10,000. Choose more than twice its longest pause. */
  readonly leaseMs?: number;
  /**
   * A small child process reports the end of this one, and the keys move at once. Default false, because a dead process's last
   * request to a database may still be on its way: have the database check the epoch.
   */
  readonly watchdog?: boolean;
  /** The servers of a group that have this spread their keys evenly. A key stays while anything runs under it. */
  readonly balance?: boolean;
  /** Required for `once`. */
  readonly resolve?: ResolveEffect;
  /** A key has come to this server, by a failover, a transfer or its own claim, or with its lease. It may be told twice. */
  readonly onGain?: (key: v1.IResumeKeyRecord) => void;
  /** The server must no longer count on a key: it is handed over, has expired or was removed, or the lease has expired. */
  readonly onLoss?: (key: { readonly key: string; readonly epoch: number }, reason: HoldfastError) => void;
  /**
   * A transfer, a peer's claim or `leave()` asks for a key. It moves when this has resolved, so the server must do nothing under it
   * from then on until it has claimed the key again. The library itself waits for `once`, `own` and `route`. If a server uses none of
   * these, only `--force` and `leave()` move a key.
   */
  readonly onRecall?: (key: { readonly key: string; readonly epoch: number }) => void | Promise<void>;
  /** The lease has expired by this server's clock. It must not touch shared storage until `leaseLeftMs()` is positive again. */
  readonly onLeaseExpired?: () => void;
  /** The cluster has declared this server down, and its keys are gone. It has to connect again. By default the process ends with the code 75. */
  readonly onLeaseLost?: (error: HoldfastError) => void;
}

/** What `holdfast run` adds to its server's record. The package does not export it. */
export const LABELS = Symbol("labels");

export type ServerState = "open" | "leaving" | "closed";

/** What a server's registration, its events and its routes share. */
export interface ServerParts {
  readonly network: ClientNetwork;
  readonly runtime: Runtime;
  readonly settings: LinkSettings;
  readonly server: KeyServerOptions;
  readonly link: CoordinatorLink;
  readonly commands: KeyCommands;
  /** Absent where the network is not the real one. */
  readonly startLeaseThread?: StartLeaseThread | undefined;
  state(): ServerState;
  /** When a call with these options ends, on the monotonic clock. */
  deadline(options?: KeyCallOptions): number;
}

/** What the router and the balancer need of their server. */
export interface GroupServer {
  readonly name: string;
  isOpen(): boolean;
  query(query: v1.IStateQuery): Promise<v1.IStateAnswer>;
  /** The label is in the server's record before its next claim. An empty value removes it. */
  setLabel(name: string, value: string): void;
  /** The server's lease, while that has expired and may return. */
  expiredLease(): Pick<KeyLease, "changed"> | null;
  /** The server holds its lease, does not leave, and the cluster is at version 15. */
  mayOffer(): boolean;
  /** Nothing runs under the key, or waits for it. */
  isIdle(key: string): boolean;
  /** Hands a key to this peer. Resolves with whether it has moved. */
  offer(key: OwnedKey, to: string): Promise<boolean>;
  /** The listener is called when a server has come or gone, or when events were lost. */
  onServersChanged(listener: () => void): void;
  onClosed(listener: () => void): void;
}

/** The label of the servers that take part in balancing. */
export const BALANCE_LABEL = "balance";

/** `HOST:PORT`, or `[IPV6]:PORT`. */
export function parseAddress(address: string): { readonly host: string; readonly port: number } | null {
  const [, bracketed, plain, port] = /^(?:\[([\da-f:.]+)\]|([\w.-]+)):(\d{1,5})$/i.exec(address) ?? [];
  const host = bracketed ?? plain;
  return host && Number(port) > 0 && Number(port) < 2 ** 16 ? { host, port: Number(port) } : null;
}

const CALLBACKS = ["resolve", "onGain", "onLoss", "onRecall", "onLeaseExpired", "onLeaseLost"] as const;
const OPTIONS = [
  "server",
  "incarnation",
  "group",
  "address",
  "insecure",
  "leaseMs",
  "watchdog",
  "balance",
  ...CALLBACKS,
];

/** What the server registers, but for its incarnation. Throws INVALID_ARGUMENT. */
export function nodeRecordOf(options: KeyServerOptions & { readonly [LABELS]?: object }): v1.INodeRecord {
  checkOptions(options, OPTIONS);
  const { server, incarnation, group, address, leaseMs, resolve, onRecall, balance = false } = options;
  checkText("server", server);
  if (server === "") throw invalid("server", server, "a name");
  checkText("group", group ?? "");
  checkText("address", address ?? "");
  if (incarnation !== undefined && !(Number.isSafeInteger(incarnation) && incarnation >= 0))
    throw invalid("incarnation", incarnation, "an integer that grows with each start");
  if (typeof balance !== "boolean") throw invalid("balance", balance, "true or false");
  for (const name of CALLBACKS) if (options[name]) checkFunction(name, options[name]);
  const { serverLeaseMsMin: min, serverLeaseMsMax: max } = limits;
  if (leaseMs !== undefined && !(Number.isInteger(leaseMs) && leaseMs >= min && leaseMs <= max))
    throw invalid("leaseMs", leaseMs, `an integer from ${min} to ${max}`);
  return {
    name: server,
    foreign: true,
    grpcAddress: address ?? "",
    labels: { ...options[LABELS], ...(group && { group }), ...(balance && { [BALANCE_LABEL]: "true" }) },
    leaseMs: leaseMs ?? limits.serverLeaseMsDefault,
    handsOverKeys: balance || (resolve ?? onRecall) !== undefined,
  };
}

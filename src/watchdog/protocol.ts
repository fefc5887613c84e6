import { openSync } from "node:fs";
import { join } from "node:path";

/** What a node tells its watchdog: all that it takes to report the node's end without the node. */
export interface NodeWord {
  readonly node: string;
  /** Drawn by the process at its start, in hexadecimal digits. */
  readonly secret: string;
  /** gRPC addresses of all other coordinators. */
  readonly coordinators: readonly string[];
  /** Shares whose storage may hold back what was written on this host: to be made durable first. */
  readonly writesBack: readonly string[];
  /** The node's own certificate files, where the cluster has TLS. */
  readonly tls?: { readonly ca: string; readonly cert: string; readonly key: string };
}

/** The kernel takes socket paths of so many bytes. */
const SOCKET_PATH_MAX = 100;

/** There with a 1 from the end of a node to its next start: keepalived watches it (deploy/keepalived.conf). */
export const endedFile = (directory: string): string => join(directory, "ended");

/** Where the watchdog of the node with this data directory listens. */
export function watchdogSocket(directory: string): string {
  const path = join(directory, "companion.sock");
  if (process.platform === "win32") return `\\\\?\\pipe\\${path}`;
  if (Buffer.byteLength(path) <= SOCKET_PATH_MAX || process.platform !== "linux") return path;
  return `/proc/self/fd/${openSync(directory, "r")}/companion.sock`;
}

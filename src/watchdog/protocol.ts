import { openSync, rmSync } from "node:fs";
import { dirname, join } from "node:path";

/** What a node or a program tells its watchdog: all that it takes to report its end without it. */
export interface NodeWord {
  /** Empty for the named locks of a program. */
  readonly node: string;
  /** Drawn by the process at its start, in hexadecimal digits. */
  readonly secret: string;
  /** gRPC addresses of all other coordinators. */
  readonly coordinators: readonly string[];
  /** Shares whose storage may hold back what was written on this host: to be made durable first. */
  readonly writesBack: readonly string[];
  /** The certificate files of the process, where the cluster has TLS. */
  readonly tls?: Certificates;
  /** With `tls`: the texts of those that have no file. */
  readonly pem?: Certificates;
}

export type Certificates = Readonly<Partial<Record<"ca" | "cert" | "key", string>>>;

/** A line from a program to its watchdog. A word without coordinators cancels that with the same secret. */
export function lineOf(word: NodeWord): string {
  return `${JSON.stringify(word)}\n`;
}

/** The kernel takes socket paths of so many bytes. */
export const SOCKET_PATH_MAX = 100;

/** Removes the socket of a program's watchdog, with its directory. */
export function removeSocket(path: string): void {
  try {
    rmSync(dirname(path), { recursive: true, force: true });
  } catch {
    // The program has changed its user. Its name is never used again.
  }
}

/** There with a 1 from the end of a node to its next start: keepalived watches it (deploy/keepalived.conf). */
export const endedFile = (directory: string): string => join(directory, "ended");

/** Where the watchdog of the node with this data directory listens. */
export function watchdogSocket(directory: string): string {
  const path = join(directory, "companion.sock");
  if (process.platform === "win32") return `\\\\?\\pipe\\${path}`;
  if (Buffer.byteLength(path) <= SOCKET_PATH_MAX || process.platform !== "linux") return path;
  return `/proc/self/fd/${openSync(directory, "r")}/companion.sock`;
}

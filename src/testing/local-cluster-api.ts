import type { Server } from "node:http";
import type { KeyServerOptions, ResumeKeys } from "../client/index.js";

/** A server of a group, with an HTTP server that listens at its address and has no listener yet. */
export interface LocalServer {
  readonly name: string;
  readonly keys: ResumeKeys;
  readonly http: Server;
  readonly url: string;
}

/** A cluster of one real node in this process, on loopback and a temporary directory. */
export interface LocalCluster {
  /** For `connect` and `connectKeys`, also in other processes. */
  readonly nodes: readonly string[];
  /** Starts a server. A name may come again after a `kill`. */
  server(
    name: string,
    options?: Omit<KeyServerOptions, "server" | "address" | "watchdog">,
  ): Promise<LocalServer>;
  /** Null: there is no such key. */
  ownerOf(key: string): Promise<string | null>;
  /** Transfers a key as `holdfast transfer` does, to this server or to any peer. */
  move(key: string, to?: string): Promise<void>;
  /**
   * Cuts a server's connections, and reports its end as a watchdog would. Nothing of it is stored any more. Its objects get
   * `close("lost")`, so that their timers do not outlive the test.
   */
  kill(name: string): Promise<void>;
  close(): Promise<void>;
}

import { NFS_PORT, VIRTUAL_IP } from "../../test/lab/addresses.js";
import type { Lab } from "../../test/lab/lab.js";
import { throughKill } from "./clusters.js";

export const NFS_SHARE = { name: "exported" };

/** An NFS server on the lab's hosts and storage, at a virtual IP. */
export interface NfsServer {
  /** The head of its column. */
  readonly name: string;
  readonly address: string;
  readonly port: number;
  /** What clients mount. */
  readonly path: string;
  /** Where that is below the hosts' mount point. */
  readonly directory: string;
  start(): Promise<void>;
  /** `kill -9` of the process that serves the address. Then runs `meanwhile`, and returns when it can be killed again. */
  kill(meanwhile: () => Promise<void>): Promise<void>;
  stop(): Promise<void>;
}

/** The lab's nodes, which start and stop with the lab. */
export function holdfastNfs(lab: Lab): NfsServer {
  return {
    name: "Holdfast",
    address: VIRTUAL_IP,
    port: NFS_PORT,
    path: `/${NFS_SHARE.name}`,
    directory: NFS_SHARE.name,
    start: () => lab.untilReady(),
    kill: (meanwhile) => throughKill(lab, meanwhile),
    stop: async () => {},
  };
}

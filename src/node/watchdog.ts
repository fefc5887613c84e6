import { statfs } from "node:fs/promises";
import { LOCAL_TYPES } from "../vfs/local-storage.js";
import type { Replica } from "../replica/api.js";
import type { Random } from "../runtime/api.js";
import type { NodeConfig } from "./config.js";
import { WatchdogLink } from "../watchdog/link.js";
import type { NodeWord } from "../watchdog/protocol.js";
import { endDigestOf } from "../wire/named-locks.js";

/** What lets a watchdog report the end of this process. */
export interface WatchdogClient {
  /** For the coordinators, with each heartbeat. */
  readonly endDigest: Uint8Array;
  /** The node is registered, and the coordinators are known: tells its watchdog. Again after each new registration. */
  begin(): void;
  /** What `status` says of the watchdog; empty when nothing is wrong. */
  problem(): string;
  /** The node has taken its leave in order. */
  leave(): void;
}

/** Draws the secret of this process. */
export function watchdogClient(config: NodeConfig, replica: Replica, random: Random): WatchdogClient {
  const secret = random.bytes(32);
  const paths = () => config.shares.map(({ path }) => path);
  /** Of the shares' present mounts. Until that is known, a share counts as one that writes back. */
  let local = new Set<string>();
  const word = (): NodeWord => ({
    node: config.name,
    secret: Buffer.from(secret).toString("hex"),
    // This node's own coordinator is left out: it dies with the process.
    coordinators: [...replica.state.members()]
      .filter(({ learner, name }) => !learner && name !== config.name)
      .map(({ grpcAddress }) => grpcAddress),
    writesBack: paths().filter((path) => !local.has(path)),
    ...(config.tls === undefined
      ? {}
      : { tls: { ca: config.tls.ca, cert: config.tls.cert, key: config.tls.key } }),
  });
  let link: WatchdogLink | null = null;
  return {
    endDigest: endDigestOf(secret),
    begin() {
      // A node registers after its shares were mounted, and again after a remount.
      const found = (local = new Set());
      if (link === null) link = new WatchdogLink(config.data, word);
      else link.look();
      for (const path of paths())
        void isLocal(path).then((is) => {
          if (is) found.add(path);
          link?.look();
        });
    },
    problem: () => link?.problem() ?? "",
    leave: () => link?.leave(),
  };
}

/** The cache of a local file system dies with no process. */
function isLocal(path: string): Promise<boolean> {
  return statfs(path).then(
    ({ type }) => LOCAL_TYPES.has(type),
    () => false,
  );
}

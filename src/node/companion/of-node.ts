import { createHash } from "node:crypto";
import { statfsSync } from "node:fs";
import { LOCAL_TYPES } from "../../filenode/vfs/local-storage.js";
import type { Replica } from "../../replica/api.js";
import type { Random } from "../../runtime/api.js";
import type { NodeConfig } from "../config.js";
import { CompanionLink } from "./link.js";
import type { NodeWord } from "./word.js";

/** What lets a companion report the end of this process. */
export interface Companionship {
  /** For the coordinators, with each heartbeat. */
  readonly endDigest: Uint8Array;
  /** The node is registered, and the coordinators are known: tells its companion. Again after each new registration. */
  begin(): void;
  /** What `status` says of the companion; empty when nothing is wrong. */
  problem(): string;
  /** The node has taken its leave in order. */
  leave(): void;
}

/** Draws the secret of this process. */
export function companionship(config: NodeConfig, replica: Replica, random: Random): Companionship {
  const secret = random.bytes(32);
  const writesBack = config.shares.map(({ path }) => path).filter(mayWriteBack);
  const word = (): NodeWord => ({
    node: config.name,
    secret: Buffer.from(secret).toString("hex"),
    // That of this very process ends with it.
    coordinators: [...replica.state.members()]
      .filter(({ learner, name }) => !learner && name !== config.name)
      .map(({ grpcAddress }) => grpcAddress),
    writesBack,
    ...(config.tls === undefined
      ? {}
      : { tls: { ca: config.tls.ca, cert: config.tls.cert, key: config.tls.key } }),
  });
  let link: CompanionLink | null = null;
  return {
    endDigest: createHash("sha256").update(secret).digest(),
    begin() {
      if (link === null) link = new CompanionLink(config.data, word);
      else link.look();
    },
    problem: () => link?.problem() ?? "",
    leave: () => link?.leave(),
  };
}

/** The cache of a local file system dies with no process. */
function mayWriteBack(path: string): boolean {
  try {
    return !LOCAL_TYPES.has(statfsSync(path).type);
  } catch {
    return true;
  }
}

import type { Transfers } from "../coordinator/transfers.js";
import type { FileNode, NodeLease } from "../filenode/api.js";
import type { Vfs } from "../vfs/api.js";
import type { Listener } from "../protocols/api.js";
import type { Domain } from "../auth/domain/domain.js";
import type { Users } from "../auth/users/users.js";
import type { Replica } from "../replica/api.js";
import type { Runtime } from "../runtime/index.js";
import type { ChannelSecurity } from "../wire/channels.js";
import type { NodeConfig } from "./config.js";
import type { GrpcServer } from "../rpc/server/server.js";

/** What protocols are made of. */
export interface ProtocolParts {
  readonly config: NodeConfig;
  readonly runtime: Runtime;
  readonly replica: Replica;
  readonly transfers: Transfers;
  readonly fileNode: FileNode;
  readonly lease: NodeLease;
  /** The shares themselves, for what a protocol keeps beside the files of its clients. */
  readonly shares: ReadonlyMap<string, Vfs>;
  readonly grpc: GrpcServer;
  /** For connections to other nodes. */
  readonly security: ChannelSecurity;
  /** People with names and passwords. */
  readonly users: Users;
  readonly domain: Domain | undefined;
  /** Where clients of a protocol connect, as the configuration says. */
  readonly listenerAt: (address: string, protocol: string) => Listener;
}

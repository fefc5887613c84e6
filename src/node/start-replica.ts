import type { UntypedServiceImplementation } from "@grpc/grpc-js";
import { createReplica, replicaDefaults, type ReplicaConfig } from "../replica/index.js";
import type { Replica } from "../replica/api.js";
import type { Runtime } from "../runtime/index.js";
import { createStateMachine } from "../state/index.js";
import type { NodeStorage } from "../storage/index.js";
import { APPEND_BYTES_MAX, GrpcTransport } from "../transport/index.js";
import type { ChannelSecurity } from "../wire/channels.js";
import { collectLargeHeap } from "./collect.js";
import type { NodeConfig } from "./config.js";
import type { NodeExitError } from "../runtime/exit-codes.js";
import { settingsOf } from "./shares/share-settings.js";
import { build } from "../runtime/version.js";
import { defaultStateBudget } from "./state-budget.js";
import { loadExit, rejectedExit, replicaExit } from "./storage-exits.js";

/** A running replica and the handlers of its peer links. */
export interface ReplicaPart {
  readonly replica: Replica;
  readonly peerHandlers: UntypedServiceImplementation;
}

/** The replica's settings from the node's. */
function replicaConfig(config: NodeConfig, raftId: number): ReplicaConfig {
  const { options } = config;
  return {
    ...replicaDefaults,
    raftId,
    name: config.name,
    build,
    clusterId: config.cluster.id,
    initialMembers: config.cluster.members.map((member) => ({
      raftId: member.raftId,
      name: member.name,
      incarnation: 1,
      grpcAddress: member.grpc,
      httpAddress: member.http,
    })),
    shares: config.shares.map(settingsOf),
    tickMs: options.tickMs,
    electionTicks: options.electionTicks,
    heartbeatTicks: options.heartbeatTicks,
    proposeTimeoutMs: options.proposalTimeoutMs,
    uncommittedBytesMax: options.uncommittedBytesMax,
    stateBytesMax: options.stateBytesMax || defaultStateBudget(),
    appendBytesMax: Math.min(options.appendBytesMax, APPEND_BYTES_MAX),
    inflightMessagesMax: options.inflightMessagesMax,
    inflightBytesMax: options.inflightBytesMax,
    compactKeepEntries: options.logEntriesKept,
  };
}

/** Starts the replica of a coordinator with its links to the peers. */
export async function startReplica(
  config: NodeConfig,
  runtime: Runtime,
  storage: NodeStorage,
  diskLow: () => boolean,
  onTick: (lateMs: number) => void,
  security: ChannelSecurity,
  fatal: (error: NodeExitError) => void,
): Promise<ReplicaPart> {
  const { identity } = storage;
  if (identity === null) throw new Error("invariant: the storage was initialised");
  let transport: GrpcTransport | undefined;
  const replica = await createReplica({
    runtime,
    config: replicaConfig(config, identity.raftId),
    storage,
    onLoaded: () => void collectLargeHeap(),
    onTick,
    createTransport(events, introductions) {
      transport = new GrpcTransport({
        self: { ...identity, introductions, sharedName: config.tls?.sharedName },
        events,
        admit: (said) => storage.admitPeer(said),
        scheduler: runtime.scheduler,
        log: runtime.log.child({ part: "transport" }),
        meter: runtime.meter,
        credentials: security,
      });
      return transport;
    },
    createStateMachine,
    diskLow,
    onFatal: (reason, exitCode, next) => fatal(replicaExit(reason, exitCode, next)),
    onExpelled: (rejection) => fatal(rejectedExit(config.name, config.data, rejection)),
  }).catch((thrown: unknown) => {
    throw loadExit(config.data, thrown);
  });
  if (transport === undefined) throw new Error("invariant: the replica made its transport");
  return { replica, peerHandlers: transport.handlers };
}

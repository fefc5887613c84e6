import type { ChannelOptions } from "@grpc/grpc-js";
import { limits } from "../wire/limits.js";

/** Version of the frames and their meaning. Peers with another one are rejected. */
export const PROTOCOL_VERSION = 1;

/** Entries that one append may carry, as raft counts them: the rest of a message is for what is around each of them. */
export const APPEND_BYTES_MAX = limits.messageBytesMax - 1024 * 1024;

/** Bounds and times of the peer links, each with its reason. */
export interface TransportOptions {
  /** A frame is closed at about this size: larger ones cost latency, smaller ones CPU. */
  readonly frameBytes: number;
  /** Bytes that wait for one peer; beyond, new frames are dropped. */
  readonly queueBytesMax: number;
  /** Pause before the next dial: doubles from the first to the second. Far below an election timeout (lesson L8). */
  readonly backoffMinMs: number;
  readonly backoffMaxMs: number;
  /** A peer that does not answer the handshake within this time is dialled again. */
  readonly handshakeTimeoutMs: number;
  /** A silent connection is probed after the first and given up after the second. */
  readonly keepaliveMs: number;
  readonly keepaliveTimeoutMs: number;
  /** Chunks of a snapshot that may be in progress without an acknowledgement. */
  readonly snapshotWindow: number;
  /** A snapshot that makes no progress for this long is given up. */
  readonly snapshotStallMs: number;
}

/** What a node uses; tests make some of it smaller. */
export const defaultTransportOptions: TransportOptions = {
  frameBytes: 16 * 1024,
  queueBytesMax: 16 * 1024 * 1024,
  backoffMinMs: 100,
  backoffMaxMs: 100,
  handshakeTimeoutMs: 1000,
  keepaliveMs: 1000,
  keepaliveTimeoutMs: 1000,
  snapshotWindow: 4,
  snapshotStallMs: 10_000,
};

/** gRPC options for the channel to a peer: a connection of its own, and dead peers are noticed. */
export function channelOptions(options: TransportOptions): ChannelOptions {
  return {
    "grpc.use_local_subchannel_pool": 1,
    "grpc.initial_reconnect_backoff_ms": options.backoffMinMs,
    "grpc.max_reconnect_backoff_ms": options.backoffMaxMs,
    "grpc.keepalive_time_ms": options.keepaliveMs,
    "grpc.keepalive_timeout_ms": options.keepaliveTimeoutMs,
    "grpc.keepalive_permit_without_calls": 1,
    "grpc.enable_retries": 0,
  };
}

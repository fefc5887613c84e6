import type { ChannelOptions, Client } from "@grpc/grpc-js";
import { type ChannelSecurity, openChannel, whenConnected } from "../wire/channels.js";
import { realClock } from "../runtime/clock.js";
import { dialTcp, type TcpTarget, type TwoWayCall, type TwoWayMethod } from "./tcp-dial.js";
import type { HostAddress } from "../runtime/host-address.js";

/** A peer that does not respond within this time has failed or moved. */
export const CONNECT_MS = 1_000;

/** A connection is probed after the first, and given up after the second: a host may fail without a FIN. */
export const SILENCE = { keepaliveMs: 3_000, timeoutMs: 5_000 };

/** For a channel with a connection of its own, whose silence is noticed. */
export function watched({ keepaliveMs, timeoutMs }: typeof SILENCE): ChannelOptions {
  return {
    "grpc.keepalive_time_ms": keepaliveMs,
    "grpc.keepalive_timeout_ms": timeoutMs,
    "grpc.keepalive_permit_without_calls": 1,
    "grpc.use_local_subchannel_pool": 1,
    "grpc.enable_retries": 0,
  };
}

/** A bidirectional stream to another node with a connection of its own: over the raw TCP transport where the node offers it, else gRPC. */
export async function callNode<Out>(
  target: Required<TcpTarget>,
  method: TwoWayMethod<Out>,
): Promise<TwoWayCall<Out>> {
  const tcp = await dialTcp(target, method);
  if (tcp !== null) return tcp;
  const client = openChannel(target.address, target.security, watched(target.silence), target.dialled);
  const call = client.makeBidiStreamRequest(method.path, method.requestSerialize, method.responseDeserialize);
  return call.on("status", () => client.close());
}

/** A new connection to another node. Rejects when none of its addresses takes one within a second. */
export async function dial(host: HostAddress, security: ChannelSecurity): Promise<Client> {
  for (let tries = 1; ; tries++) {
    const client = openChannel(host.address, security, watched(SILENCE), await host.forDial());
    try {
      await whenConnected(client, realClock.wallMs() + CONNECT_MS);
      return client;
    } catch (error) {
      host.failed();
      client.close();
      if (tries >= host.count) throw error;
    }
  }
}

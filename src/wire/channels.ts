import { isIP } from "node:net";
import { checkServerIdentity, type SecureContext } from "node:tls";
import {
  type ChannelCredentials,
  type ChannelOptions,
  Client,
  connectivityState,
  credentials,
  type VerifyOptions,
} from "@grpc/grpc-js";
import { ErrorCode, HoldfastError } from "./errors.js";
import { parseAddress } from "./address.js";
import { limits } from "./limits.js";

/**
 * What a channel shows, and what it wants to see. A function makes it for each channel again: so certificates may change, and
 * `verify` can judge the certificate of the node that answers. `context` is the same for the raw TCP transport, null without TLS; where it is
 * absent, all calls go by gRPC. `problem`: why every node will hang up, if that is known.
 */
export type ChannelSecurity =
  | ChannelCredentials
  | {
      (verify: VerifyOptions): ChannelCredentials;
      readonly context?: () => SecureContext | null;
      readonly problem?: (wallMs: number) => string;
    };

/** TLS with the certificates that `context` has at each dial; none where it has null. */
export function securityOf(context: () => SecureContext | null): ChannelSecurity {
  const forGrpc = (verify: VerifyOptions) => {
    const now = context();
    return now === null ? credentials.createInsecure() : credentials.createFromSecureContext(now, verify);
  };
  return Object.assign(forGrpc, { context });
}

/** The same security, for a caller that dials gRPC only. */
export function grpcOnly(security: ChannelSecurity): ChannelSecurity {
  return typeof security === "function" ? (verify: VerifyOptions) => security(verify) : security;
}

/** See `ChannelSecurity`. Empty: none is known. */
export function securityProblem(security: ChannelSecurity, wallMs: number): string {
  return typeof security === "function" ? (security.problem?.(wallMs) ?? "") : "";
}

/** No TLS. */
export const noSecurity: ChannelSecurity = securityOf(() => null);

/** What holds for every channel. */
const ALWAYS: ChannelOptions = {
  // A proxy that this host has for the web does not lead to the nodes.
  "grpc.enable_http_proxy": 0,
  // Settings of Holdfast's channels are not kept in name service.
  "grpc.service_config_disable_resolution": 1,
  "grpc.max_send_message_length": limits.messageBytesMax,
  "grpc.max_receive_message_length": limits.messageBytesMax,
  // Where the library itself dials again and asks for a name's addresses again: a node that is back, or has moved, is found at once.
  "grpc.initial_reconnect_backoff_ms": 100,
  "grpc.max_reconnect_backoff_ms": 500,
  "grpc.dns_min_time_between_resolutions_ms": 1_000,
};

/** Why TLS rejects a node that is up, where the caller has the files of another cluster or of a replaced CA. */
export const OTHER_CA = "the node's certificate is from another CA than the one given here";

/** Sent in place of a server's name where there is none: TLS has no place for an IP address there. */
const NAMELESS = "address.invalid";

/**
 * What a gRPC client is made of: `new Client(...channelTo(address, security))`. `address` is as people wrote it, and what
 * certificates are held against; `dialled` is one of its IP addresses where the caller has looked them up.
 */
export function channelTo(
  address: string,
  security: ChannelSecurity,
  options: ChannelOptions = {},
  dialled = address,
): [string, ChannelCredentials, ChannelOptions] {
  const host = parseAddress(address)?.host ?? address;
  const all = { ...ALWAYS, "grpc.default_authority": address, ...options };
  if (typeof security !== "function")
    return [dialled, security, isIP(host) ? all : { ...all, "grpc.ssl_target_name_override": host }];
  const verify: VerifyOptions = {
    checkServerIdentity: (_, certificate) => checkServerIdentity(host, certificate),
  };
  const name = isIP(host) ? NAMELESS : host;
  return [dialled, security(verify), { ...all, "grpc.ssl_target_name_override": name }];
}

/** A client over a channel of its own. */
export function openChannel(...args: Parameters<typeof channelTo>): Client {
  return new Client(...channelTo(...args));
}

/** Resolves once the connection stands; throws NOT_READY when it is rejected, DEADLINE_EXCEEDED at `deadlineMs` (Unix time). */
export function whenConnected(client: Client, deadlineMs: number): Promise<void> {
  const channel = client.getChannel();
  return new Promise((resolve, reject) => {
    const fail = (code: ErrorCode, why: string) => reject(new HoldfastError(code, why));
    const look = () => {
      const state = channel.getConnectivityState(true);
      if (state === connectivityState.READY) return resolve();
      if (state === connectivityState.TRANSIENT_FAILURE)
        return fail(ErrorCode.NOT_READY, "connection refused or unreachable");
      if (state === connectivityState.SHUTDOWN) return fail(ErrorCode.CANCELLED, "the network was closed");
      channel.watchConnectivityState(state, deadlineMs, (error) => {
        if (error) fail(ErrorCode.DEADLINE_EXCEEDED, "connection timed out");
        else look();
      });
    };
    look();
  });
}

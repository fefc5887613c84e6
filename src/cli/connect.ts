import { Metadata } from "@grpc/grpc-js";
import { clientSecurity, GrpcClientNetwork } from "../client/connection/grpc-network.js";
import {
  type ClientOptions,
  connect,
  connectOver,
  processRuntime,
  type Session,
  type Watchdog,
} from "../client/index.js";
import { AS_OPERATOR } from "../wire/caller.js";
import type { CliContext } from "./context.js";

type Options = Omit<ClientOptions, "nodes" | "tls">;

/** A session of this command, at its endpoints and with its certificates. */
export function openSession({ endpoints, tls }: CliContext, options: Options): Promise<Session> {
  return connect({ nodes: endpoints, ...(tls === undefined ? {} : { tls }), ...options });
}

/** The same with an operator's rights to all files, for an `OperatorTree`. */
export const openOperatorSession: typeof openSession = (context, options) => {
  const metadata = new Metadata();
  metadata.set(AS_OPERATOR, "1");
  return openOver(context, options, metadata);
};

/** The same with a watchdog that the command has started itself. */
export function openWatchedSession(
  context: CliContext,
  options: Options,
  watchdog: Watchdog,
): Promise<Session> {
  return openOver(context, options, undefined, watchdog);
}

function openOver(
  { endpoints, tls }: CliContext,
  options: Options,
  metadata?: Metadata,
  watchdog?: Watchdog,
) {
  const runtime = processRuntime();
  const network = new GrpcClientNetwork(runtime.clock, clientSecurity(tls), metadata, watchdog);
  return connectOver(network, runtime, { nodes: endpoints, ...options }, () => network.close());
}

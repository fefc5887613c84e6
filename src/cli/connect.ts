import { Metadata } from "@grpc/grpc-js";
import { clientSecurity, GrpcClientNetwork } from "../client/grpc-network.js";
import { type ClientOptions, connect, connectOver, processRuntime, type Session } from "../client/index.js";
import { AS_OPERATOR } from "../wire/caller.js";
import type { CliContext } from "./context.js";

/** A session of this command, at its endpoints and with its certificates. */
export function openSession(
  { endpoints, tls }: CliContext,
  options: Omit<ClientOptions, "nodes" | "tls">,
): Promise<Session> {
  return connect({ nodes: endpoints, ...(tls === undefined ? {} : { tls }), ...options });
}

/** The same with an operator's rights to all files, for an `OperatorTree`. */
export const openOperatorSession: typeof openSession = ({ endpoints, tls }, options) => {
  const runtime = processRuntime();
  const metadata = new Metadata();
  metadata.set(AS_OPERATOR, "1");
  const network = new GrpcClientNetwork(runtime.clock, clientSecurity(tls), metadata);
  return connectOver(network, runtime, { nodes: endpoints, ...options }, () => network.close());
};

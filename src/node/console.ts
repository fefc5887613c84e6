import { createServer } from "node:http";
import { createServer as createTlsServer } from "node:https";
import { Metadata } from "@grpc/grpc-js";
import { useSecurity } from "../admin/endpoint.js";
import { ConsoleServer } from "../console/server.js";
import { connectOver, GrpcClientNetwork, type Session } from "../client/index.js";
import { FORWARDED_FOR, ON_BEHALF_OF } from "../protocols/grpc/forward.js";
import { enforceHeaderTimeout } from "../protocols/header-timeout.js";
import type { Users } from "../auth/users/users.js";
import type { Runtime } from "../runtime/index.js";
import { every } from "../runtime/wait.js";
import { parseAddress } from "../wire/address.js";
import { AS_OPERATOR } from "../wire/caller.js";
import { type Certificates, dialSecurity } from "./certificates.js";
import type { NodeConfig } from "./config.js";
import { SESSION_PASS } from "./console-pass.js";
import { SignIn } from "./console-sign-in.js";
import { Listeners } from "../rpc/listeners.js";
import type { Rights } from "./rights.js";

/** The label by which others know where a node serves the console. */
const LABEL = "console";
/** A connection on which nothing moves; pages that are open hear something each second. */
const SILENCE_MS = 60_000;
/** Longest wait for what is asked of the cluster; of a file operation: long enough for several failovers. */
const RESPONSE_TIMEOUT_MS = 10_000;
const FILE_MS = 120_000;
const RENEW_EVERY_MS = 60_000;

/** What other nodes are told: where browsers find this node's console. */
export function consoleLabels({ console, advertise, tls }: NodeConfig): Readonly<Record<string, string>> {
  if (console === undefined) return {};
  const port = parseAddress(console.listen)?.port ?? 0;
  const host = advertise.grpc.replace(/\d+$/, String(port));
  return { [LABEL]: `${tls === undefined ? "http" : "https"}://${host}/` };
}

/**
 * The console for browsers, where it is configured: for the operators among the people in `users`. It asks the cluster as
 * this node, which everybody believes, and for files in the name of the person. It needs no quorum, nor a lease.
 */
export async function startConsole(
  config: NodeConfig,
  runtime: Runtime,
  users: Users,
  certificates: Certificates | null,
  rights?: Pick<Rights, "consoleOperators">,
): Promise<() => Promise<void>> {
  if (config.console === undefined) return async () => {};
  const { listen, operators } = config.console;
  const security = dialSecurity(config, certificates);
  useSecurity(security);
  const own = config.advertise.grpc;
  const others = config.cluster.members.map(({ grpc }) => grpc).filter((grpc) => grpc !== own);
  const context = { endpoints: [own, ...others], timeoutMs: RESPONSE_TIMEOUT_MS };
  const entry = new SignIn(users, () => rights?.consoleOperators ?? operators, runtime.clock);
  const openSession = (person: string, address: string, asOperator = false): Promise<Session> => {
    const behalf = new Metadata();
    behalf.set(ON_BEHALF_OF, Buffer.from(person));
    behalf.set(FORWARDED_FOR, `${address}:0`);
    if (asOperator) behalf.set(AS_OPERATOR, "1");
    // Without TLS a node's word counts for nothing. Each new connection of the session shows the pass again.
    const renew = () => behalf.set(SESSION_PASS, entry.sessionPass(person));
    renew();
    const stopRenewing = every(runtime.scheduler, RENEW_EVERY_MS, renew);
    const network = new GrpcClientNetwork(runtime.clock, security, behalf);
    const options = { nodes: context.endpoints, clientName: "console", deadlineMs: FILE_MS };
    return connectOver(network, runtime, options, () => {
      stopRenewing();
      network.close();
    });
  };
  const proofFor = (person: string) => {
    const metadata = new Metadata();
    metadata.set(SESSION_PASS, entry.sessionPass(person));
    return metadata;
  };
  const { audit } = runtime;
  // Without an audit log here, the nodes that are asked have to note the calls.
  const server = new ConsoleServer({ context, entry, openSession, audit, proofFor: audit && proofFor });
  // An upload may take as long as it takes.
  const settings = { requestTimeout: 0 };
  const http = certificates === null ? createServer(settings) : certificates.serve(createTlsServer(settings));
  http.timeout = SILENCE_MS;
  http.on("request", server.serve);
  const listeners = new Listeners("the console");
  await listeners.listen(listen, (socket) => void http.emit("connection", socket));
  enforceHeaderTimeout(http, SILENCE_MS);
  return async () => {
    http.close();
    listeners.close();
    listeners.destroyConnections();
    await server.close();
  };
}

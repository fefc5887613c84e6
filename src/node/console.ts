import { createServer, type IncomingMessage, type ServerResponse } from "node:http";
import { createServer as createTlsServer } from "node:https";
import { Metadata } from "@grpc/grpc-js";
import { useSecurity } from "../admin/endpoint.js";
import { type Entry, isOwnPage, refuse, type Visitor } from "../console/entry.js";
import { ConsoleServer } from "../console/server.js";
import { connectOver, GrpcClientNetwork, type Session } from "../client/index.js";
import { ON_BEHALF_OF } from "../protocols/grpc/pass-on.js";
import { enforceHeaderTimeout } from "../protocols/header-timeout.js";
import { plainName } from "../protocols/users/users-file.js";
import type { User, Users } from "../protocols/users/users.js";
import { DavError } from "../protocols/webdav/errors.js";
import { Login } from "../protocols/webdav/login.js";
import type { Clock, Runtime } from "../runtime/index.js";
import { noSecurity } from "../wire/channels.js";
import { parseAddress } from "../wire/address.js";
import type { Certificates } from "./certificates.js";
import type { NodeConfig } from "./config.js";
import { holderOf, passFor } from "./console-pass.js";
import { Listeners } from "./listeners.js";

/** The label by which others know where a node serves the console. */
const LABEL = "console";
/** A connection on which nothing moves; pages that are open hear something each second. */
const SILENCE_MS = 60_000;
/** Longest wait for what is asked of the cluster; of a file operation: long enough for several failovers. */
const ANSWER_MS = 10_000;
const FILE_MS = 120_000;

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
  users: Users | null,
  certificates: Certificates | null,
): Promise<() => Promise<void>> {
  if (config.console === undefined || users === null) return async () => {};
  const { listen, operators } = config.console;
  const security = certificates?.channel ?? noSecurity;
  useSecurity(security);
  const own = config.advertise.grpc;
  const others = config.cluster.members.map(({ grpc }) => grpc).filter((grpc) => grpc !== own);
  const context = { endpoints: [own, ...others], timeoutMs: ANSWER_MS };
  const openSession = (person: string): Promise<Session> => {
    const behalf = new Metadata();
    behalf.set(ON_BEHALF_OF, Buffer.from(person));
    const network = new GrpcClientNetwork(runtime.clock, security, behalf);
    const options = { nodes: context.endpoints, clientName: "console", deadlineMs: FILE_MS };
    return connectOver(network, runtime, options, () => network.close());
  };
  const entry = new SignIn(
    users,
    new Login(users, users.guard, "console"),
    new Set(operators.map(plainName)),
    runtime.clock,
  );
  const server = new ConsoleServer({ context, entry, openSession });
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
    listeners.cut();
    await server.close();
  };
}

/** Names and passwords, as for WebDAV, or the pass of a page that another node has served; only operators come in. */
class SignIn implements Entry {
  constructor(
    private readonly users: Users,
    private readonly login: Login,
    private readonly operators: ReadonlySet<string>,
    private readonly clock: Clock,
  ) {}

  async admit(request: IncomingMessage, response: ServerResponse, url: URL): Promise<Visitor | null> {
    const pass = url.searchParams.get("pass");
    if (pass !== null) return this.byPass(pass, request, response);
    try {
      const user = await this.login.of(request);
      if (this.isOperator(user)) return this.visitor(user, isOwnPage(request));
      refuse(response, `let an administrator add ${user.name} to console.operators of every node`);
    } catch (error) {
      if (!(error instanceof DavError)) throw error;
      response.writeHead(error.status, { ...error.headers, "content-type": "text/plain; charset=utf-8" });
      response.end(`${error.message}\n`);
    }
    return null;
  }

  /** Browsers add nothing by themselves to such a request, and pages of other sites have no pass: so any page with one is ours. */
  private byPass(pass: string, { method }: IncomingMessage, response: ServerResponse): Visitor | null {
    const user = holderOf(pass, this.users, this.clock.wallMs());
    if (user === null || !this.isOperator(user)) {
      refuse(response, "open this node's own console");
      return null;
    }
    response.setHeader("access-control-allow-origin", "*");
    if (method !== "OPTIONS") return this.visitor(user, true);
    response.setHeader("access-control-allow-methods", "GET, PUT, POST, DELETE");
    response.setHeader("access-control-allow-headers", "content-type, x-holdfast-console");
    response.writeHead(204).end();
    return null;
  }

  private visitor(user: User, fromOwnPage: boolean): Visitor {
    return { person: user.principal, fromOwnPage, pass: passFor(user, this.clock.wallMs()) };
  }

  private isOperator({ name }: User): boolean {
    return this.operators.has(plainName(name));
  }
}

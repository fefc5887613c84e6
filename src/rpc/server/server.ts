import type { IncomingHttpHeaders, ServerHttp2Stream } from "node:http2";
import type { Socket } from "node:net";
import type { ServiceDefinition, UntypedServiceImplementation } from "@grpc/grpc-js";
import { realScheduler } from "../../runtime/index.js";
import { within } from "../../runtime/wait.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import { toServiceError } from "../../wire/grpc-errors.js";
import { STANDARD_SERVICE_NAMES, standardServices } from "../../wire/standard-services.js";
import { Backlogs } from "./backlog.js";
import { UnaryCall, StreamingCall } from "./calls.js";
import { type ConnectionLimits, Connections, type MakeTlsServer } from "./connections.js";
import { TcpCall } from "./tcp-call.js";
import { type Caller, type Method, rejectCall } from "./exchange.js";
import type { RpcGuard } from "./guard.js";
import { HealthService } from "./health.js";
import { reflectionHandlers } from "./reflection.js";
import { Listeners } from "../listeners.js";

/** What members say to each other, and to the coordinators among them. */
const AMONG_MEMBERS = ["/holdfast.v1.Peer/", "/holdfast.v1.Coordinator/Heartbeat"];

/**
 * At shutdown connections get this long to close gracefully: last responses are in flight, and not every peer
 * disconnects.
 */
const LINGER_MS = 200;

interface ServerSettings {
  readonly name: string;
  readonly listen: { readonly grpc: string };
  readonly transport: "tcp" | "grpc";
  readonly options: ConnectionLimits;
}

/** One service with its handlers. */
export interface HostedService {
  readonly name: string;
  readonly definition: ServiceDefinition;
  readonly handlers: UntypedServiceImplementation;
}

/** The gRPC side of a node: all services on one port, with health and reflection. */
export class GrpcServer {
  private readonly methods = new Map<string, Method>();
  private readonly streams = new Set<StreamingCall>();
  /** Each with the promise that its socket closes. */
  private readonly tcpCalls = new Map<TcpCall, Promise<void>>();
  private unaryCalls = 0;
  /** Called when no unary RPC is in flight any more. */
  private quiet: () => void = () => {};
  private readonly health = new HealthService();
  private readonly names: string[] = [];
  private readonly connections: Connections;
  private readonly listeners = new Listeners("gRPC");
  private guard: RpcGuard | undefined;

  constructor(
    private readonly config: ServerSettings,
    makeTlsServer?: MakeTlsServer,
    private readonly backlogs = new Backlogs(),
  ) {
    this.connections = new Connections(
      makeTlsServer,
      config.options,
      (stream, headers, caller) => this.call(stream, headers, caller),
      config.transport === "grpc" ? null : (socket, caller) => this.tcpCall(socket, caller),
    );
    this.addMethods(standardServices.health, this.health.handlers);
    for (const definition of standardServices.reflection)
      this.addMethods(
        definition,
        reflectionHandlers(() => [...this.names, ...STANDARD_SERVICE_NAMES]),
      );
  }

  add(service: HostedService): void {
    this.addMethods(service.definition, service.handlers);
    this.names.push(`holdfast.v1.${service.name}`);
    this.health.set(`holdfast.v1.${service.name}`, false);
  }

  /** What grpc.health.v1 says, for the node and for each of its services. */
  setServing(serving: boolean): void {
    for (const name of ["", ...this.names]) this.health.set(name, serving);
  }

  /** Listens on the configured address; returns the port. Every call passes `guard` first. */
  listen(guard?: RpcGuard): Promise<number> {
    this.guard = guard;
    return this.listeners.listen(this.config.listen.grpc, (socket) => this.connections.add(socket));
  }

  /** Disconnects clients: their streams end with the reason, while those between members continue. */
  dismissClients(): void {
    this.endStreams((path) => !AMONG_MEMBERS.some((start) => path.startsWith(start)));
  }

  /** Takes no new connections, waits up to `graceMs` for calls that run, ends the streams, and closes what is left. */
  async close(graceMs: number): Promise<void> {
    this.listeners.close();
    await within(realScheduler, graceMs, this.drained());
    this.endStreams(() => true);
    const closed = Promise.all([this.connections.close(), ...this.tcpCalls.values()]);
    await within(realScheduler, LINGER_MS, closed);
    this.listeners.destroyConnections();
    await closed;
  }

  /** Handlers are keyed by their method's name, or the same with a lowercase first letter. */
  private addMethods(definition: ServiceDefinition, handlers: UntypedServiceImplementation): void {
    for (const [name, method] of Object.entries(definition)) {
      const own = (handlers[name] ?? handlers[method.originalName ?? ""]) as Method["handle"] | undefined;
      if (own === undefined) continue;
      const handle: Method["handle"] = (call, respond) =>
        this.guard === undefined ? own(call, respond) : this.guard.serve(method.path, own, call, respond);
      this.methods.set(method.path, { ...method, handle });
    }
  }

  private call(stream: ServerHttp2Stream, headers: IncomingHttpHeaders, caller: Caller): void {
    const method = this.methods.get(headers[":path"] ?? "");
    if (method === undefined || !headers["content-type"]?.startsWith("application/grpc"))
      return rejectCall(stream, headers);
    const incoming = { stream, headers, method, caller, backlogs: this.backlogs };
    if (method.requestStream || method.responseStream) {
      const call: StreamingCall = new StreamingCall(incoming, () => this.streams.delete(call));
      this.streams.add(call);
      call.begin();
    } else {
      this.unaryCalls += 1;
      new UnaryCall(incoming, () => {
        this.unaryCalls -= 1;
        if (this.unaryCalls === 0) this.quiet();
      }).begin();
    }
  }

  private tcpCall(socket: Socket, caller: Caller): void {
    const { connectionSilenceMsMax } = this.config.options;
    const call = new TcpCall(socket, caller, this.methods, connectionSilenceMsMax, this.backlogs);
    this.tcpCalls.set(call, new Promise((resolve) => socket.on("close", () => resolve())));
    socket.on("close", () => this.tcpCalls.delete(call));
  }

  private async drained(): Promise<void> {
    if (this.unaryCalls > 0) await new Promise<void>((resolve) => (this.quiet = resolve));
  }

  private endStreams(chosen: (path: string) => boolean): void {
    const reason = new HoldfastError(ErrorCode.STOPPING, `${this.config.name} is stopping`);
    for (const call of [...this.streams, ...this.tcpCalls.keys()])
      if (chosen(call.method?.path ?? "")) call.finish(toServiceError(reason));
  }
}

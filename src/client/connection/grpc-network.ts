import { type EventEmitter, setMaxListeners } from "node:events";
import { createSecureContext } from "node:tls";
import { type Client, connectivityState, credentials, Metadata } from "@grpc/grpc-js";
import type { ChannelCredentials, ChannelOptions, ServiceError, VerifyOptions } from "@grpc/grpc-js";
import { SILENCE, watched } from "../../rpc/dial.js";
import { dialTcp, type TwoWayCall, type TwoWayMethod } from "../../rpc/tcp-dial.js";
import type { Clock } from "../../runtime/api.js";
import type { Watchdog } from "../../watchdog/program-watchdog.js";
import {
  type ChannelSecurity,
  noSecurity,
  openChannel,
  securityProblem,
  whenConnected,
} from "../../wire/channels.js";
import { HoldfastError } from "../../wire/errors.js";
import { fromServiceError } from "../../wire/grpc-errors.js";
import type { v1 } from "../../wire/index.js";
import { limits } from "../../wire/limits.js";
import { services } from "../../wire/services.js";
import { expiryOf, type Pem, pemSource } from "./certificates.js";
import type { ClientOptions } from "./options.js";
import type { ClientNetwork, ClientStream, StreamEvents } from "./transport-api.js";

function credentialsOf({ ca, key, cert }: Pem, verify?: VerifyOptions): ChannelCredentials {
  return credentials.createSsl(ca ?? null, key ?? null, cert ?? null, verify);
}

/** The same for channels that are made here: each has credentials of its own. */
export function clientSecurity(tls: ClientOptions["tls"]): ChannelSecurity {
  if (tls === undefined) return noSecurity;
  const pem = pemSource(tls);
  const forGrpc = (verify: VerifyOptions) => credentialsOf(pem(), verify);
  const problem = (wallMs: number) => expiryOf(pem().cert, wallMs);
  // Without an authority, grpc-js knows whom this host trusts.
  const hasAuthority = (tls.ca ?? tls.caFile) !== undefined;
  return Object.assign(forGrpc, { problem }, hasAuthority && { context: () => createSecureContext(pem()) });
}

/** Frame and headers around the largest message. */
const FRAMING_BYTES = 1024;
/**
 * What a node may send before it hears that it was read: as much as a reader of files asks for ahead. HTTP/2 has 64 KB, which over
 * a network is one round trip for each.
 */
const WINDOW_BYTES = 4 * 1024 * 1024;
const CHANNEL = {
  "grpc.use_local_subchannel_pool": 1,
  "grpc.max_receive_message_length": limits.messageBytesMax + FRAMING_BYTES,
  "grpc.enable_retries": 0,
  "grpc-node.flow_control_window": WINDOW_BYTES,
};

/**
 * Streams for calls use the raw TCP transport where nodes offer it. For all else there is one channel per node,
 * made and thrown away by us. grpc-js's own balancing and waiting are left out: a channel that once
 * failed backs off for longer than a failover takes, and one that hangs in a connect hangs for 20 s.
 */
export class GrpcClientNetwork implements ClientNetwork {
  /** By address, those that serve one stream alone by address and a number. */
  readonly #clients = new Map<string, Client>();
  readonly #tcpCalls = new Set<TwoWayCall<unknown>>();
  #lastOwn = 0;
  readonly #clock: Clock;
  readonly #security: ChannelSecurity;
  readonly #metadata: Metadata | undefined;
  readonly #closing = new AbortController();

  /** `metadata` goes with each stream for calls, and only gRPC carries it. */
  constructor(
    clock: Clock,
    security: ChannelSecurity = noSecurity,
    metadata?: Metadata,
    readonly watchdog?: Watchdog,
  ) {
    this.#clock = clock;
    this.#security = security;
    this.#metadata = metadata;
    // One for each dial in progress.
    setMaxListeners(0, this.#closing.signal);
  }

  async openFileStream(
    address: string,
    timeoutMs: number,
    events: StreamEvents<v1.IFileResponse>,
    ownConnection = false,
  ): Promise<ClientStream<v1.IFileRequest>> {
    const method = services.FileService["Session"] as Method;
    const tcp = await this.#tcp(address, timeoutMs, method, events);
    if (tcp !== null) return tcp;
    if (!ownConnection) return this.#duplex(await this.#ready(address, timeoutMs), address, method, events);
    const key = `${address}#${++this.#lastOwn}`;
    return this.#duplex(await this.#ready(address, timeoutMs, key), key, method, this.#owning(key, events));
  }

  async openCoordinatorStream(
    address: string,
    timeoutMs: number,
    events: StreamEvents<v1.ICoordinatorResponse>,
  ): Promise<ClientStream<v1.ICoordinatorRequest>> {
    const method = services.Coordinator["Stream"] as Method;
    const tcp = await this.#tcp(address, timeoutMs, method, events);
    return tcp ?? this.#duplex(await this.#ready(address, timeoutMs), address, method, events);
  }

  async openHeartbeat(
    address: string,
    timeoutMs: number,
    events: StreamEvents<v1.IHeartbeatResponse>,
  ): Promise<ClientStream<v1.IHeartbeatRequest>> {
    // On a connection of their own, heartbeats wait behind no calls or events.
    const key = `${address}#heartbeats`;
    const client = await this.#ready(address, timeoutMs, key);
    return this.#duplex(client, key, services.Coordinator["Heartbeat"] as Method, events);
  }

  openWitness(
    address: string,
    request: v1.IWitnessRequest,
    events: StreamEvents<v1.IWitnessNotice>,
  ): ClientStream<never> {
    return this.#serverStream(address, CHANNEL, services.Witness["Register"] as Method, request, events);
  }

  openWatch(
    address: string,
    request: v1.IWatchRequest,
    events: StreamEvents<v1.IWatchResponse>,
  ): ClientStream<never> {
    // No calls share its connection, so only keepalives show that it has gone silent.
    const options = { ...CHANNEL, ...watched(SILENCE) };
    return this.#serverStream(address, options, services.Coordinator["Watch"] as Method, request, events);
  }

  /** The events of a stream that has a channel of its own, which ends with it. */
  #owning<In>(key: string, events: StreamEvents<In>): StreamEvents<In> {
    return {
      onMessage: (message) => events.onMessage(message),
      onClosed: (reason) => {
        this.#forget(key);
        events.onClosed(reason);
      },
    };
  }

  /** It has a channel of its own, since one that outlived a failed stream would dial its node without end. */
  #serverStream<In>(
    address: string,
    options: ChannelOptions,
    method: Method,
    request: object,
    events: StreamEvents<In>,
  ): ClientStream<never> {
    const client = openChannel(address, this.#security, options);
    const key = `${address}#${++this.#lastOwn}`;
    this.#clients.set(key, client);
    const call = client.makeServerStreamRequest(
      method.path,
      method.requestSerialize,
      method.responseDeserialize,
      request,
    );
    forward(call, address, this.#owning(key, events));
    return {
      congested: false,
      send() {},
      close: (silent) => this.#end(key, call, silent),
    };
  }

  /** Closes all channels; open streams end. */
  close(): void {
    this.#closing.abort();
    for (const call of this.#tcpCalls) call.cancel();
    for (const client of this.#clients.values()) client.close();
    this.#clients.clear();
  }

  /** Null: the stream has to go by gRPC. */
  async #tcp<Out, In>(
    address: string,
    connectMs: number,
    method: Method,
    events: StreamEvents<In>,
  ): Promise<ClientStream<Out> | null> {
    if (this.#metadata !== undefined) return null;
    const target = { address, connectMs, security: this.#security, signal: this.#closing.signal };
    const call = await dialTcp(target, method).catch((thrown: unknown) => {
      throw this.#failedAt(address, thrown);
    });
    if (call === null) return null;
    this.#tcpCalls.add(call);
    const forget = () => this.#tcpCalls.delete(call);
    forward(call.on("end", forget).on("error", forget), address, events);
    return new GrpcStream<Out>(call, () => call.cancel());
  }

  #client(address: string, key = address): Client {
    const known = this.#clients.get(key);
    if (known !== undefined) {
      const state = known.getChannel().getConnectivityState(false);
      if (state === connectivityState.READY || state === connectivityState.IDLE) return known;
      this.#forget(key);
    }
    const client = openChannel(address, this.#security, CHANNEL);
    this.#clients.set(key, client);
    return client;
  }

  #forget(address: string): void {
    this.#clients.get(address)?.close();
    this.#clients.delete(address);
  }

  /** A client whose connection stands; a rejection rejects at once, silence after `timeoutMs`. */
  async #ready(address: string, timeoutMs: number, key = address): Promise<Client> {
    const client = this.#client(address, key);
    try {
      await whenConnected(client, this.#clock.wallMs() + timeoutMs);
      return client;
    } catch (thrown) {
      if (this.#clients.get(key) === client) this.#forget(key);
      throw this.#failedAt(address, thrown);
    }
  }

  #failedAt(address: string, thrown: unknown): HoldfastError {
    const { code, message } = HoldfastError.from(thrown);
    return new HoldfastError(
      code,
      `${address}: ${securityProblem(this.#security, this.#clock.wallMs()) || message}`,
    );
  }

  #duplex<Out, In>(
    client: Client,
    address: string,
    method: Method,
    events: StreamEvents<In>,
  ): ClientStream<Out> {
    const call = client.makeBidiStreamRequest(
      method.path,
      method.requestSerialize,
      method.responseDeserialize,
      this.#metadata ?? new Metadata(),
    );
    forward(call, address, events);
    return new GrpcStream<Out>(call, (silent) => this.#end(address, call, silent));
  }

  #end(address: string, call: { cancel(): void }, silent = false): void {
    call.cancel();
    if (silent) this.#forget(address);
  }
}

type Method = TwoWayMethod<unknown>;

class GrpcStream<Out> implements ClientStream<Out> {
  readonly #call: TwoWayCall<unknown>;
  readonly #end: (silent?: boolean) => void;
  #congested = false;

  constructor(call: TwoWayCall<unknown>, end: (silent?: boolean) => void) {
    this.#call = call;
    this.#end = end;
    call.on("drain", () => (this.#congested = false));
  }

  get congested(): boolean {
    return this.#congested;
  }

  send(message: Out): void {
    this.#congested = !this.#call.write(message);
  }

  close(silent?: boolean): void {
    this.#end(silent);
  }
}

/** Messages and exactly one end, whichever of grpc-js's events comes first. */
function forward<In>(call: EventEmitter, address: string, events: StreamEvents<In>): void {
  let ended = false;
  const end = (reason: string) => {
    if (ended) return;
    ended = true;
    events.onClosed(reason);
  };
  call.on("data", (message: unknown) => {
    if (!ended) events.onMessage(message as In);
  });
  call.on("error", (error: ServiceError) => {
    const typed = fromServiceError(error);
    end(`${address}: ${typed.codeName} ${typed.message}`);
  });
  call.on("end", () => end(`${address} ended the stream`));
}

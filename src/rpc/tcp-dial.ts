import { EventEmitter } from "node:events";
import { connect, isIP, type OnReadOpts, type Socket } from "node:net";
import { checkServerIdentity, connect as connectTls, type SecureContext } from "node:tls";
import { parseAddress } from "../wire/address.js";
import { type ChannelSecurity, OTHER_CA } from "../wire/channels.js";
import { ErrorCode, HoldfastError } from "../wire/errors.js";
import { toServiceError } from "../wire/grpc-errors.js";
import { RESPONSE_BYTES_MAX } from "./messages.js";
import { TCP_ALPN, TcpStream, PREFACE, KEEPALIVE_MS } from "./tcp-stream.js";
import { timerDelay } from "../runtime/scheduler.js";

/** The caller's side of a bidirectional stream, of grpc-js or of the raw TCP transport. It emits "data", "drain", and "end" or "error". */
export interface TwoWayCall<Out> extends EventEmitter {
  /** False when the next had better wait for "drain". */
  write(message: Out): boolean;
  /** What was written still leaves. */
  end(): void;
  cancel(): void;
}

/** What is called. */
export interface TwoWayMethod<Out> {
  readonly path: string;
  readonly requestSerialize: (message: Out) => Buffer;
  readonly responseDeserialize: (bytes: Buffer) => unknown;
}

/** Where a stream goes, and how long it waits. */
export interface TcpTarget {
  /** As configured: certificates are verified against it. */
  readonly address: string;
  /** One of its IP addresses, where the caller has looked them up. */
  readonly dialled?: string;
  readonly security: ChannelSecurity;
  readonly connectMs: number;
  /** Absent: the caller notices by itself when a node is silent. */
  readonly silence?: { readonly keepaliveMs: number; readonly timeoutMs: number };
  /** Aborts the dial. */
  readonly signal: AbortSignal;
}

/** By OpenSSL's code. gRPC would fail in the same way, and could not say why. */
const CERTIFICATE_PROBLEMS: Readonly<Record<string, string>> = {
  CERT_HAS_EXPIRED: "the node's certificate, or that of its CA, has expired",
  SELF_SIGNED_CERT_IN_CHAIN: OTHER_CA,
  UNABLE_TO_VERIFY_LEAF_SIGNATURE: OTHER_CA,
  CERT_SIGNATURE_FAILURE: OTHER_CA,
};

/** All streams read into it between messages, and copy what they keep before the next read. */
const scratch = Buffer.allocUnsafeSlow(64 * 1024);

/**
 * Opens a call over the raw TCP transport. Null: the peer does not offer it (`transport: grpc`, an older
 * node, a gRPC proxy), and is to be called by gRPC. Throws NOT_READY if the connection fails,
 * DEADLINE_EXCEEDED if the peer does not respond.
 */
export function dialTcp<Out>(target: TcpTarget, method: TwoWayMethod<Out>): Promise<TwoWayCall<Out> | null> {
  const { address, security, signal } = target;
  const place = parseAddress(target.dialled ?? address);
  return new Promise((resolve, reject) => {
    const context = typeof security === "function" ? security.context?.() : undefined;
    if (place === null || context === undefined) return resolve(null);
    let call: TcpCall<Out> | null = null;
    let echoed = 0;
    let reached = false;
    const settle = (outcome: TcpCall<Out> | HoldfastError | null) => {
      clearTimeout(timer);
      signal.removeEventListener("abort", giveUp);
      if (call === null) socket.destroy();
      if (outcome instanceof HoldfastError) reject(outcome);
      else resolve(outcome);
    };
    const fail = (code: ErrorCode, why: string) => settle(new HoldfastError(code, why));
    const giveUp = () => fail(ErrorCode.CANCELLED, "the network was closed");
    const take = (data: Buffer) => {
      if (call !== null) return call.stream.take(data);
      if (!data.equals(PREFACE.subarray(echoed, echoed + data.length))) return settle(null);
      echoed += data.length;
      if (echoed === PREFACE.length) settle((call = new TcpCall(socket, method, target.silence)));
    };
    const onread: OnReadOpts = {
      buffer: () => call?.stream.reader.rest() ?? scratch,
      callback(length, into) {
        take((into as Buffer).subarray(0, length));
        return true;
      },
    };
    const socket = openSocket(place, parseAddress(address)?.host ?? address, context, onread);
    const late = () => fail(ErrorCode.DEADLINE_EXCEEDED, `no response within ${target.connectMs} ms`);
    const timer = setTimeout(late, timerDelay(target.connectMs));
    signal.addEventListener("abort", giveUp);
    // What breaks a socket also closes it.
    socket.on("error", ({ code }: NodeJS.ErrnoException) => {
      const why = CERTIFICATE_PROBLEMS[code ?? ""];
      if (why !== undefined) fail(ErrorCode.NOT_READY, why);
    });
    socket.on("connect", () => (reached = true));
    socket.on(context === null ? "connect" : "secureConnect", () => socket.write(PREFACE));
    socket.on("close", () =>
      reached ? settle(null) : fail(ErrorCode.NOT_READY, "connection refused or unreachable"),
    );
    if (signal.aborted) giveUp();
  });
}

function openSocket(
  { host, port }: { readonly host: string; readonly port: number },
  name: string,
  secureContext: SecureContext | null,
  onread: OnReadOpts,
): Socket {
  const options = { host, port, onread };
  if (secureContext === null) return connect(options);
  return connectTls({
    ...options,
    ...(isIP(name) ? {} : { servername: name }),
    secureContext,
    rejectUnauthorized: true,
    ALPNProtocols: [TCP_ALPN, "h2"],
    checkServerIdentity: (_, certificate) => checkServerIdentity(name, certificate),
  });
}

class TcpCall<Out> extends EventEmitter implements TwoWayCall<Out> {
  readonly stream: TcpStream;
  /** Null: it ended well. Undefined: neither side has ended it. */
  private outcome: HoldfastError | null | undefined;

  constructor(
    private readonly socket: Socket,
    private readonly method: TwoWayMethod<Out>,
    { keepaliveMs, timeoutMs } = { keepaliveMs: KEEPALIVE_MS, timeoutMs: Infinity },
  ) {
    super();
    const disconnect = (outcome: HoldfastError | null) => this.disconnect(outcome);
    const onMessage = (bytes: Buffer) => this.received(bytes);
    this.stream = new TcpStream(
      socket,
      { onMessage, onEnd: disconnect, onMalformed: disconnect },
      RESPONSE_BYTES_MAX,
    );
    this.stream.keepAlive(keepaliveMs, timeoutMs);
    this.stream.send(Buffer.from(`${method.path} ${keepaliveMs}`));
    socket.on("drain", () => this.emit("drain"));
    socket.on("end", () => socket.destroy());
    socket.on("close", () => {
      const lost = `the connection is lost: ${socket.errored?.message ?? "the peer closed it"}`;
      if (this.outcome === null) this.emit("end");
      else this.emit("error", toServiceError(this.outcome ?? new HoldfastError(ErrorCode.NOT_READY, lost)));
    });
  }

  write(message: Out): boolean {
    let bytes: Buffer;
    try {
      bytes = this.method.requestSerialize(message);
    } catch (error) {
      this.disconnect(HoldfastError.from(error));
      return false;
    }
    return this.stream.send(bytes);
  }

  end(): void {
    this.outcome ??= null;
    this.stream.end(null);
  }

  cancel(): void {
    this.disconnect(new HoldfastError(ErrorCode.CANCELLED, "cancelled by the caller"));
  }

  private received(bytes: Buffer): void {
    let message: unknown;
    try {
      message = this.method.responseDeserialize(bytes);
    } catch (error) {
      return this.disconnect(HoldfastError.from(error));
    }
    this.emit("data", message);
  }

  private disconnect(outcome: HoldfastError | null): void {
    if (!this.socket.destroyed) this.outcome = outcome;
    this.socket.destroy();
  }
}

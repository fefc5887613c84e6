import {
  createServer,
  type Http2Server,
  type IncomingHttpHeaders,
  type ServerHttp2Session,
  type ServerHttp2Stream,
} from "node:http2";
import type { Socket } from "node:net";
import type { Server as TlsServer, TlsOptions, TLSSocket } from "node:tls";
import { TCP_ALPN, PREFACE } from "../tcp-stream.js";
import type { Caller } from "./exchange.js";

/** Makes a TLS server that presents a certificate, and asks for one. */
export type MakeTlsServer = (options: TlsOptions) => TlsServer;

/** A connection is pinged this long after its last ping was acknowledged. */
const PROBE_MS = 3_000;

/**
 * What a client may send before it hears that it was read. HTTP/2 has 64 KB: a large file then costs both sides twice the CPU
 * time, and over a network one round trip for each.
 */
const WINDOW_BYTES = 1024 * 1024;

export interface ConnectionLimits {
  readonly streamsPerConnectionMax: number;
  readonly connectionSilenceMsMax: number;
}

/** The connections of the gRPC port: those of HTTP/2 are served here, raw TCP streams are handed on. */
export class Connections {
  private readonly server: Http2Server;
  private readonly tls: TlsServer | undefined;
  private readonly open = new Set<ServerHttp2Session>();
  private allClosed: () => void = () => {};

  constructor(
    makeTlsServer: MakeTlsServer | undefined,
    private readonly bounds: ConnectionLimits,
    private readonly onCall: (
      stream: ServerHttp2Stream,
      headers: IncomingHttpHeaders,
      caller: Caller,
    ) => void,
    /** Null: the raw TCP transport is not offered. */
    private readonly onTcp: ((socket: Socket, caller: Caller) => void) | null,
  ) {
    this.server = createServer({
      settings: { maxConcurrentStreams: bounds.streamsPerConnectionMax, initialWindowSize: WINDOW_BYTES },
      // The library rejects new streams beyond it, those of other members too.
      maxSessionMemory: Number.MAX_SAFE_INTEGER,
    });
    this.server.on("session", (session) => this.serve(session));
    this.tls = makeTlsServer?.({ ALPNProtocols: onTcp === null ? ["h2"] : [TCP_ALPN, "h2"] });
    this.tls?.on("tlsClientError", (_, socket) => socket.destroy());
    this.tls?.on("secureConnection", (socket) => {
      socket.on("error", () => undefined);
      if (socket.alpnProtocol === TCP_ALPN) this.sort(socket);
      else this.server.emit("connection", socket);
    });
  }

  add(socket: Socket): void {
    // What breaks a socket also closes it.
    socket.on("error", () => undefined);
    if (this.tls === undefined) this.sort(socket);
    else this.tls.emit("connection", socket);
  }

  /** The first bytes tell the raw TCP transport from HTTP/2. */
  private sort(socket: Socket): void {
    const timer = setTimeout(() => socket.destroy(), PROBE_MS + this.bounds.connectionSilenceMsMax);
    let first = Buffer.alloc(0);
    const sniff = (data: Buffer) => {
      first = Buffer.concat([first, data]);
      const isPreface = first.equals(PREFACE.subarray(0, first.length));
      if (isPreface && first.length < PREFACE.length) return;
      clearTimeout(timer);
      socket.pause().off("data", sniff);
      if (isPreface) return this.onTcp ? this.onTcp(socket, callerOf(socket as TLSSocket)) : socket.destroy();
      socket.unshift(first);
      this.server.emit("connection", socket);
    };
    socket.on("data", sniff).on("close", () => clearTimeout(timer));
  }

  /** Resolves when the last has closed; each closes after its last call. */
  async close(): Promise<void> {
    for (const session of this.open) session.close();
    if (this.open.size > 0) await new Promise<void>((resolve) => (this.allClosed = resolve));
  }

  private serve(session: ServerHttp2Session): void {
    this.open.add(session);
    session.setLocalWindowSize(WINDOW_BYTES);
    const caller = callerOf(session.socket as TLSSocket);
    session.on("stream", (stream, headers) => {
      // What breaks a stream also closes it.
      stream.on("error", () => undefined);
      // The bytes that `sort` has put back are parsed at once, so they may have reset the stream already. A response would throw.
      if (!stream.destroyed && !stream.closed) this.onCall(stream, headers, caller);
    });
    const stopProbing = this.probe(session);
    session.on("close", () => {
      stopProbing();
      this.open.delete(session);
      if (this.open.size === 0) this.allClosed();
    });
  }

  /** Detects a client whose host has failed, and frees its streams. */
  private probe(session: ServerHttp2Session): () => void {
    const { socket } = session;
    let timer: NodeJS.Timeout;
    // On a slow link the acknowledgement waits behind what the client has sent before.
    const wait = () => {
      const { bytesRead } = socket;
      timer = setTimeout(() => {
        if (session.destroyed) return;
        if (socket.bytesRead > bytesRead) wait();
        else session.destroy();
      }, this.bounds.connectionSilenceMsMax);
    };
    const ask = () => {
      // One that is ending closes when its other end has hung up as well.
      if (session.destroyed) return;
      wait();
      session.ping((error) => {
        clearTimeout(timer);
        if (error !== null) session.destroy();
        else timer = setTimeout(ask, PROBE_MS);
      });
    };
    timer = setTimeout(ask, PROBE_MS);
    return () => clearTimeout(timer);
  }
}

function callerOf(socket: TLSSocket): Caller {
  const { remoteAddress, remotePort } = socket;
  const certificate = socket.authorized ? socket.getPeerCertificate() : undefined;
  return {
    address: `${remoteAddress}:${remotePort}`,
    proven:
      certificate === undefined ? {} : { transportSecurityType: "ssl", sslPeerCertificate: certificate },
  };
}

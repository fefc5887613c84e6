/** The owner's end of links. It gives each connection on them to the program's own server, with all its limits and middleware. */
import { createServer } from "node:http";
import { createServer as createHttp2Server, type Http2Stream, type ServerHttp2Session } from "node:http2";
import type { Server } from "node:net";
import type { Duplex } from "node:stream";
import { Server as TlsServer } from "node:tls";
import type { Runtime } from "../../../../runtime/api.js";
import { within } from "../../../../runtime/wait.js";
import type { KeyPeers } from "../../key-peers.js";
import type { GroupServer } from "../../key-server.js";
import { CALL_FACTS, type ClientFacts, showFacts } from "./client-facts.js";
import { acceptLinks } from "./entrance.js";
import { Frame } from "./frames.js";
import { Link } from "./link.js";
import type { LinkSecurity } from "./link-security.js";
import { type LinkSocket, ON_LINK } from "./link-socket.js";

/** A peer that hangs must not keep a server from leaving. */
const RETIRE_MS = 1_000;
const FLUSH_MS = 5_000;

export class LinkAcceptor {
  readonly #links = new Set<Link>();
  #isDraining = false;
  #onNoLinks = () => {};

  constructor(
    private readonly group: GroupServer,
    private readonly peers: KeyPeers,
    private readonly security: LinkSecurity,
    private readonly runtime: Runtime,
    /** Takes the connections of `fetch`. */
    private readonly calls: Server,
  ) {
    group.onClosed(acceptLinks(group.name, (carrier, server) => this.#accept(carrier, server)));
  }

  /** Has the peers end their links, so that none sends a request into a process that exits. Then waits for what was written. */
  async drained(): Promise<void> {
    const { scheduler } = this.runtime;
    this.#isDraining = true;
    for (const link of this.#links) link.retire();
    if (this.#links.size > 0)
      await within(scheduler, RETIRE_MS, new Promise<void>((resolve) => (this.#onNoLinks = resolve)));
    await within(scheduler, FLUSH_MS, Promise.all([...this.#links].map((link) => link.flushed())));
  }

  #accept(carrier: Duplex, server: Server): void {
    let wrapped: Duplex;
    try {
      wrapped = this.security.wrap(carrier, true);
    } catch {
      // The key does not fit the certificate, which the calls to the cluster report.
      return void carrier.destroy();
    }
    let isServing = false;
    const link: Link = new Link(wrapped, this.runtime.scheduler, {
      onHello: (secret) =>
        void this.#greet(link, wrapped, secret).then((isPeer) =>
          isPeer ? (isServing = true) : link.destroy(),
        ),
      onOpen: (socket, facts) => {
        socket.isCall = facts === CALL_FACTS;
        if (socket.isCall) serve(this.calls, socket, { isHttp2: false, fields: {} });
        else serve(server, socket, JSON.parse(facts) as ClientFacts);
      },
      onTick: () => {
        // The server's `close` waits for the link, as for any connection.
        if (!isServing || (server.listening && this.group.isOpen())) return;
        isServing = false;
        link.retire();
      },
      onClosed: () => this.#links.delete(link) && this.#links.size === 0 && this.#onNoLinks(),
    });
    this.#links.add(link);
  }

  async #greet(link: Link, wrapped: Duplex, secret: string): Promise<boolean> {
    const peer = await this.peers.bySecret(secret);
    if (peer === null) return false;
    const isThatPeer = () => this.security.problemOf(wrapped, peer, this.runtime.clock.wallMs()) === null;
    if (!isThatPeer()) await this.peers.read();
    if (link.isClosed || this.#isDraining || !isThatPeer()) return false;
    link.trust(peer.leaseMs);
    link.hello("");
    return true;
  }
}

function serve(target: Server, socket: LinkSocket, facts: ClientFacts): void {
  const server = speaking(target, facts.isHttp2);
  const dress = (each: object) => showFacts(Object.assign(each, { [ON_LINK]: socket }), facts);
  dress(Object.assign(socket, { server }).on("error", () => {}));
  const isTls = server instanceof TlsServer;
  if (isTls && "updateSettings" in server && !facts.fields["alpnProtocol"])
    Object.assign(socket, { alpnProtocol: facts.isHttp2 && "h2" });
  const onSession = (session: ServerHttp2Session) => {
    // The session has wrapped the socket, and shows only a proxy of that. A method that returns `this` reveals it.
    dress(session.socket.setMaxListeners(session.socket.getMaxListeners()));
    session.prependListener("stream", (stream: Http2Stream) =>
      stream.on("aborted", () => socket.signal(Frame.ABORTED, stream.id ?? 0)),
    );
  };
  if (facts.isHttp2) server.prependListener("session", onSession);
  server.emit(isTls ? "secureConnection" : "connection", socket);
  server.off("session", onSession);
}

const translators = new WeakMap<Server, Server>();

/** Clients may come to another server of the program than the one at its address, and speak a protocol that this does not. */
function speaking(server: Server, isHttp2: boolean): Server {
  if ((isHttp2 ? "updateSettings" : "headersTimeout") in server) return server;
  let translator = translators.get(server);
  if (translator === undefined) {
    translator = isHttp2 ? createHttp2Server() : createServer();
    for (const event of ["request", "checkContinue", "checkExpectation", "upgrade"])
      if (server.listenerCount(event) > 0)
        translator.on(event, (...args: unknown[]) => server.emit(event, ...args));
    translators.set(server, translator);
  }
  return translator;
}

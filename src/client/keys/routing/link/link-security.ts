/**
 * How the ends of a link know each other. A group's certificate is a client's, with no host in it, so TLS cannot check it as a
 * server's. Each server puts its certificate's fingerprint into its own record instead, which the cluster lets only its group write.
 */
import { X509Certificate } from "node:crypto";
import type { Duplex } from "node:stream";
import { connect, createSecureContext, TLSSocket } from "node:tls";
import { type Pem, pemSource } from "../../../connection/certificates.js";
import type { ClientOptions } from "../../../connection/options.js";
import { LINK_LABEL, type Peer, PLAIN } from "../../key-peers.js";
import type { GroupServer } from "../../key-server.js";

export class LinkSecurity {
  readonly #pem: (() => Pem) | null;
  #label = "";

  constructor(
    private readonly server: GroupServer,
    tls: ClientOptions["tls"],
    readonly allowsPlainText: boolean,
  ) {
    this.#pem = tls && (tls.cert ?? tls.certFile) !== undefined ? pemSource(tls) : null;
    this.certificate();
  }

  get hasTls(): boolean {
    return this.#pem !== null;
  }

  /** Reads the certificate for a new link, and tells the group if it was renewed. */
  certificate(): Pick<Pem, "cert" | "key"> | null {
    const pem = this.#pem?.();
    const label = pem ? fingerprintOf(pem) : PLAIN;
    if (label !== this.#label) this.server.setLabel(LINK_LABEL, (this.#label = label));
    return pem ? { cert: pem.cert, key: pem.key } : null;
  }

  /** Nothing may be sent on the result, or believed, until `problemOf` has found none. */
  wrap(carrier: Duplex, isOwner: boolean): Duplex {
    const pem = this.certificate();
    if (pem === null) return carrier;
    const secureContext = createSecureContext({ ...pem, minVersion: "TLSv1.3" });
    const options = { secureContext, rejectUnauthorized: false };
    const secure = isOwner
      ? new TLSSocket(carrier as TLSSocket, { ...options, isServer: true, requestCert: true })
      : connect({ ...options, socket: carrier });
    carrier.on("close", () => secure.destroy());
    return secure.on("error", () => {}).on("close", () => carrier.destroy());
  }

  /** Returns why the other end is not this peer, or null if it is. */
  problemOf(wrapped: Duplex, peer: Peer, wallMs: number): string | null {
    if (!this.hasTls) return null;
    const shown = (wrapped as TLSSocket).getPeerCertificate();
    if (!shown?.fingerprint256 || shown.fingerprint256 !== peer.link)
      return "its certificate is not the one that it has registered";
    return Date.parse(shown.valid_to) < wallMs ? "its certificate has expired" : null;
  }
}

function fingerprintOf({ cert }: Pem): string {
  try {
    return new X509Certificate(cert ?? "").fingerprint256;
  } catch {
    // The calls to the cluster report that.
    return "unreadable";
  }
}

import { X509Certificate } from "node:crypto";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { readFile } from "node:fs/promises";
import type { Server } from "node:https";
import type { Socket } from "node:net";
import {
  checkServerIdentity,
  connect,
  createSecureContext,
  rootCertificates,
  type SecureContext,
  type TLSSocket,
} from "node:tls";
import { isDeepStrictEqual } from "node:util";
import type { Runtime } from "../../runtime/api.js";
import { every } from "../../runtime/wait.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";

/** Those from public authorities last for weeks, and are replaced while the node runs. */
const LOOK_EVERY_MS = 60_000;

interface Pems {
  readonly cert: Buffer;
  readonly key: Buffer;
  /** The cluster's CA; empty without one. */
  readonly authority: string;
}

/** The certificate that WebDAV clients see: one for all nodes, or this node's own from the cluster's CA. */
export class Certificate {
  private pems: Pems;
  private server: Server | null = null;
  private trusted: SecureContext | null = null;
  private distrusted = "";
  /** Ends the looks at the files. */
  stop = (): void => {};

  /** Throws HoldfastError when the files cannot be used. */
  constructor(
    private readonly files: {
      readonly certificate: string;
      readonly key: string;
      readonly authority?: string | undefined;
    },
    private readonly runtime: Pick<Runtime, "clock" | "scheduler" | "log">,
  ) {
    try {
      this.pems = this.checked({
        cert: readFileSync(files.certificate),
        key: readFileSync(files.key),
        authority: files.authority ? readFileSync(files.authority, "utf8") : "",
      });
    } catch (error) {
      throw new HoldfastError(
        ErrorCode.INVALID_ARGUMENT,
        `the certificate of dav (${files.certificate}) cannot be used: ${(error as Error).message}`,
        { next: "correct dav.certificate and dav.key, or renew the certificate" },
      );
    }
  }

  /** Gives it to a server, and each new one after it. */
  serve(server: Server): Server {
    server.setSecureContext(this.pems);
    this.server = server;
    this.stop = every(this.runtime.scheduler, LOOK_EVERY_MS, () => this.look());
    return server;
  }

  /**
   * Starts TLS on a connection to another node. That node has to show this very certificate, whose CA may be unknown here, or a valid
   * one for its host or for this certificate's name.
   */
  async secure(socket: Socket, host: string, signal: AbortSignal): Promise<TLSSocket> {
    const { cert, authority } = this.pems;
    const own = new X509Certificate(cert);
    const secured = connect({
      socket,
      secureContext: (this.trusted ??= createSecureContext({ ca: [cert, authority, ...rootCertificates] })),
      checkServerIdentity: (_, peer) =>
        checkServerIdentity(nameOf(own), peer) && checkServerIdentity(host, peer),
      // The verdict follows below, before anything is sent.
      rejectUnauthorized: false,
    });
    await once(secured, "secureConnect", { signal });
    if (secured.authorized || secured.getPeerX509Certificate()?.raw.equals(own.raw)) return secured;
    secured.destroy();
    const error = `the WebDAV certificate of ${host} is not trusted: ${String(secured.authorizationError)}`;
    if (error !== this.distrusted)
      this.runtime.log.warn(
        { error },
        "WebDAV requests cannot be forwarded; give all nodes the same dav.certificate",
      );
    this.distrusted = error;
    throw new Error(error);
  }

  /** Takes what the files hold now, also where that is unchanged. */
  reload(): void {
    void this.look(true);
  }

  /** The files may lie on shared storage, which can hang. */
  private async look(always = false): Promise<void> {
    const { log } = this.runtime;
    const file = this.files.certificate;
    try {
      const authority = this.files.authority ? await readFile(this.files.authority, "utf8") : "";
      const pems = { cert: await readFile(file), key: await readFile(this.files.key), authority };
      if (!always && isDeepStrictEqual(pems, this.pems)) return;
      this.pems = this.checked(pems);
      this.trusted = null;
      this.server?.setSecureContext(pems);
      log.info({ file }, "the WebDAV certificate was reloaded");
    } catch (error) {
      log.warn(
        { file, error: String(error) },
        "the new WebDAV certificate cannot be used; the old one remains in use",
      );
    }
  }

  private checked(pems: Pems): Pems {
    const { validTo } = new X509Certificate(pems.cert);
    if (Date.parse(validTo) < this.runtime.clock.wallMs()) throw new Error(`it expired on ${validTo}`);
    // Throws where the key is that of another certificate.
    createSecureContext(pems);
    return pems;
  }
}

function nameOf({ subjectAltName = "", subject }: X509Certificate): string {
  const name = /(?:DNS|IP Address):([^,\s]+)/.exec(subjectAltName)?.[1] ?? /CN=(.+)/.exec(subject)?.[1] ?? "";
  return name.replace("*", "node");
}

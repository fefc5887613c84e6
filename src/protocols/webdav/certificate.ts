import { X509Certificate } from "node:crypto";
import { readFileSync, statSync } from "node:fs";
import type { Server } from "node:https";
import { createSecureContext } from "node:tls";
import type { Runtime } from "../../runtime/api.js";
import { every } from "../../runtime/wait.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";

/** Those from public authorities last for weeks, and are replaced while the node runs. */
const LOOK_EVERY_MS = 60_000;

interface Pems {
  readonly cert: Buffer;
  readonly key: Buffer;
}

/** The certificate that people's computers see: of the name by which they know the file server, the same at all nodes. */
export class Certificate {
  private pems: Pems;
  private mark: string;
  private server: Server | null = null;
  /** Ends the looks at the files. */
  stop = (): void => {};

  /** Throws HoldfastError when the files cannot be used. */
  constructor(
    private readonly files: { readonly certificate: string; readonly key: string },
    private readonly runtime: Pick<Runtime, "clock" | "scheduler" | "log">,
  ) {
    this.mark = this.seen();
    this.pems = this.read();
  }

  /** Gives it to a server, and each new one after it. */
  serve(server: Server): Server {
    server.setSecureContext(this.pems);
    this.server = server;
    this.stop = every(this.runtime.scheduler, LOOK_EVERY_MS, () => this.look());
    return server;
  }

  /** By which another node is recognised as one of the same file server. */
  identity(): { readonly name: string; readonly certificate: Buffer } {
    const { subjectAltName = "", subject } = new X509Certificate(this.pems.cert);
    const name =
      /(?:DNS|IP Address):([^,\s]+)/.exec(subjectAltName)?.[1] ?? /CN=(.+)/.exec(subject)?.[1] ?? "";
    return { name: name.replace("*", "node"), certificate: this.pems.cert };
  }

  /** Reads the files now, also where they seem unchanged. */
  reload(): void {
    this.mark = "";
    this.look();
  }

  private look(): void {
    const { log } = this.runtime;
    try {
      const mark = this.seen();
      if (mark === this.mark) return;
      const pems = this.read();
      this.server?.setSecureContext(pems);
      this.pems = pems;
      this.mark = mark;
      log.info({ file: this.files.certificate }, "the WebDAV certificate was reloaded");
    } catch (error) {
      log.warn(
        { error: String(error) },
        "the new WebDAV certificate cannot be used; the old one remains in use",
      );
    }
  }

  private seen(): string {
    const { certificate, key } = this.files;
    return [certificate, key].map((file) => statSync(file, { throwIfNoEntry: false })?.mtimeMs).join(":");
  }

  private read(): Pems {
    const { certificate, key } = this.files;
    try {
      const pems = { cert: readFileSync(certificate), key: readFileSync(key) };
      const { validTo } = new X509Certificate(pems.cert);
      if (Date.parse(validTo) < this.runtime.clock.wallMs()) throw new Error(`it expired on ${validTo}`);
      // Throws where the key is that of another certificate.
      createSecureContext(pems);
      return pems;
    } catch (error) {
      throw new HoldfastError(
        ErrorCode.INVALID_ARGUMENT,
        `the certificate of dav (${certificate}) cannot be used: ${(error as Error).message}`,
        { next: "correct dav.certificate and dav.key, or renew the certificate" },
      );
    }
  }
}

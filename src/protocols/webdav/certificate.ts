import { X509Certificate } from "node:crypto";
import { readFileSync } from "node:fs";
import { readFile } from "node:fs/promises";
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
  private server: Server | null = null;
  /** Ends the looks at the files. */
  stop = (): void => {};

  /** Throws HoldfastError when the files cannot be used. */
  constructor(
    private readonly files: { readonly certificate: string; readonly key: string },
    private readonly runtime: Pick<Runtime, "clock" | "scheduler" | "log">,
  ) {
    try {
      this.pems = this.checked({ cert: readFileSync(files.certificate), key: readFileSync(files.key) });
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

  /** By which another node is recognised as one of the same file server. */
  identity(): { readonly name: string; readonly certificate: Buffer } {
    const { subjectAltName = "", subject } = new X509Certificate(this.pems.cert);
    const name =
      /(?:DNS|IP Address):([^,\s]+)/.exec(subjectAltName)?.[1] ?? /CN=(.+)/.exec(subject)?.[1] ?? "";
    return { name: name.replace("*", "node"), certificate: this.pems.cert };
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
      const pems = { cert: await readFile(file), key: await readFile(this.files.key) };
      if (!always && pems.cert.equals(this.pems.cert) && pems.key.equals(this.pems.key)) return;
      this.pems = this.checked(pems);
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

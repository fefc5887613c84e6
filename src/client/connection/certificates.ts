import { X509Certificate } from "node:crypto";
import { readFileSync } from "node:fs";
import { createSecureContext } from "node:tls";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import type { ClientTls, ClientTlsFiles } from "./options.js";

export type Pem = Readonly<Record<"ca" | "cert" | "key", Buffer | undefined>>;

/** Gives the certificates for the next connection. While their files are being replaced, those are the last that fitted together. */
export function pemSource(tls: ClientTls & ClientTlsFiles): () => Pem {
  let last = readPem(tls);
  if ((tls.caFile ?? tls.certFile ?? tls.keyFile) === undefined) return () => last;
  return () => {
    try {
      const now = readPem(tls);
      createSecureContext(now);
      if ([now.ca, now.cert, now.key].every((pem) => pem?.length !== 0)) last = now;
    } catch {
      // The next connection tries again.
    }
    return last;
  };
}

function readPem(tls: ClientTls & ClientTlsFiles): Pem {
  const read = (text: string | Uint8Array | undefined, file: string | undefined) => {
    if (file === undefined) return text === undefined ? undefined : Buffer.from(text);
    try {
      return readFileSync(file);
    } catch (error) {
      throw new HoldfastError(
        ErrorCode.INVALID_ARGUMENT,
        `tls: ${file} cannot be read: ${(error as Error).message}`,
      );
    }
  };
  return {
    ca: read(tls.ca, tls.caFile),
    cert: read(tls.cert, tls.certFile),
    key: read(tls.key, tls.keyFile),
  };
}

/** A node hangs up on an expired certificate without a word. Empty: it has not expired, or is no certificate. */
export function expiryOf(cert: Buffer | undefined, wallMs: number): string {
  try {
    const expires = new Date(new X509Certificate(cert ?? "").validTo);
    return expires.getTime() < wallMs ? `this client's certificate expired at ${expires.toISOString()}` : "";
  } catch {
    return "";
  }
}

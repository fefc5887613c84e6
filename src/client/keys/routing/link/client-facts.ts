/** What a program can learn from its client's socket. It travels to the owner once for each connection. */
import { X509Certificate } from "node:crypto";
import type { Socket } from "node:net";
import type { TLSSocket } from "node:tls";

const OF_TCP = [
  "remoteAddress",
  "remotePort",
  "remoteFamily",
  "localAddress",
  "localPort",
  "localFamily",
  "allowHalfOpen",
];
const OF_TLS = ["encrypted", "servername", "alpnProtocol", "authorized", "authorizationError"];
/** A larger certificate would not fit a frame. */
const CERTIFICATE_MAX = 32 * 1024;

/** The facts of a connection for `fetch`, which has no client, and the header by which each of its requests names a key. */
export const CALL_FACTS = "call";
export const OBJECT_HEADER = "holdfast-object";

export interface ClientFacts {
  readonly isHttp2: boolean;
  readonly fields: Record<string, unknown>;
  readonly tls?: { readonly protocol: string | null; readonly cipher: unknown; readonly certificate: string };
}

export function factsOf(socket: Socket, isHttp2: boolean): ClientFacts {
  const secure = socket as TLSSocket;
  const names = secure.encrypted ? [...OF_TCP, ...OF_TLS] : OF_TCP;
  const fields = Object.fromEntries(names.map((name) => [name, Reflect.get(socket, name) as unknown]));
  if (!secure.encrypted) return { isHttp2, fields };
  const raw = secure.getPeerCertificate()?.raw as Buffer | undefined;
  const certificate = raw && raw.length <= CERTIFICATE_MAX ? raw.toString("base64") : "";
  return {
    isHttp2,
    fields,
    tls: { protocol: secure.getProtocol(), cipher: secure.getCipher(), certificate },
  };
}

/** Makes a socket at the owner look like the client's. */
export function showFacts(socket: object, { fields, tls }: ClientFacts): void {
  const certificate = () =>
    tls?.certificate ? new X509Certificate(Buffer.from(tls.certificate, "base64")) : undefined;
  const shown: Record<string, unknown> = {
    address: () => ({
      address: fields["localAddress"],
      family: fields["localFamily"],
      port: fields["localPort"],
    }),
    ...(tls && {
      getProtocol: () => tls.protocol,
      getCipher: () => tls.cipher,
      getPeerCertificate: () => certificate()?.toLegacyObject() ?? {},
      getPeerX509Certificate: certificate,
    }),
  };
  for (const name of tls ? [...OF_TCP, ...OF_TLS] : OF_TCP) shown[name] = fields[name];
  for (const [name, value] of Object.entries(shown))
    Object.defineProperty(socket, name, { value, configurable: true, writable: true });
}

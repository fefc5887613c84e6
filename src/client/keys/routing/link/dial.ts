/** Reaches a peer at the port of its clients. No middleware sees a CONNECT, and every kind of Node's servers takes one. */
import { once } from "node:events";
import { type IncomingMessage, request } from "node:http";
import { connect, isIP, type Socket } from "node:net";
import type { Duplex } from "node:stream";
import { connect as connectTls } from "node:tls";

export const LINK_TARGET = "holdfast.invalid:1";
/** In the request, the server that is meant. In a rejection, those that are there. */
export const LINK_HEADER = "holdfast-link";
export const MISDIRECTED = 421;
const CARRIER_WINDOW = 4 * 1024 * 1024;
/** The workers of `node:cluster` share a port, and take its connections in turn. */
const MISDIRECTED_MAX = 32;

type Address = { readonly host: string; readonly port: number };
type Dialect = { readonly isHttp2: boolean; readonly isTls: boolean };
type Reply = { readonly status: number; readonly there: string; readonly carrier: Duplex };

/** The servers of a group are alike, so the one that has worked last comes first. */
const dialects: Dialect[] = [false, true].flatMap((isHttp2) =>
  [false, true].map((isTls) => ({ isHttp2, isTls })),
);

export const linkNameOf = (server: string) => encodeURIComponent(server);

/** Throws an error whose message is the cause, in a few words. The signal ends the connection, also after this has returned. */
export async function dial(
  address: Address,
  server: string,
  pem: object | null,
  signal: AbortSignal,
): Promise<Duplex> {
  let cause = "it is no HTTP server of this group";
  for (const dialect of dialects.slice())
    for (let tries = 0; tries < MISDIRECTED_MAX; tries++) {
      const tcp = connect({ ...address, noDelay: true }).on("error", () => {});
      const destroy = () => tcp.destroy();
      signal.addEventListener("abort", destroy);
      tcp.on("close", () => signal.removeEventListener("abort", destroy));
      await once(tcp, "connect", { signal });
      const reply = await ask(tcp, address, dialect, linkNameOf(server), pem).catch(() => null);
      if (reply?.status === 200) {
        dialects.unshift(...dialects.splice(dialects.indexOf(dialect), 1));
        return reply.carrier.on("close", destroy);
      }
      destroy();
      signal.throwIfAborted();
      if (reply?.status !== MISDIRECTED) break;
      cause = `the address leads to ${reply.there}`;
      if (tries === MISDIRECTED_MAX - 1) throw new Error(cause);
    }
  throw new Error(cause);
}

async function ask(
  tcp: Socket,
  { host }: Address,
  dialect: Dialect,
  name: string,
  pem: object | null,
): Promise<Reply> {
  // This TLS only gets through the door of an HTTPS server. The link has its own inside, with the group's certificate.
  const socket = dialect.isTls
    ? connectTls({
        ...pem,
        socket: tcp,
        rejectUnauthorized: false,
        ALPNProtocols: [dialect.isHttp2 ? "h2" : "http/1.1"],
        ...(isIP(host) === 0 && { servername: host }),
      }).on("error", () => {})
    : tcp;
  const createConnection = () => socket;
  const http2 = dialect.isHttp2 ? await import("node:http2") : null;
  return new Promise((resolve, reject) => {
    if (tcp.destroyed) return reject(new Error("closed"));
    tcp.on("close", () => reject(new Error("closed")));
    if (http2 === null) {
      const headers = { host: LINK_TARGET, [LINK_HEADER]: name };
      request({ method: "CONNECT", path: LINK_TARGET, headers, createConnection })
        .on("connect", ({ statusCode = 0, headers: got }: IncomingMessage, carrier: Duplex) =>
          resolve({ status: statusCode, there: String(got[LINK_HEADER]), carrier }),
        )
        .on("error", reject)
        .end();
      return;
    }
    const settings = { initialWindowSize: CARRIER_WINDOW };
    const session = http2
      .connect(`http://${LINK_TARGET}`, { createConnection, settings })
      .on("error", reject);
    session.on("connect", () => session.destroyed || session.setLocalWindowSize(CARRIER_WINDOW));
    const carrier = session.request({ ":method": "CONNECT", ":authority": LINK_TARGET, [LINK_HEADER]: name });
    carrier.on("error", reject).on("close", () => session.destroy());
    carrier.on("response", (got) =>
      resolve({ status: Number(got[":status"]), there: String(got[LINK_HEADER]), carrier }),
    );
  });
}

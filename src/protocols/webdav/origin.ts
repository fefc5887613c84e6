import type { IncomingMessage } from "node:http";
import type { Ingress } from "../../access/exposure.js";
import { ipOf, Networks } from "../../wire/networks.js";
import { type Forwarding, forwardedIngress } from "./forward.js";
import { namesOf } from "./places.js";

/** A request as its client sees it, which differs from the node's view behind a reverse proxy. */
export interface Origin {
  readonly address: string;
  /** For the `networks` and `encrypt` of shares. */
  readonly ingress: Ingress;
  /** The host and port in the client's URLs. */
  readonly host: string | undefined;
  /** The path components that precede the share in the client's URLs. */
  readonly prefix: readonly string[];
  /** True if a proxy has removed the prefix from the request line. It stays in `Destination` and `If`. */
  readonly stripped: boolean;
}

/** The settings `dav.pathPrefix` and `dav.trustedProxies`, and how other nodes are recognized. */
export interface ProxySettings {
  readonly pathPrefix?: string | undefined;
  readonly trustedProxies?: readonly string[] | undefined;
  readonly forwarding?: Forwarding | undefined;
}

/** Tells where requests come from. */
export class Origins {
  private readonly trusted: Networks;
  private readonly prefix: readonly string[];
  private readonly forwarding: Forwarding | undefined;

  constructor({ pathPrefix = "", trustedProxies = [], forwarding }: ProxySettings) {
    this.forwarding = forwarding;
    this.prefix = pathPrefix.split("/").filter((name) => name !== "");
    this.trusted = new Networks(trustedProxies);
  }

  /** Throws 400 for a prefix that is no path. */
  of({ socket, headers }: IncomingMessage): Origin {
    const peer = socket.remoteAddress ?? "";
    const [forwardedHost] = listOf(headers["x-forwarded-host"]);
    // Taken from any peer: it changes only the URLs in that peer's own response. If it were ignored, sync clients would see
    // empty directories and delete their local copies.
    const removed = listOf(headers["x-forwarded-prefix"]).flatMap((path) => namesOf(`/${path}`));
    const address = this.clientOf(peer, listOf(headers["x-forwarded-for"]));
    const schemes = listOf(headers["x-forwarded-proto"]);
    const encrypted =
      schemes.length > 0 && this.trusted.includes(peer)
        ? schemes.every((scheme) => scheme.toLowerCase() === "https")
        : "encrypted" in socket;
    return {
      address,
      ingress: forwardedIngress(headers, this.forwarding) ?? { address, encrypted },
      host: forwardedHost !== undefined && this.trusted.includes(peer) ? forwardedHost : headers.host,
      prefix: removed.length > 0 ? removed : this.prefix,
      stripped: removed.length > 0,
    };
  }

  /** Each proxy appends its peer. What stands left of the last untrusted address is that client's own claim. */
  private clientOf(peer: string, hops: readonly string[]): string {
    let client = peer;
    for (let i = hops.length - 1; i >= 0 && this.trusted.includes(client); i--) {
      const hop = ipOf(hops[i] ?? "");
      if (hop === "") break;
      client = hop;
    }
    return client;
  }
}

function listOf(header: string | string[] | undefined): string[] {
  return String(header ?? "")
    .split(/[ \t]*,[ \t]*/)
    .filter((each) => each !== "");
}

import type { IncomingMessage } from "node:http";
import { BlockList, isIP } from "node:net";
import { namesOf } from "./places.js";

/** A request as its client sees it, which differs from the node's view behind a reverse proxy. */
export interface Origin {
  readonly address: string;
  /** The host and port in the client's URLs. */
  readonly host: string | undefined;
  /** The path components that precede the share in the client's URLs. */
  readonly prefix: readonly string[];
  /** True if a proxy has removed the prefix from the request line. It stays in `Destination` and `If`. */
  readonly stripped: boolean;
}

/** The settings `dav.pathPrefix` and `dav.trustedProxies`. */
export interface ProxySettings {
  readonly pathPrefix?: string | undefined;
  readonly trustedProxies?: readonly string[] | undefined;
}

/** An IP address or a network in CIDR notation; null for anything else. */
export function parseNetwork(text: string): { address: string; bits: number } | null {
  const [, address = "", bits] = /^([^/%]+)(?:\/(\d{1,3}))?$/.exec(text) ?? [];
  const all = { 4: 32, 6: 128 }[isIP(address)];
  return all === undefined || Number(bits) > all ? null : { address, bits: Number(bits ?? all) };
}

/** Tells where requests come from. */
export class Origins {
  private readonly trusted = new BlockList();
  private readonly prefix: readonly string[];

  constructor({ pathPrefix = "", trustedProxies = [] }: ProxySettings) {
    this.prefix = pathPrefix.split("/").filter((name) => name !== "");
    for (const { address, bits } of trustedProxies.flatMap((text) => parseNetwork(text) ?? []))
      this.trusted.addSubnet(address, bits, familyOf(address));
  }

  /** Throws 400 for a prefix that is no path. */
  of({ socket, headers }: IncomingMessage): Origin {
    const peer = socket.remoteAddress ?? "";
    const [forwardedHost] = listOf(headers["x-forwarded-host"]);
    // Taken from any peer: it changes only the URLs in that peer's own response. If it were ignored, sync clients would see
    // empty directories and delete their local copies.
    const removed = listOf(headers["x-forwarded-prefix"]).flatMap((path) => namesOf(`/${path}`));
    return {
      address: this.clientOf(peer, listOf(headers["x-forwarded-for"])),
      host: forwardedHost !== undefined && this.trusts(peer) ? forwardedHost : headers.host,
      prefix: removed.length > 0 ? removed : this.prefix,
      stripped: removed.length > 0,
    };
  }

  /** Each proxy appends its peer. What stands left of the last untrusted address is that client's own claim. */
  private clientOf(peer: string, hops: readonly string[]): string {
    let client = peer;
    for (let i = hops.length - 1; i >= 0 && this.trusts(client); i--) {
      const hop = withoutPort(hops[i] ?? "");
      if (isIP(hop) === 0) break;
      client = hop;
    }
    return client;
  }

  private trusts(address: string): boolean {
    return isIP(address) !== 0 && this.trusted.check(address, familyOf(address));
  }
}

function familyOf(address: string): "ipv4" | "ipv6" {
  return address.includes(":") ? "ipv6" : "ipv4";
}

function withoutPort(hop: string): string {
  return /^\[(.+)\](?::\d+)?$/.exec(hop)?.[1] ?? /^([\d.]+):\d+$/.exec(hop)?.[1] ?? hop;
}

function listOf(header: string | string[] | undefined): string[] {
  return String(header ?? "")
    .split(/[ \t]*,[ \t]*/)
    .filter((each) => each !== "");
}

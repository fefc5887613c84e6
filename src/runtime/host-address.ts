import { lookup } from "node:dns/promises";
import { isIP } from "node:net";
import { parseAddress } from "../wire/address.js";
import { realScheduler } from "./scheduler.js";
import { within } from "./wait.js";

/** The IP addresses of a host name, at least one. */
export type ResolveHost = (host: string) => Promise<readonly string[]>;

/** Asks the operating system. Takes a thread of the pool for as long as that takes, so never twice at a time for one name. */
export const resolveHost: ResolveHost = async (host) =>
  (await lookup(host, { all: true })).map(({ address }) => address);

/** A name is not looked up more often than this. */
const LOOK_UP_EVERY_MS = 1_000;
/** A look-up that takes longer is not waited for where there are addresses from an earlier one. */
const TIMEOUT_MS = 100;

/**
 * Where to dial "host:port". A name may have several addresses, which take turns while none answers, and may get others: it is
 * looked up again at a dial a second later. When name service is down, dials go on with what it said last.
 */
export class HostAddress {
  readonly address: string;
  readonly #resolve: ResolveHost;
  #known: readonly string[] = [];
  #turn = 0;
  #failure: Error | null = null;
  #lookedUp = false;
  #lookup: Promise<void> | null = null;

  constructor(address: string, resolve: ResolveHost = resolveHost) {
    this.address = address;
    this.#resolve = resolve;
  }

  /** How many addresses take turns. */
  get count(): number {
    return Math.max(1, this.#known.length);
  }

  /** "ip:port" for the next dial. Rejects when no address is known. */
  async forDial(): Promise<string> {
    const parts = parseAddress(this.address);
    if (parts === null) throw new Error(`"${this.address}" is not an address of the form host:port`);
    if (isIP(parts.host)) return this.address;
    if (!this.#lookedUp) {
      this.#lookup ??= this.#lookUp(parts.host);
      await (this.#known.length === 0 ? this.#lookup : within(realScheduler, TIMEOUT_MS, this.#lookup));
    }
    const ip = this.#known[this.#turn % this.#known.length];
    if (ip === undefined) throw this.#failure ?? new Error(`${parts.host} has no address`);
    return isIP(ip) === 6 ? `[${ip}]:${parts.port}` : `${ip}:${parts.port}`;
  }

  /** No response came from the address of the last dial, or one of another node: it is the next one's turn. */
  failed(): void {
    this.#turn++;
  }

  async #lookUp(host: string): Promise<void> {
    try {
      const found = await this.#resolve(host);
      const present = this.#known[this.#turn % this.#known.length] ?? "";
      this.#known = found;
      this.#turn = Math.max(0, found.indexOf(present));
    } catch (error) {
      this.#failure = error as Error;
    }
    this.#lookup = null;
    this.#lookedUp = true;
    realScheduler.after(LOOK_UP_EVERY_MS, () => {
      this.#lookedUp = false;
    });
  }
}

import type { Random } from "../../runtime/api.js";
import { warnOfTimeout } from "../../watchdog/program-watchdog.js";
import { endDigestOf } from "../../wire/named-locks.js";
import type { ClientNetwork } from "./transport-api.js";

/** The secret by which a watchdog reports the end of one key server, or of one session's named locks. */
export class EndWatch {
  /** What the cluster gets of the secret. */
  readonly digest: Uint8Array;
  readonly #report: { readonly node: string; readonly secret: Uint8Array };
  readonly #network: ClientNetwork;
  #addresses = "";
  #isClosed = false;

  constructor(network: ClientNetwork, random: Random, node = "") {
    this.#network = network;
    this.#report = { node, secret: random.bytes(32) };
    this.digest = endDigestOf(this.#report.secret);
    if (network.watchdog === undefined) warnOfTimeout("the network that was passed to the library has none");
  }

  /** Tells the watchdog where the nodes are now. */
  reportTo(addresses: readonly string[]): void {
    const sorted = [...new Set(addresses)].sort();
    if (this.#isClosed || sorted.join() === this.#addresses) return;
    this.#addresses = sorted.join();
    this.#network.watchdog?.watch(this.#report, sorted);
  }

  close(): void {
    this.reportTo([]);
    this.#isClosed = true;
  }
}

import { createHash } from "node:crypto";
import type { Runtime } from "../../runtime/api.js";
import { sleep, Waiters } from "../../runtime/wait.js";
import type { v1 } from "../../wire/index.js";
import { LEAVING } from "../../wire/lease-term.js";
import { usesKeysService } from "../../wire/server-record.js";
import type { GroupServer } from "./key-server.js";
import { serversOf } from "./servers-of.js";

/** The label with the digest of the secret that a server sends with each request that it forwards. */
const PROOF_LABEL = "route";
/** The label of a server that takes links: the fingerprint of its certificate, or `PLAIN`. */
export const LINK_LABEL = "link";
export const PLAIN = "plain";
/** For a record that has none. */
const LEASE_MS = 10_000;
const RETRY_MS = 200;
/** A server that has left has written its responses, and they may still be on their way. */
const AFTER_LEAVING_MS = 5_000;

const digestOf = (secret: string) => createHash("sha256").update(secret).digest("base64url");

/** One incarnation of a server of the group. */
export interface Peer {
  readonly name: string;
  readonly incarnation: number;
  readonly address: string;
  readonly leaseMs: number;
  readonly usesKeysService: boolean;
  isUp: boolean;
  /** Of its secret. Empty: it does not route yet. */
  digest: string;
  /** Its label `link`, which a server of release 0.6.0 lacks. */
  link: string;
  /** Its secret, once it has shown that. */
  secret: string | null;
  /** Called when it is declared down, or has left. */
  onDown?: () => void;
  /** Called when no response can come from it any more. */
  onGone?: () => void;
  /** Whether a request waits for its response. */
  isAwaited?: () => boolean;
}

/** The servers to which one forwards, and whose forwarded requests it believes. Only the group can register in the group. */
export class KeyPeers {
  readonly secret: string;
  readonly #byName = new Map<string, Peer>();
  readonly #bySecret = new Map<string, Peer>();
  readonly #waiters = new Waiters();
  #reading = Promise.resolve(true);
  #nextRead: Promise<boolean> | null = null;

  constructor(
    private readonly server: GroupServer,
    private readonly runtime: Runtime,
  ) {
    this.secret = Buffer.from(runtime.random.bytes(24)).toString("base64url");
    server.setLabel(PROOF_LABEL, digestOf(this.secret));
    server.onServersChanged(() => void this.#follow());
  }

  /** Returns the peer with this name, or null if that is down. */
  async named(name: string): Promise<Peer | null> {
    if (!this.#byName.has(name)) await this.read();
    return this.#byName.get(name) ?? null;
  }

  /** Returns the peer that is up and has shown this secret before. */
  known(secret: string): Peer | undefined {
    return this.#bySecret.get(secret);
  }

  /** Returns the server of the group that is up and has this secret, or null. */
  async bySecret(secret: string): Promise<Peer | null> {
    const digest = digestOf(secret);
    const find = () => [...this.#byName.values()].find((peer) => peer.digest === digest);
    if (find() === undefined) await this.read();
    const peer = find();
    if (peer !== undefined) this.#bySecret.set((peer.secret = secret), peer);
    return peer ?? null;
  }

  /** Resolves when a server has gone down, or after `ms`. */
  changed(ms: number): Promise<void> {
    return this.#waiters.wait(this.runtime.scheduler, ms);
  }

  async #follow(): Promise<void> {
    while (this.server.isOpen() && !(await this.read())) await sleep(this.runtime.scheduler, RETRY_MS);
  }

  /** Reads the servers after this call. Calls that come during one read share the next. False: that has failed. */
  read(): Promise<boolean> {
    this.#nextRead ??= this.#reading = this.#reading.then(async () => {
      this.#nextRead = null;
      const response = await this.server.query({ nodes: {} }).catch(() => null);
      if (response !== null) this.#take(response.nodes ?? []);
      return response !== null;
    });
    return this.#nextRead;
  }

  #take(nodes: readonly v1.INodeRecord[]): void {
    const up = new Map(serversOf(nodes, this.server.name).map((node) => [node.name ?? "", node]));
    for (const [name, peer] of this.#byName) {
      if (up.get(name)?.incarnation === peer.incarnation) continue;
      this.#byName.delete(name);
      const record = nodes.find((node) => node.name === name);
      // Its successor's record no longer says how it has ended, so that counts as a crash.
      this.#drop(peer, record?.incarnation === peer.incarnation && record.reason === LEAVING);
    }
    for (const [name, record] of up) {
      const { incarnation, grpcAddress, leaseMs, labels } = record;
      const peer: Peer = this.#byName.get(name) ?? {
        name,
        incarnation: incarnation ?? 0,
        address: grpcAddress ?? "",
        leaseMs: leaseMs || LEASE_MS,
        usesKeysService: usesKeysService(record),
        link: "",
        isUp: true,
        digest: "",
        secret: null,
      };
      peer.digest = labels?.[PROOF_LABEL] ?? "";
      peer.link = labels?.[LINK_LABEL] ?? "";
      this.#byName.set(name, peer);
    }
  }

  #drop(peer: Peer, hasLeft: boolean): void {
    peer.isUp = false;
    if (peer.secret !== null) this.#bySecret.delete(peer.secret);
    peer.onDown?.();
    if (hasLeft && peer.isAwaited?.()) this.runtime.scheduler.after(AFTER_LEAVING_MS, () => peer.onGone?.());
    else peer.onGone?.();
    this.#waiters.wake();
  }
}

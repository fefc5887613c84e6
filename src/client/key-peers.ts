import { createHash } from "node:crypto";
import type { Runtime } from "../runtime/api.js";
import { sleep } from "../runtime/wait.js";
import { v1 } from "../wire/index.js";
import { LEAVING } from "../wire/lease-term.js";
import { groupOf } from "../wire/server-record.js";
import { type GroupServer, parseAddress } from "./key-server.js";

/** The label with the digest of the secret that a server sends with each request that it forwards. */
const PROOF_LABEL = "route";
const RETRY_MS = 200;
/** A server that has left has written its responses, and they may still be on their way. */
const AFTER_LEAVING_MS = 5_000;

const digestOf = (secret: string) => createHash("sha256").update(secret).digest("base64url");

/** The servers of a group that are up, `self` included. Its record has the group, which may be that of its certificate. */
export function serversOf(nodes: readonly v1.INodeRecord[], self: string): v1.INodeRecord[] {
  const own = nodes.find(({ name }) => name === self);
  return nodes.filter(
    (node) => own && node.foreign && node.status === v1.NodeStatus.NODE_UP && groupOf(node) === groupOf(own),
  );
}

/** One incarnation of a server of the group. */
export interface Peer {
  readonly incarnation: number;
  readonly address: ReturnType<typeof parseAddress>;
  /** Ends each request that is forwarded to it. */
  readonly forwards: Set<() => void>;
  isUp: boolean;
  digest: string;
  /** Its secret, once a request has shown it. */
  secret: string | null;
}

/** The servers to which one forwards, and whose forwarded requests it believes. Only the group can register in the group. */
export class KeyPeers {
  readonly secret: string;
  readonly #byName = new Map<string, Peer>();
  readonly #bySecret = new Map<string, Peer>();
  readonly #waiters = new Set<() => void>();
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

  /** Null: it is down. */
  async named(name: string): Promise<Peer | null> {
    if (!this.#byName.has(name)) await this.#read();
    return this.#byName.get(name) ?? null;
  }

  knows(secret: string): boolean {
    return this.#bySecret.has(secret);
  }

  /** Whether a server of the group that is up has this secret. */
  async verify(secret: string): Promise<boolean> {
    const digest = digestOf(secret);
    const find = () => [...this.#byName.values()].find((peer) => peer.digest === digest);
    if (find() === undefined) await this.#read();
    const peer = find();
    if (peer !== undefined) this.#bySecret.set((peer.secret = secret), peer);
    return peer !== undefined;
  }

  /** Resolves when a server has gone down, or after `ms`. */
  changed(ms: number): Promise<void> {
    return new Promise((resolve) => {
      const wake = () => {
        timer.cancel();
        this.#waiters.delete(wake);
        resolve();
      };
      const timer = this.runtime.scheduler.after(ms, wake);
      this.#waiters.add(wake);
    });
  }

  async #follow(): Promise<void> {
    while (this.server.isOpen() && !(await this.#read())) await sleep(this.runtime.scheduler, RETRY_MS);
  }

  /** Reads the servers after this call. Calls that come during one read share the next. False: that has failed. */
  #read(): Promise<boolean> {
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
    for (const [name, { incarnation, grpcAddress, labels }] of up) {
      const peer = this.#byName.get(name) ?? {
        incarnation: incarnation ?? 0,
        address: parseAddress(grpcAddress ?? ""),
        forwards: new Set(),
        isUp: true,
        digest: "",
        secret: null,
      };
      peer.digest = labels?.[PROOF_LABEL] ?? "";
      this.#byName.set(name, peer);
    }
  }

  #drop(peer: Peer, hasLeft: boolean): void {
    peer.isUp = false;
    if (peer.secret !== null) this.#bySecret.delete(peer.secret);
    const endForwards = () => peer.forwards.forEach((end) => end());
    if (hasLeft && peer.forwards.size > 0) this.runtime.scheduler.after(AFTER_LEAVING_MS, endForwards);
    else endForwards();
    for (const wake of this.#waiters) wake();
  }
}

import assert from "node:assert/strict";
import type { AddressRow } from "../../../src/admin/virtual-ip.js";
import type { ClientTls } from "../../../src/client/connection/options.js";
import { ADDRESSES, PORTS, VIRTUAL_IPS } from "../../lab/addresses.js";
import type { Host } from "../../lab/host.js";
import { virtualIpsOf } from "../../lab/keepalived.js";
import type { Lab } from "../../lab/lab.js";
import { type Result, WITHIN_MS } from "../../lab/processes.js";
import { until } from "../../until.js";
import { allWrite, assertStands, davClient, nfsClient, smbClient, Writer } from "../writers.js";

/** A stall of the machine then costs no node its lease, and so its addresses. */
export const LONG_TIMEOUTS = { options: { leaseMs: 10_000, proposalTimeoutMs: 30_000 } };
const PACE_MS = 100;

/** A lab or a deployment. */
interface Site {
  readonly hosts: readonly Host[];
  readonly tls?: Required<ClientTls>;
  cli(...words: string[]): Promise<Result>;
}

type Kind = "smb" | "nfs" | "dav";
/** The longest wait of each kind of client, in ms. */
export type Pauses = Record<Kind, number>;

/** A cluster with several virtual IPs, and clients that write there under locks. */
export class Scene {
  private readonly clients: { address: string; kind: Kind; writer: Writer }[] = [];

  constructor(private readonly site: Site) {}

  static in(lab: Lab): Scene {
    return new Scene({ hosts: lab.nodes.map(({ host }) => host), cli: (...words) => lab.cli(...words) });
  }

  private get writers(): Writer[] {
    return this.clients.map(({ writer }) => writer);
  }

  /** One of each protocol at each address. */
  async addClients(addresses: readonly string[]): Promise<void> {
    const { tls } = this.site;
    for (const address of addresses) {
      const clients = [
        ["smb", await smbClient(`smb-${address}`, address)],
        ["nfs", await nfsClient(`nfs-${address}`, address)],
        // A PUT changes its directory. In a shared one, CephFS would make all clients wait for a dead host's fence.
        ["dav", davClient(`dav-${address}/file`, tls ? String(tls.ca) : null, address)],
      ] as const;
      for (const [kind, client] of clients) {
        await client.lock();
        this.clients.push({ address, kind, writer: new Writer(client, PACE_MS) });
      }
    }
    await allWrite(this.writers);
  }

  /** The output of a command that must succeed. */
  async holdfast(command: string): Promise<string> {
    const { code, stdout, stderr } = await this.site.cli(
      ...command.split(" "),
      "--timeout",
      `${WITHIN_MS}ms`,
    );
    assert.equal(code, 0, stdout + stderr);
    if (process.env["VERBOSE"]) console.log(`$ holdfast ${command}\n${stdout}${stderr}`);
    return stdout;
  }

  async addresses(): Promise<AddressRow[]> {
    return (JSON.parse(await this.holdfast("addresses -o json")) as { items: AddressRow[] }).items;
  }

  /** Waits until these hosts have so many addresses each, and together all. Returns the host of each address. */
  untilSpread(counts: Record<string, number>): Promise<Map<string, string>> {
    return until("the addresses are spread", WITHIN_MS, async () => {
      const holders = new Map<string, string>();
      for (const host of this.site.hosts.filter(({ name }) => name in counts)) {
        const held = await virtualIpsOf(host);
        assert.equal(held.length, counts[host.name], `${host.name} has ${held.join(", ")}`);
        for (const address of held) holders.set(address, host.name);
      }
      return holders.size === VIRTUAL_IPS.length ? holders : null;
    });
  }

  /** Waits until no WebDAV client depends on another host than that of its address. */
  async untilLocksFollow(holders: ReadonlyMap<string, string>): Promise<void> {
    await until("the WebDAV locks are at their addresses", WITHIN_MS, async () => {
      const { items } = JSON.parse(await this.holdfast("sessions -o json")) as {
        items: { client: string; owner: string; handles: number }[];
      };
      for (const { address } of this.clients) {
        const locking = items.filter(
          ({ client, handles }) => client.endsWith(` at ${address}`) && handles > 0,
        );
        assert.deepEqual(
          locking.map(({ owner }) => owner),
          [holders.get(address)],
        );
      }
      return true;
    });
  }

  /** Runs `change`, and waits until all clients write again. `pausesAt` then tells what it has cost them. */
  async through<T>(change: () => Promise<T>): Promise<T> {
    await allWrite(this.writers);
    for (const writer of this.writers) writer.longestMs = 0;
    const result = await change();
    await allWrite(this.writers);
    for (const writer of this.writers) writer.assertWorks();
    return result;
  }

  pausesAt(isMeant: (address: string) => boolean): Pauses {
    const pauses = { smb: 0, nfs: 0, dav: 0 };
    for (const { address, kind, writer } of this.clients)
      if (isMeant(address)) pauses[kind] = Math.max(pauses[kind], Math.round(writer.longestMs));
    return pauses;
  }

  /** Stops the clients. None has met an error, or lost a byte or its lock; WebDAV names its lock in every PUT. */
  async assertNothingLost(): Promise<void> {
    await Promise.all(this.writers.map((writer) => writer.stop()));
    const locks = await this.holdfast("locks -o json");
    for (const { kind, writer } of this.clients)
      assert.ok(kind === "dav" || locks.includes(writer.client.name), `${writer.client.name} has no lock`);
    await assertStands(
      this.writers,
      `${ADDRESSES.n3}:${PORTS.grpc}`,
      "an acknowledged write is lost",
      this.site.tls,
    );
    await Promise.all(this.writers.map(({ client }) => client.close()));
  }
}

export const EVEN = { n1: 2, n2: 2, n3: 2 };

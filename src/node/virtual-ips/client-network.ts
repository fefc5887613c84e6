import type { Replica } from "../../replica/api.js";
import { parseAddress } from "../../wire/address.js";
import type { v1 } from "../../wire/index.js";
import type { AddressHost } from "./host.js";
import { type Condition, condition, ofNode } from "../../wire/conditions.js";

/** The time between two rounds, and the timeout of a probe. */
export const PROBE_MS = 400;
/** Members notice a fault a moment apart, and until all have, it looks like another fault. */
const LASTING_ROUNDS = 3;
/** A peer that has not reported for so many rounds no longer counts. */
const SILENT_ROUNDS = 5;

interface ClientNetworkFaults {
  /** The members that have no link in the clients' network, while others have one. */
  readonly lost: readonly string[];
  /** The members that have a link there, but none to this one. */
  readonly cutOffFrom: readonly string[];
}

interface Parts {
  readonly node: string;
  /** This host's own address in the clients' network. */
  readonly address: string;
  readonly replica: Pick<Replica, "state" | "sendToPeer">;
  readonly host: Pick<AddressHost, "reaches">;
}

/**
 * Watches a network for clients that the cluster itself does not use. A host can lose it while its link stays up, and keepalived takes
 * the silence for the death of all others. So each node probes its peers there, and reports over the hosts' network which it misses.
 * Only a difference counts as a fault: if no probe passes at all, as behind a firewall, every host keeps its addresses.
 */
export class ClientNetwork {
  faults: ClientNetworkFaults = { lost: [], cutOffFrom: [] };
  private readonly reports = new Map<number, { report: v1.IClientNetworkReport; round: number }>();
  private rounds = 0;
  private suspected = { faults: "", sinceRound: 0 };

  constructor(private readonly parts: Parts) {}

  received(from: number, report: v1.IClientNetworkReport): void {
    this.reports.set(from, { report, round: this.rounds });
  }

  async round(): Promise<void> {
    const { node, address, replica, host } = this.parts;
    this.rounds++;
    const others = [...replica.state.members()].filter(({ name }) => name !== node);
    const peers = others.flatMap(({ name, raftId, grpcAddress }) => {
      const latest = this.reports.get(raftId ?? 0);
      if (latest === undefined || this.rounds - latest.round > SILENT_ROUNDS) return [];
      return [{ name: name ?? "", port: parseAddress(grpcAddress ?? "")?.port ?? 0, report: latest.report }];
    });
    const reached = await Promise.all(
      peers.map(({ report, port }) => host.reaches(report.address ?? "", port, PROBE_MS)),
    );
    const misses = peers.filter((_, i) => !reached[i]).map(({ name }) => name);
    for (const { raftId } of others) replica.sendToPeer(raftId ?? 0, { clientNetwork: { address, misses } });
    const missesOf = new Map(peers.map(({ name, report }) => [name, report.misses ?? []]));
    this.suspect(faultsOf(node, missesOf.set(node, misses)));
  }

  conditions(): Condition[] {
    const { node, address } = this.parts;
    if (this.faults.lost.includes(node))
      return [
        condition(
          "CLIENT_NETWORK_LOST",
          "it has lost the clients' network, and takes no virtual IP",
          "",
          `check the link of ${address}`,
        ),
      ];
    return this.faults.cutOffFrom.map((peer) =>
      condition("CLIENT_LINK_BROKEN", `its link to ${peer} in the clients' network is broken`, ofNode(peer)),
    );
  }

  private suspect(faults: ClientNetworkFaults): void {
    const text = JSON.stringify(faults);
    if (text !== this.suspected.faults) this.suspected = { faults: text, sinceRound: this.rounds };
    if (this.rounds - this.suspected.sinceRound >= LASTING_ROUNDS) this.faults = faults;
  }
}

/** A probe needs both directions, so one that passes proves the link for both hosts. */
function faultsOf(node: string, missesOf: ReadonlyMap<string, readonly string[]>): ClientNetworkFaults {
  const names = [...missesOf.keys()];
  const isBroken = (a: string, b: string) => missesOf.get(a)?.includes(b) && missesOf.get(b)?.includes(a);
  const linked = names.filter((a) => names.some((b) => a !== b && !isBroken(a, b)));
  return {
    lost: linked.length === 0 ? [] : names.filter((name) => !linked.includes(name)),
    cutOffFrom: linked.filter((name) => isBroken(node, name)),
  };
}

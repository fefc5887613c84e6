import { createSocket } from "node:dgram";
import { readFile } from "node:fs/promises";
import { type Condition, condition } from "../../wire/conditions.js";
import { quoted } from "../../wire/shell.js";

export const KEEPALIVED = "/etc/keepalived/keepalived.conf";
export const VRRP_RULES = "/etc/holdfast/vrrp.nft";
/** keepalived loads its rules and sets arp_announce a moment after it has started, or has taken an address. */
export const GUARD_CHECK_MS = 5_000;

/** Only root may list the rules of nftables. So the table of each virtual IP drops a datagram to its port of the discard service. */
const PROBE_PORT = 9;
const PROBE_RULE = `udp dport ${PROBE_PORT} drop`;
const PID_FILES = ["/run/keepalived.pid", "/run/keepalived/keepalived.pid"];

/** What a user without privileges can see of a host. */
export interface GuardedHost {
  /** Empty if the file cannot be read. */
  read(path: string): Promise<string>;
  /** True if the kernel has sent a datagram there, and so no rule has dropped it. */
  sends(address: string, port: number): Promise<boolean>;
}

/**
 * A host that wakes from a pause claims every virtual IP for a moment. deploy/keepalived.conf keeps that from the clients in two
 * ways: by rules of nftables, and by `arp_announce`. This class warns when one of them is missing at two checks in a row. It says
 * nothing on a host whose keepalived does not run, or has another configuration.
 */
export class WakeUpGuard {
  private suspected: readonly Condition[] = [];
  private confirmed: readonly Condition[] = [];

  constructor(private readonly host: GuardedHost = { read, sends }) {}

  conditions(): readonly Condition[] {
    return this.confirmed;
  }

  /** `held`: the virtual IPs that the host has now. keepalived sets `arp_announce` only when it takes one. */
  async check(held: readonly string[]): Promise<void> {
    const { host } = this;
    const pids = await Promise.all(PID_FILES.map((file) => host.read(file)));
    const conf = pids.join("") === "" ? "" : await host.read(KEEPALIVED);
    const found = [...(await this.missingRules(conf)), ...(await this.missingSettings(conf, held))];
    this.confirmed = found.filter(({ text }) => this.suspected.some((earlier) => earlier.text === text));
    this.suspected = found;
  }

  private async missingRules(conf: string): Promise<Condition[]> {
    const guarded = conf.includes(PROBE_RULE) ? [...conf.matchAll(/^\$GUARDED=([\d.]+)/gm)] : [];
    const sent = await Promise.all(guarded.map(([, address = ""]) => this.host.sends(address, PROBE_PORT)));
    if (!sent.includes(true)) return [];
    const text =
      "keepalived's rules are not in nftables, so this host would reset clients' connections after a pause";
    return [condition("VRRP_RULES_MISSING", text, "", `nft --file ${VRRP_RULES}, on that host`)];
  }

  private async missingSettings(conf: string, held: readonly string[]): Promise<Condition[]> {
    const found: Condition[] = [];
    for (const name of interfacesOf(conf, held)) {
      const key = (scope: string) => `net/ipv4/conf/${scope}/arp_announce`;
      const values = await Promise.all(
        ["all", name].map((scope) => this.host.read(`/proc/sys/${key(scope)}`)),
      );
      // The kernel takes the higher of the two.
      if (values.includes("") || Math.max(...values.map(Number)) >= 2) continue;
      const text = `arp_announce of ${name} is not 2, so this host would draw clients after a pause`;
      found.push(
        condition("ARP_ANNOUNCE_UNSET", text, "", `sysctl --write ${quoted(`${key(name)}=2`)}, on that host`),
      );
    }
    return found;
  }
}

/** The interfaces that a keepalived.conf of Holdfast gives these virtual IPs. */
function interfacesOf(conf: string, addresses: readonly string[]): Set<string> {
  const pairs = [...conf.matchAll(/^\$ADDRESS=([\d.]+).*\n\$INTERFACE=(\S+)/gm)];
  return new Set(pairs.flatMap(([, address = "", name = ""]) => (addresses.includes(address) ? [name] : [])));
}

const read = (path: string): Promise<string> => readFile(path, "utf8").catch(() => "");

function sends(address: string, port: number): Promise<boolean> {
  const socket = createSocket("udp4");
  return new Promise<boolean>((resolve) => {
    socket.on("error", () => resolve(false));
    socket.send("", port, address, (error) => resolve(error === null));
  }).finally(() => socket.close());
}

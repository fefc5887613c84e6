/** SELinux and firewalls are the operator's: `install` only prints what they need. */
import { readFileSync } from "node:fs";
import type { NodeConfig } from "../../node/config.js";
import { isLoopback, parseAddress } from "../../wire/address.js";
import { quoted } from "../../wire/shell.js";
import { attempt, listenersOf } from "./this-host.js";

/** What must pass. */
export interface Traffic {
  readonly ports: readonly number[];
  /** The other hosts; null without a virtual IP. */
  readonly vrrpPeers: readonly string[] | null;
}

/** The output of a program on this host; empty if it fails or is missing. */
type Ask = (...command: string[]) => string;

interface Chain {
  readonly family: string;
  readonly table: string;
  readonly name: string;
  readonly hook?: string;
  readonly policy?: string;
}

interface NftItem {
  readonly chain?: Chain;
  readonly rule?: {
    readonly family: string;
    readonly table: string;
    readonly chain: string;
    readonly expr: readonly object[];
  };
}

/** Notes for this host, each with its commands. */
export function securityNotes(config: NodeConfig, vrrpPeers: Traffic["vrrpPeers"]): string[] {
  const ports = listenersOf(config).flatMap(([, address]) =>
    isLoopback(address) ? [] : (parseAddress(address)?.port ?? []),
  );
  const ask: Ask = (...command) => {
    const { ok, stdout } = attempt(["env", "LC_ALL=C", ...command], { maxBuffer: 1 << 28 });
    return ok ? stdout : "";
  };
  return [
    ...firewallNote({ ports, vrrpPeers }, ask),
    ...(vrrpPeers !== null && isEnforcing() ? [SELINUX] : []),
  ];
}

const note = (text: string, commands: readonly string[]) => [`note: ${text}`, ...commands].join("\n  ");

const SELINUX = note(
  "SELinux is enforcing, so keepalived cannot see whether the node is ready, and the virtual IP would stay at a dead one. Unless you have, run:",
  [
    "setsebool -P keepalived_connect_any on",
    "semanage permissive -a keepalived_t   # it then reads the node's files: one virtual IP moves sooner, and several need that",
  ],
);

function isEnforcing(): boolean {
  try {
    return readFileSync("/sys/fs/selinux/enforce", "utf8").trim() === "1";
  } catch {
    return false;
  }
}

/** Proxmox VE, firewalld and ufw come first: they own the rules of nftables that they make. */
export function firewallNote({ ports, vrrpPeers }: Traffic, ask: Ask): string[] {
  const needs = (firewall: string, commands: readonly string[], more = "") => [
    note(`${firewall} filters this host's traffic. Unless you have opened the ports, run${more}:`, commands),
  ];
  if (ask("pve-firewall", "status").startsWith("Status: enabled"))
    return [
      note(
        "Proxmox VE filters this host's traffic. Unless you have opened the ports, add below [RULES] in /etc/pve/firewall/cluster.fw:",
        [`IN ACCEPT -p tcp -dport ${ports.join(",")}`, ...(vrrpPeers ? ["IN ACCEPT -p 112"] : [])],
      ),
    ];
  if (ask("firewall-cmd", "--state").trim() === "running") {
    const flags = [
      ...ports.map((port) => `--add-port=${port}/tcp`),
      ...(vrrpPeers ? ["--add-protocol=vrrp"] : []),
    ];
    return needs("firewalld", [`firewall-cmd --permanent ${flags.join(" ")}`, "firewall-cmd --reload"]);
  }
  // Not every version of ufw knows VRRP as a protocol.
  if (ask("ufw", "status").startsWith("Status: active"))
    return needs("ufw", [
      `ufw allow ${ports.join(",")}/tcp`,
      ...(vrrpPeers ?? []).map((peer) => `ufw allow from ${peer}`),
    ]);
  const commands = closedChains(ask("nft", "--json", "list", "ruleset")).flatMap(
    ({ family, table, name }) => {
      // iptables cannot read its tables once nft has added to them.
      const isIptables = table === "filter" && name === "INPUT" && family !== "inet";
      const insert = isIptables
        ? `${family === "ip" ? "iptables" : "ip6tables"} -I INPUT`
        : `nft insert rule ${family} ${quoted(table)} ${quoted(name)}`;
      const [tcp, vrrp] = isIptables
        ? [`-p tcp -m multiport --dports ${ports.join(",")} -j ACCEPT`, "-p 112 -j ACCEPT"]
        : [`tcp dport '{ ${ports.join(", ")} }' accept`, "ip protocol 112 accept"];
      return [tcp, ...(vrrpPeers && family !== "ip6" ? [vrrp] : [])].map((rule) => `${insert} ${rule}`);
    },
  );
  return commands.length === 0
    ? []
    : needs("nftables", commands, " this, and add it to the rules that load at boot");
}

/** keepalived loads such a table for each virtual IP. It drops only what reaches a host that has just woken. */
const OWN_TABLE = /^holdfast-[\d.]+$/;

/** The input chains that drop by policy, or have a rule that drops or rejects. */
function closedChains(ruleset: string): Chain[] {
  let items: readonly NftItem[];
  try {
    items = (JSON.parse(ruleset) as { nftables?: NftItem[] }).nftables ?? [];
  } catch {
    return [];
  }
  const drops = ({ family, table, name }: Chain) =>
    items.some(
      ({ rule }) =>
        rule?.family === family &&
        rule.table === table &&
        rule.chain === name &&
        rule.expr.some((part) => /^\{"(drop|reject)"|"name":"REJECT"/.test(JSON.stringify(part))),
    );
  return items
    .flatMap(({ chain }) => (chain?.hook === "input" && /^(ip6?|inet)$/.test(chain.family) ? [chain] : []))
    .filter((chain) => !OWN_TABLE.test(chain.table) && (chain.policy === "drop" || drops(chain)));
}

import { isIPv4 } from "node:net";
import type { NodeConfig } from "../../node/config.js";
import { parseAddress } from "../../wire/address.js";
import { endpoint, type Plan, type PlannedHost, virtualAddress } from "./plan.js";
import { lineOf, template, withLine } from "./template.js";

export const KEEPALIVED_CONF = "keepalived.conf";

const ID = "\tvirtual_router_id ";
const SOURCE = "\tunicast_src_ip ";
const UNICAST = /^(\t#.*\n)*\tunicast_src_ip .*\n\tunicast_peer \{[^}]*\}\n/m;

/** The last byte of the virtual IP, so that two clusters in one subnet differ. */
export const defaultVrrpId = (plan: Pick<Plan, "virtualIp">): number =>
  Number(virtualAddress(plan)?.split(".").at(-1)) || 255;

/** keepalived takes only peers of the virtual IP's family, and at least one. */
export function isUnicast({ virtualIp, vrrp, hosts }: Plan): boolean {
  const hasPeers = hosts.length > 1 && hosts.every(({ address }) => isIPv4(address));
  return virtualIp !== undefined && vrrp?.unicast === true && hasPeers;
}

/** A host's keepalived.conf, without what only the host knows. */
export function keepalivedConf(plan: Plan, host: PlannedHost, data: string): string {
  const peers = plan.hosts.filter(({ name }) => name !== host.name).map(({ address }) => `\t\t${address}\n`);
  const unicast = isUnicast(plan) ? `${SOURCE}${host.address}\n\tunicast_peer {\n${peers.join("")}\t}\n` : "";
  const lines = {
    "$HEALTH=": endpoint(host.address, plan.ports.http),
    "$DATA=": data,
    "$ADDRESS=": plan.virtualIp ?? "",
    [ID]: String(plan.vrrp?.id ?? defaultVrrpId(plan)),
  };
  let text = template(KEEPALIVED_CONF).replace(UNICAST, unicast);
  for (const [start, value] of Object.entries(lines)) text = withLine(text, start, value);
  return text;
}

/** The host's interface that has an address, or with `onLink` the one whose subnet contains it. */
type InterfaceFor = (address: string, onLink: boolean) => { name: string; prefix: number } | undefined;

/** Fills in the interfaces and the prefix length. The hosts' own addresses may be in another network than the virtual IP. */
export function completeKeepalived(conf: string, interfaceFor: InterfaceFor): string {
  const [address = "", prefix] = (lineOf(conf, "$ADDRESS=") ?? "").split("/");
  const link = interfaceFor(address, true);
  if (link === undefined) return conf;
  let text = withLine(conf, "$INTERFACE=", link.name);
  text = withLine(text, "$ADDRESS=", `${address}/${prefix ?? link.prefix}`);
  const source = lineOf(conf, SOURCE);
  const own = source === undefined ? link : (interfaceFor(source, false) ?? link);
  return own.name === link.name ? text : withLine(text, "\tinterface ", own.name);
}

/** False if hosts with these two files ignore each other's advertisements, so that both take the virtual IP. */
export function hearEachOther(a: string, b: string): boolean {
  const channel = (conf: string) => `${lineOf(conf, ID)} ${lineOf(conf, SOURCE) !== undefined}`;
  return channel(a) === channel(b);
}

/** The hosts whose advertisements must arrive. With multicast the file names none, so they are the configuration's other members. */
export function vrrpPeers(conf: string, { cluster, name }: NodeConfig): string[] {
  const listed = /^\tunicast_peer \{([^}]*)/m.exec(conf)?.[1]?.match(/\S+/g);
  return (
    listed ??
    cluster.members.flatMap((each) => (each.name === name ? [] : (parseAddress(each.grpc)?.host ?? [])))
  );
}

import { isIPv4 } from "node:net";
import type { NodeConfig } from "../../node/config.js";
import { priorityFile } from "../../node/virtual-ips/host.js";
import { parseAddress } from "../../wire/address.js";
import { endpoint, type Plan, type PlannedHost, virtualAddresses, vrrpIds } from "./plan.js";
import { lineOf, template, withLine } from "./template.js";

export const KEEPALIVED_CONF = "keepalived.conf";

const ID = "\tvirtual_router_id ";
const SOURCE = "\tunicast_src_ip ";
const ADDRESS = "$ADDRESS=";
const INSTANCE = "vrrp_instance holdfast";
const PRIORITY_FILE = /priority-[\d.]+/g;
const UNICAST = /^(\t#.*\n)*\tunicast_src_ip .*\n\tunicast_peer \{[^}]*\}\n/m;

/** An advertisement should prove that its sender can reach the clients, so it goes through their network. */
const vrrpAddress = ({ address, clientAddress }: PlannedHost): string => clientAddress ?? address;

/** keepalived takes only peers of the virtual IP's family, and at least one. */
export function isUnicast({ virtualIp, vrrp, hosts }: Plan): boolean {
  const hasPeers = hosts.length > 1 && hosts.every((host) => isIPv4(vrrpAddress(host)));
  return virtualIp !== undefined && vrrp?.unicast === true && hasPeers;
}

/** A host's keepalived.conf, without what only the host knows. */
export function keepalivedConf(plan: Plan, host: PlannedHost, data: string): string {
  const peers = plan.hosts
    .filter(({ name }) => name !== host.name)
    .map((peer) => `\t\t${vrrpAddress(peer)}\n`);
  const unicast = isUnicast(plan)
    ? `${SOURCE}${vrrpAddress(host)}\n\tunicast_peer {\n${peers.join("")}\t}\n`
    : "";
  const [addresses, ids] = [[plan.virtualIp ?? ""].flat(), vrrpIds(plan)];
  const forAddress = (text: string, i: number) => {
    const address = virtualAddresses(plan)[i] ?? "";
    const own = withLine(withLine(text, ADDRESS, addresses[i] ?? ""), ID, String(ids[i]));
    return withLine(own, "$GUARDED=", address).replaceAll(PRIORITY_FILE, priorityFile(address));
  };
  let text = template(KEEPALIVED_CONF).replace(UNICAST, unicast);
  text = withLine(withLine(text, "$HEALTH=", endpoint(host.address, plan.ports.http)), "$DATA=", data);
  if (addresses.length === 1) return forAddress(text, 0);
  const [head = "", body = ""] = text.split(/^#.*\n(?=track_file priority-)/m);
  const instances = virtualAddresses(plan).map((address, i) =>
    forAddress(plannedInstance(address, i === 0, body), i),
  );
  return head.replace(/^#.*\n\$ADDRESS=.*\n\$INTERFACE=.*\n/m, "") + instances.join("\n");
}

/**
 * The instance for one of several virtual IPs, whose priority the node sets. The first keeps the name that a single one has, so that
 * a reload leaves it where it is. The exit of the node outweighs any priority that it has left behind.
 */
function plannedInstance(address: string, isFirst: boolean, body: string): string {
  const instance = body
    .replaceAll(/^\t#.*\n/gm, "")
    .replace("\t\tended\n", "\t\tended weight -200\n")
    .replace(INSTANCE, isFirst ? INSTANCE : `${INSTANCE}-${address}`);
  return [ADDRESS, "$INTERFACE=eth0", instance].join("\n");
}

/** What precedes the first virtual IP, and then the part of each. */
const sectionsOf = (conf: string): string[] => conf.split(/^(?=\$ADDRESS=)/m);
const addressIn = (section: string): string[] => (lineOf(section, ADDRESS) ?? "").split("/");

/** The host's interface that has an address, or with `onLink` the one whose subnet contains it. */
type InterfaceFor = (address: string, onLink: boolean) => { name: string; prefix: number } | undefined;

/** Fills in the interfaces and the prefix length. The hosts' own addresses may be in another network than the virtual IP. */
export function completeKeepalived(conf: string, interfaceFor: InterfaceFor): string {
  const [head, ...sections] = sectionsOf(conf);
  return [head, ...sections.map((section) => completeSection(section, interfaceFor))].join("");
}

function completeSection(conf: string, interfaceFor: InterfaceFor): string {
  const [address = "", prefix] = addressIn(conf);
  const link = interfaceFor(address, true);
  if (link === undefined) return conf;
  let text = withLine(conf, "$INTERFACE=", link.name);
  text = withLine(text, ADDRESS, `${address}/${prefix ?? link.prefix}`);
  const source = lineOf(conf, SOURCE);
  const own = source === undefined ? link : (interfaceFor(source, false) ?? link);
  return own.name === link.name ? text : withLine(text, "\tinterface ", own.name);
}

/** For a completed file in which VRRP does not use the interface of a virtual IP. */
export function vrrpWarnings(conf: string): string[] {
  const apart = sectionsOf(conf)
    .slice(1)
    .find((section) => lineOf(section, "\tinterface ") !== "$INTERFACE");
  if (apart === undefined) return [];
  return [
    `warning: VRRP does not run in the network of ${addressIn(apart)[0]}, so a host that loses that network keeps the address. Next: give each host a clientAddress in cluster.yaml, and run holdfast init --refresh`,
  ];
}

/** False if hosts with these two files ignore each other's advertisements, so that both take the virtual IP. */
export function hearEachOther(a: string, b: string): boolean {
  const channel = (conf: string) => `${lineOf(conf, ID)} ${lineOf(conf, SOURCE)}`;
  const [before, after] = [sectionsOf(a).slice(1), sectionsOf(b).slice(1)];
  return before.every((one) =>
    after.every((other) => addressIn(one)[0] !== addressIn(other)[0] || channel(one) === channel(other)),
  );
}

/** A host's file with the unicast peers of another, and all else as it is. */
export function withPeersOf(conf: string, other: string): string {
  const peers = /^\tunicast_peer \{[^}]*\}/gm;
  const [wanted] = other.match(peers) ?? [];
  return wanted === undefined ? conf : conf.replace(peers, wanted);
}

/** The hosts whose advertisements must arrive. With multicast the file names none, so they are the configuration's other members. */
export function vrrpPeers(conf: string, { cluster, name }: NodeConfig): string[] {
  const listed = /^\tunicast_peer \{([^}]*)/m.exec(conf)?.[1]?.match(/\S+/g);
  return (
    listed ??
    cluster.members.flatMap((each) => (each.name === name ? [] : (parseAddress(each.grpc)?.host ?? [])))
  );
}

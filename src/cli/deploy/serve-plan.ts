/** The plan of `holdfast serve`, and what a later start may change: the address, further directories, and exports. */
import { randomBytes } from "node:crypto";
import { isDeepStrictEqual } from "node:util";
import type { Document } from "yaml";
import type { NodeConfig } from "../../node/config.js";
import { isLoopback, isUnspecified, parseAddress } from "../../wire/address.js";
import {
  CONSOLE_OFFSET,
  DAV_OFFSET,
  HTTP_OFFSET,
  type LocalShare,
  NFS_OFFSET,
  SMB_OFFSET,
} from "../local-cluster.js";
import { exportsFrom } from "../nfs-flag.js";
import { usageError } from "../usage-error.js";
import { NFS_PORT } from "./nfs-rule.js";
import { checkShares } from "./own-shares.js";
import { checkPlan, endpoint, type Plan, STANDARD_PORTS } from "./plan.js";
import { interfaceFor, ownAddresses, unfit } from "./this-host.js";

/** Options of `holdfast serve`. */
export interface ServeOptions {
  readonly data?: string;
  readonly address?: string;
  readonly basePort?: number;
  readonly adopt?: boolean;
  /** Absent: the share keeps its setting. */
  readonly modes?: boolean;
  /** Absent: the share's exports stay as they are. */
  readonly nfs?: readonly string[];
}

export const NAME = "n1";
/** The listeners that may be on all addresses. The others need the one by which further hosts would reach this node. */
const FOR_CLIENTS = ["smb", "nfs", "dav", "console"] as const;
const HELP = "holdfast serve --help";

const externalAddresses = () => ownAddresses().filter((own) => !own.internal && own.family === "IPv4");
const defaultAddress = () => externalAddresses()[0]?.address ?? "127.0.0.1";

const nfsPort = ({ grpc, smb }: Plan["ports"]) => (smb === STANDARD_PORTS.smb ? NFS_PORT : grpc + NFS_OFFSET);

export function newPlan(
  share: LocalShare,
  { address = "0.0.0.0", basePort, modes, nfs = [] }: ServeOptions,
): Plan {
  const uid = process.getuid?.() ?? 0;
  const base = basePort ?? STANDARD_PORTS.grpc;
  const high = {
    grpc: base,
    http: base + HTTP_OFFSET,
    smb: base + SMB_OFFSET,
    dav: base + DAV_OFFSET,
    console: base + CONSOLE_OFFSET,
  };
  const ports = uid === 0 && basePort === undefined ? STANDARD_PORTS : high;
  const exports = exportsFrom(nfs);
  const hasNfs = exports.length > 0;
  const plan = {
    name: `serve-${randomBytes(3).toString("hex")}`,
    hosts: [{ name: NAME, address: isUnspecified(address) ? defaultAddress() : address, raftId: 1 }],
    lastRaftId: 1,
    storage: "other",
    mount: share.path,
    uid,
    ports: hasNfs ? { ...ports, nfs: nfsPort(ports) } : ports,
    settings: { shares: [{ ...share, ...(modes && { modes }), ...(hasNfs && { nfs: exports }) }] },
  };
  return listeningOn(checkPlan(plan, HELP), address);
}

/** Without a setting, clients are served at the host's address. */
function listeningOn(plan: Plan, address: string): Plan {
  const settings = { ...plan.settings };
  for (const name of FOR_CLIENTS) {
    const port = plan.ports[name];
    if (settings[name] === null || port === undefined) continue;
    const section: Record<string, unknown> = { ...(settings[name] as object | undefined) };
    if (isUnspecified(address)) section["listen"] = endpoint(address, port);
    else delete section["listen"];
    if (Object.keys(section).length > 0) settings[name] = section;
    else delete settings[name];
  }
  return { ...plan, settings };
}

/** What a start finds in its data directory. */
export interface Former {
  readonly path: string;
  readonly plan: Plan;
  readonly config: NodeConfig;
  /** node.yaml. It is the user's to edit, so it is changed in place. */
  readonly document: Document;
}

/** The plan for a later start. Makes the same changes in `former.document`. */
export async function laterPlan(former: Former, share: LocalShare, options: ServeOptions): Promise<Plan> {
  const { path, plan } = former;
  if ((options.basePort ?? plan.ports.grpc) !== plan.ports.grpc)
    throw usageError(
      `${path} serves with --base-port ${plan.ports.grpc}`,
      "start it like that, or choose another data directory with --data",
    );
  const added = await withShare({ ...former, plan: withAddress(former, options.address) }, share);
  const served = options.modes ? withField({ ...former, plan: added }, share, "modes", true) : added;
  return options.nfs === undefined ? served : withExports({ ...former, plan: served }, share, options.nfs);
}

export const listensOnAll = (config: NodeConfig): boolean =>
  FOR_CLIENTS.some((name) => isUnspecified(parseAddress(config[name]?.listen ?? "")?.host ?? "none"));

function withAddress({ path, plan, config, document }: Former, wanted: string | undefined): Plan {
  const before = parseAddress(config.member.grpc)?.host ?? "";
  const isAlone = plan.hosts.length === 1 && config.cluster.members.length === 1;
  if (!isAlone) {
    if (wanted === undefined || wanted === before || (isUnspecified(wanted) && listensOnAll(config)))
      return plan;
    throw usageError(
      `${path} has grown into a cluster, which knows this host as ${before}`,
      'start it without --address, or see "Hosts have moved" in docs/operating/operations.md',
    );
  }
  const isAnywhere = wanted === undefined ? listensOnAll(config) : isUnspecified(wanted);
  const address = wanted === undefined || isAnywhere ? successorOf(before, isAnywhere) : wanted;
  const move = (field: (string | number)[], to: string, isMeant = (host: string) => host === before) => {
    const now = parseAddress(String(document.getIn(field)));
    if (now !== null && isMeant(now.host)) document.setIn(field, endpoint(to, now.port));
  };
  for (const section of [["cluster", "members", 0], ["listen"], ["advertise"]])
    for (const name of ["grpc", "http"]) move([...section, name], address);
  for (const name of FOR_CLIENTS)
    if (wanted === undefined) move([name, "listen"], address);
    else move([name, "listen"], wanted, (host) => host === before || isUnspecified(host));
  const moved = checkPlan({ ...plan, hosts: [{ ...plan.hosts[0], address }] }, HELP);
  return wanted === undefined ? moved : listeningOn(moved, wanted);
}

/** DHCP may have given another address. A server for one address stays in its subnet: another network may not be trusted. */
function successorOf(before: string, isAnywhere: boolean): string {
  if (isLoopback(endpoint(before, 1))) return isAnywhere ? defaultAddress() : before;
  if (interfaceFor(before) !== undefined) return before;
  const link = interfaceFor(before, true)?.name;
  const neighbour = externalAddresses().find(({ name }) => name === link)?.address;
  if (neighbour !== undefined || isAnywhere) return neighbour ?? defaultAddress();
  const choices = [...externalAddresses().map(({ address }) => address), "0.0.0.0"];
  throw unfit(`${before} is no longer an address of this host`, `add --address ${choices.join(" or ")}`);
}

async function withShare({ path, plan, config, document }: Former, share: LocalShare): Promise<Plan> {
  const served = config.shares.map(({ name, path: directory }) => ({ name, path: directory }));
  if (served.some((each) => each.name === share.name && each.path === share.path)) return plan;
  if (plan.hosts.length > 1)
    throw usageError(
      `${path} has grown into a cluster, whose hosts must all have the same shares`,
      `start it with ${served.map((each) => `${each.name}=${each.path}`).join(" or ")}`,
    );
  await checkShares([share], { served: config.shares, isHere: true });
  if (document.has("shares")) document.addIn(["shares"], document.createNode(share));
  else document.set("shares", document.createNode([share]));
  const planned = (plan.settings["shares"] ?? []) as LocalShare[];
  const shares = [...planned.filter(({ name }) => name !== share.name), share];
  return { ...plan, settings: { ...plan.settings, shares } };
}

/** Sets the field of a share that the flag of that name stands for. */
function withField(
  { path, plan, config, document }: Former,
  { name }: LocalShare,
  field: "modes" | "nfs",
  value: unknown,
): Plan {
  if (isDeepStrictEqual(config.shares.find((each) => each.name === name)?.[field] ?? [], value)) return plan;
  if (plan.hosts.length > 1)
    throw usageError(
      `${path} has grown into a cluster, whose hosts must all have the same ${field === "nfs" ? "exports" : "settings"}`,
      `start it without --${field}, and use holdfast shares set --${field}`,
    );
  const index = (document.toJS() as { shares: LocalShare[] }).shares.findIndex((each) => each.name === name);
  document.setIn(["shares", index, field], document.createNode(value));
  const planned = (plan.settings["shares"] ?? []) as LocalShare[];
  const shares = planned.map((each) => (each.name === name ? { ...each, [field]: value } : each));
  return { ...plan, settings: { ...plan.settings, shares } };
}

/** Replaces a share's exports. With the first one, NFS begins to listen where SMB does. */
function withExports(former: Former, share: LocalShare, words: readonly string[]): Plan {
  const { config, document } = former;
  const nfs = exportsFrom(words);
  const plan = withField(former, share, "nfs", nfs);
  if (plan === former.plan || config.nfs !== undefined || nfs.length === 0) return plan;
  const { settings } = plan;
  const host = parseAddress(String(document.getIn(["smb", "listen"])))?.host ?? plan.hosts[0]?.address ?? "";
  const ports = { ...plan.ports, nfs: nfsPort(plan.ports) };
  const listener = { listen: endpoint(host, ports.nfs) };
  document.set("nfs", document.createNode(listener));
  return { ...plan, ports, settings: isUnspecified(host) ? { ...settings, nfs: listener } : settings };
}

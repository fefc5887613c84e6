import { posix } from "node:path";
import { stringify } from "yaml";
import { MONITORS_UNIT } from "../../fence/monitor-connections.js";
import { REMOUNT_UNIT } from "../../fence/mount-point.js";
import { isWithin } from "../../runtime/is-within.js";
import { parseAddress } from "../../wire/address.js";
import { KEEPALIVED_CONF, keepalivedConf } from "./keepalived.js";
import { NFS_RULE, NFS_UNIT, nfsRule } from "./nfs-rule.js";
import { ADMIN, endpoint, type Plan, type PlannedHost, oneOrList, virtualAddresses } from "./plan.js";
import { template, unitWord } from "./template.js";

/** Where `install` puts things. The templates in deploy/ say the same. */
export const ETC = "/etc/holdfast";
export const DATA = "/var/lib/holdfast";
/** Relative to the configuration, so that it works in the bundle and in /etc. */
export const TLS = { ca: "tls/ca.crt", cert: "tls/node.crt", key: "tls/node.key" } as const;
export const FENCE_KEYRING = "fence.keyring";
/** If `fence.ceph.conf` is this path, `install` writes a minimal configuration there. */
export const FENCE_CONF = `${ETC}/fence/ceph.conf`;
/** For `fence.ceph.markDown`: the units that close connections, and the only destinations that they accept. */
export const MONITORS_UNITS = [MONITORS_UNIT, "holdfast-monitors@.service"] as const;
export const MONITORS = `${ETC}/monitors`;
export const REMOUNT_UNITS = [REMOUNT_UNIT, "holdfast-remount@.service"] as const;
export const BACKUP_UNITS = ["holdfast-backup.timer", "holdfast-backup.service"] as const;
export const UNITS = ["holdfast.service", "holdfast-companion.service"] as const;
/** Prints the last lines that the node and systemd have written about it. */
export const JOURNAL = [
  "journalctl",
  "--quiet",
  "--no-pager",
  "--output=cat",
  "--lines=12",
  `--unit=${UNITS[0]}`,
];

const REWRITTEN =
  "# holdfast init --refresh writes this file again. Changes belong below `settings` in cluster.yaml.";
/** ProtectSystem=full makes these read-only. */
const PROTECTED = ["/usr", "/etc", "/boot", "/efi"];

interface NamingFiles {
  readonly users?: unknown;
  readonly domain?: { readonly keytab?: unknown } | undefined;
  readonly dav?: { readonly certificate?: unknown; readonly key?: unknown } | undefined;
}

/** The operator's files that a configuration, or `settings`, names. Those beside cluster.yaml travel in the bundles. */
export function namedFiles({ users, domain, dav }: NamingFiles): string[] {
  const names = [users, domain?.keytab, dav?.certificate, dav?.key];
  return [...new Set(names.filter((name) => typeof name === "string"))];
}

/** A host's configuration, not yet checked. */
export function configOf(plan: Plan, host: PlannedHost, data = DATA): Record<string, unknown> {
  const { ports } = plan;
  const virtualIp = oneOrList(virtualAddresses(plan));
  const own = (port: number) => endpoint(host.address, port);
  // The virtual IP comes and goes, so only the wildcard address covers it.
  const forClients = (port: number) => (virtualIp === undefined ? own(port) : `0.0.0.0:${port}`);
  const members = plan.hosts.map(({ name, raftId, address }) => ({
    name,
    raftId,
    grpc: endpoint(address, ports.grpc),
    http: endpoint(address, ports.http),
  }));
  const sections: Record<string, object> = {
    cluster: { id: plan.name, members, ...(host.join ? { join: true } : {}) },
    tls: { ...TLS, operators: [ADMIN] },
    smb: { listen: forClients(ports.smb) },
    ...(ports.nfs === undefined ? {} : { nfs: { listen: forClients(ports.nfs) } }),
    dav: { listen: forClients(ports.dav), certificate: TLS.cert, key: TLS.key },
    console: { listen: own(ports.console), operators: [ADMIN] },
  };
  const config: Record<string, unknown> = {
    name: host.name,
    data,
    shareRoots: [plan.mount],
    ...(virtualIp && { virtualIp }),
    ...(host.clientAddress && { clientAddress: host.clientAddress }),
    ...sections,
  };
  for (const [key, value] of Object.entries(plan.settings))
    if (value === null) delete config[key];
    else config[key] = key in sections && typeof value === "object" ? { ...sections[key], ...value } : value;
  if (plan.storage === "none") for (const key of ["shareRoots", "smb", "nfs", "dav"]) delete config[key];
  return config;
}

/** The files of a host's bundle by name, all but the certificates. */
export function bundleFiles(plan: Plan, host: PlannedHost, data = DATA): Map<string, string> {
  const { storage, mount, uid, virtualIp, snapshotsKept } = plan;
  const config = configOf(plan, host, data);
  const files = new Map([
    [
      "node.yaml",
      `# Node ${host.name}. All fields: docs/reference/configuration.md\n${REWRITTEN}\n${stringify(config)}`,
    ],
    [
      "site.yaml",
      `# Read by holdfast install.\n${stringify({ storage, mount, uid, virtualIp, snapshotsKept })}`,
    ],
    [UNITS[0], nodeUnit(mount)],
    [UNITS[1], template(UNITS[1])],
  ]);
  const nfs = parseAddress((config["nfs"] as { listen?: string } | undefined)?.listen ?? "");
  if (nfs !== null) files.set(NFS_RULE, nfsRule(nfs.port)).set(NFS_UNIT, template(NFS_UNIT));
  return virtualIp === undefined ? files : files.set(KEEPALIVED_CONF, keepalivedConf(plan, host, data));
}

/** It names the mount's parent at most: systemd looks at each such path before a start, and a dead mount would prevent that. */
function nodeUnit(mount: string): string {
  const unit = template(UNITS[0]);
  const parent = posix.dirname(mount);
  if (!PROTECTED.some((directory) => isWithin(directory, parent))) return unit;
  return unit.replace(/^ProtectSystem=.*$/m, (line) => `${line}\nReadWritePaths=${unitWord(parent)}`);
}

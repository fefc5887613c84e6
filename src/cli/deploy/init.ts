import { existsSync, mkdirSync, realpathSync, rmSync, symlinkSync } from "node:fs";
import { dirname, join, posix } from "node:path";
import { warnOfRepeat } from "../../node/repeat-warning.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import { userContext } from "../context-file.js";
import { type CliContext, usageError } from "../context.js";
import { EXIT } from "../exit-codes.js";
import type { LocalShare } from "../local-cluster.js";
import { shown } from "../local-directory.js";
import { exportsFrom } from "../nfs-flag.js";
import { quoted } from "../../wire/shell.js";
import { ETC, FENCE_CONF, FENCE_KEYRING } from "./bundle.js";
import { keyCommand } from "./ceph-setup.js";
import { ClusterDirectory } from "./cluster-directory.js";
import { addressesOf, hostOf, type Resolver, systemResolver } from "./host-names.js";
import { mountCommands } from "./mount-commands.js";
import { NFS_PORT } from "./nfs-rule.js";
import { checkShares } from "./own-shares.js";
import { checkedConfigs, planWarnings } from "./plan-checks.js";
import {
  ADMIN,
  checkPlan,
  endpoint,
  isDnsName,
  NFS_FLAGS,
  type Plan,
  type PlannedHost,
  STANDARD_PORTS,
  oneOrList,
  virtualAddresses,
  vrrpIds,
  withFlags,
} from "./plan.js";
import { shellWords } from "./shell-words.js";

/** Options of `holdfast init`. */
export interface InitOptions {
  readonly dir: string;
  readonly name: string;
  readonly host?: readonly string[];
  readonly share?: readonly string[];
  readonly nfs?: readonly string[];
  readonly modes?: boolean;
  readonly storage?: string;
  readonly mount: string;
  readonly vip?: readonly string[];
  readonly clientAddress?: readonly string[];
  readonly vrrpId?: number;
  readonly dnsName?: readonly string[];
  readonly uid: number;
  readonly glusterVolume?: string;
  readonly fenceCommand?: string;
  readonly markDown?: boolean;
  readonly refresh?: boolean;
}

const HELP = "holdfast init --help";
/** The flags behind the fields of the plan and of the configuration. */
const FLAGS = [
  [/^hosts: [^:]*: clientAddress/, "the address in --client-address"],
  [/^hosts: [^:]*: (\w+)/, "the $1 in --host"],
  [/^cluster\.members is too long.*/, "--host is given more than 9 times"],
  [/^(storage|mount|uid)\b/, "--$1"],
  [/^virtualIp has/, "--vip is"],
  [/^virtualIp/, "--vip"],
  [/^vrrp\.id/, "--vrrp-id"],
  [/^dnsNames has/, "--dns-name is"],
  [/^cluster\.id/, "--name"],
  ...NFS_FLAGS,
  [/^shares: [^:]*: (name|path)(?= is)/, "the $1 in --share"],
  [/^fence\.gluster\.volume/, "--gluster-volume"],
  [/^fence\.command/, "--fence-command"],
] as const;
/** Those without a default that describe a new cluster. */
const OF_PLAN = [
  "host",
  "share",
  "modes",
  "nfs",
  "storage",
  "vip",
  "clientAddress",
  "vrrpId",
  "dnsName",
  "glusterVolume",
  "fenceCommand",
  "markDown",
] as const;
/** The flags that only a cluster with shares has a use for. */
const NEED_STORAGE = {
  share: "--share",
  modes: "--modes",
  nfs: "--nfs",
  vip: "--vip",
  glusterVolume: "--gluster-volume",
} as const;

/** `holdfast init`: writes a cluster directory. Contacts no host. */
export async function init(
  context: CliContext,
  options: InitOptions,
  resolve = systemResolver,
): Promise<number> {
  const directory = new ClusterDirectory(options.dir);
  if (options.refresh && OF_PLAN.some((flag) => options[flag] !== undefined))
    throw usageError(
      "--refresh takes the cluster from its directory",
      `make the change in ${directory.planFile}`,
    );
  if (!options.refresh && directory.exists)
    throw new HoldfastError(
      ErrorCode.PRECONDITION_FAILED,
      `${shown(directory.path)} holds a cluster already`,
      {
        next: "edit its cluster.yaml and run holdfast deploy, or choose another directory with --dir",
      },
    );
  const flags = options.refresh ? [] : FLAGS;
  const plan = await withFlags(flags, () => (options.refresh ? directory.read() : planOf(options, resolve)));
  const configs = await checkedConfigs(directory, plan, flags);
  const { shares = [], fence, nfs } = configs[0] ?? {};
  const warnings = planWarnings(directory, plan, configs);
  if (!options.refresh) directory.create("--dir");
  const changesVrrp = plan.hosts.length > 1 && directory.changesVrrp(plan);
  directory.save(plan);
  warnings.push(...plan.hosts.flatMap((host) => directory.writeBundle(plan, host)));
  for (const warning of warnings) context.say(warning);
  if (options.markDown && fence?.ceph)
    context.say(
      `note: with --mark-down, the fence's key can mark any OSD down and change any CephFS: see docs/operating/fencing.md. install creates the key by:\n  ${keyCommand(fence.ceph)}`,
    );
  if (plan.virtualIp !== undefined && plan.vrrp === undefined)
    context.say(
      'note: VRRP stays on multicast, which many networks drop. For unicast, add "vrrp: { unicast: true }" to cluster.yaml and refresh again',
    );
  const address = plan.dnsNames?.[0] ?? virtualAddresses(plan)[0] ?? plan.hosts[0]?.address ?? "";
  const reach = {
    smb: endpoint(address, plan.ports.smb),
    nfs: nfs && plan.ports.nfs ? endpoint(address, plan.ports.nfs) : undefined,
    dav: `https://${endpoint(address, plan.ports.dav).replace(/:443$/, "")}`,
    user: ADMIN,
    ca: shown(join(directory.certs, "ca.crt")),
  };
  const exported = shares
    .flatMap((share) => share.nfs ?? [])
    .flatMap(({ as = "" }) => /^user:(.*)/s.exec(as)?.[1] ?? []);
  const passwords = [...new Set([ADMIN, ...exported])].map(
    (name) => `  holdfast users passwd ${quoted(name)}`,
  );
  const forNewCluster =
    plan.storage !== "none"
      ? [...passwords, "On a client:", ...mountCommands(reach, shares)]
      : ["The hosts are coordinators alone, without storage. To add shares: docs/operating/setting-up.md"];
  context.out(
    [
      `Wrote ${shown(directory.path)}. Keep it: it holds the key of the CA.`,
      ...(changesVrrp
        ? [
            "Hosts with the old and the new VRRP settings would each take the virtual IP. If you install by hand, first leave it to one:",
            ...plan.hosts.slice(1).map((host) => `  ssh root@${host.address} systemctl stop keepalived`),
          ]
        : []),
      "Next, here:",
      ...(makeDefaultContext(directory)
        ? []
        : [`  export HOLDFAST_CONTEXT=${quoted(directory.contextFile)}`]),
      "  holdfast deploy",
      ...(options.refresh ? [] : forNewCluster),
    ].join("\n"),
  );
  return EXIT.ok;
}

async function planOf(options: InitOptions, resolve: Resolver): Promise<Plan> {
  if (options.host === undefined) throw usageError("--host is required", HELP);
  const storage = storageOf(options);
  const hosts = await Promise.all(options.host.map((word, i) => hostOf(word, i + 1, "--host", resolve)));
  const mount = posix.normalize(options.mount).replace(/(?<=.)\/$/, "");
  const shares = (options.share ?? []).map((word): LocalShare => {
    const [, name = word, path = word] = /^([^=]*)=(.*)$/s.exec(word) ?? [];
    return { name, path: posix.resolve(mount, path) };
  });
  await checkShares(shares);
  const fence = fenceOf(options);
  const { name, uid, vip = [] } = options;
  // A name server rotates the addresses of a name.
  const resolved = async (word: string) =>
    isDnsName(word) ? (await addressesOf(word, "--vip", resolve)).sort() : word;
  const byAddress = new Map<string, string>();
  for (const each of (await Promise.all(vip.map(resolved))).flat()) {
    const address = each.replace(/\/.*/, "");
    if ((byAddress.get(address) ?? each) !== each) warnOfRepeat(`--vip ${address}`, each);
    byAddress.set(address, each);
  }
  const virtualIp = oneOrList([...byAddress.values()]);
  const dnsNames = [...(options.dnsName ?? []), ...vip.filter(isDnsName)];
  const nfs = exportsFrom(options.nfs ?? []);
  const hasNfs = nfs.length > 0;
  const settings = {
    // A copy for each, or the YAML would have aliases.
    shares: shares.map((share) => ({
      ...share,
      ...(options.modes && { modes: true }),
      ...(hasNfs && { nfs: structuredClone(nfs) }),
    })),
    ...(fence && { fence }),
    ...(virtualIp !== undefined && { balanceVirtualIps: true }),
  };
  if (virtualIp === undefined && options.vrrpId !== undefined)
    throw usageError("--vrrp-id needs a virtual IP", "add --vip");
  const vrrp = { id: options.vrrpId ?? vrrpIds({ virtualIp })[0], unicast: true };
  return checkPlan(
    {
      name,
      hosts: withClientAddresses(hosts, options.clientAddress ?? []),
      lastRaftId: hosts.length,
      storage,
      mount,
      uid,
      ...(virtualIp !== undefined && { virtualIp, vrrp }),
      ...(dnsNames.length > 0 && { dnsNames }),
      ports: { ...STANDARD_PORTS, ...(hasNfs && { nfs: NFS_PORT }) },
      settings,
    },
    HELP,
  );
}

/** Without `--storage`, the hosts are coordinators alone. */
function storageOf(options: InitOptions): string {
  const { storage = "none", share } = options;
  if (storage !== "none" && share === undefined)
    throw usageError(
      "--share is required with --storage",
      "add it, or leave both out for coordinators alone",
    );
  for (const [field, flag] of Object.entries(NEED_STORAGE))
    if (storage === "none" && options[field as keyof typeof NEED_STORAGE] !== undefined)
      throw usageError(
        `--storage is required with ${flag}`,
        "add --storage ceph, gluster, nfs, other or local",
      );
  return storage;
}

function withClientAddresses(hosts: readonly PlannedHost[], words: readonly string[]): PlannedHost[] {
  const byName = new Map<string, string>();
  for (const word of words) {
    const [, name = "", address = ""] = /^([^=]+)=(.+)$/.exec(word) ?? [];
    if (!hosts.some((host) => host.name === name))
      throw usageError(
        `--client-address ${JSON.stringify(word)} is not NAME=ADDRESS with the name of a --host`,
        "write it like n1=10.78.0.1",
      );
    if ((byName.get(name) ?? address) !== address) warnOfRepeat(`--client-address ${name}`, word);
    byName.set(name, address);
  }
  return hosts.map((host) =>
    byName.has(host.name) ? { ...host, clientAddress: byName.get(host.name) } : host,
  );
}

function fenceOf({ storage, glusterVolume, fenceCommand, markDown }: InitOptions): object | undefined {
  if (markDown && (storage !== "ceph" || fenceCommand !== undefined))
    throw usageError("--mark-down needs --storage ceph, without --fence-command", "leave --mark-down out");
  if (fenceCommand !== undefined) return { command: shellWords(fenceCommand, "--fence-command") };
  if (storage === "ceph")
    return { ceph: { keyring: `${ETC}/${FENCE_KEYRING}`, ...(markDown && { conf: FENCE_CONF, markDown }) } };
  if (storage !== "gluster") return undefined;
  if (glusterVolume === undefined)
    throw usageError("the fence needs the name of the volume", "add --gluster-volume NAME");
  return { gluster: { volume: glusterVolume } };
}

/** False if the user has a context for another cluster, or no place for one. */
function makeDefaultContext({ contextFile }: ClusterDirectory): boolean {
  try {
    const link = userContext(process.env);
    if (!existsSync(link)) {
      mkdirSync(dirname(link), { recursive: true });
      // A link to a directory that was removed.
      rmSync(link, { force: true });
      symlinkSync(contextFile, link);
    }
    return realpathSync(process.env["HOLDFAST_CONTEXT"] ?? link) === realpathSync(contextFile);
  } catch {
    return false;
  }
}

import { isIP, isIPv6 } from "node:net";
import { z } from "zod";
import { configSchema } from "../../node/config-schema.js";
import { name, oneOrMore } from "../../node/schema/fields.js";
import { problemOf, type Wording } from "../../node/schema/problems.js";
import { respelled } from "../../node/schema/spellings.js";
import { fieldsOf, isMapping } from "../../node/schema/structure.js";
import { isUnspecified } from "../../wire/address.js";
import { HoldfastError } from "../../wire/errors.js";
import { usageError } from "../usage-error.js";

/** The name of the operator's certificate, and of the user who may sign in to the console. */
export const ADMIN = "admin";
export const STANDARD_PORTS = { grpc: 7401, http: 7501, smb: 445, dav: 443, console: 7801 } as const;

const VIRTUAL_IP = "an IPv4 address, with or without a prefix length";
const VRRP_IDS = "a number from 1 to 255";
const port = z.number().int().min(1).max(65_535);
const isVirtualIp = (text: string) => z.union([z.ipv4(), z.cidrv4()]).safeParse(text).success;
const isAddress = (text: string) => isIP(text) !== 0 && !text.includes("%") && !isUnspecified(text);

/** The last label begins with a letter, or the resolver would take 192.0.2 for an address. */
export const isDnsName = (text: string): boolean =>
  text.length <= 253 && /^([a-z\d][\w-]{0,62}\.)*[a-z][\w-]{0,62}$/i.test(text);
const dnsName = z.string().refine(isDnsName, "a DNS name, such as files.example.org");

const hostSchema = z.strictObject({
  // Certificates and bundles are named after hosts, beside these.
  name: name
    .refine(
      (text) => !["ca", ADMIN, "certs", "data"].includes(text) && !text.endsWith(".yaml"),
      "a reserved name",
    )
    .describe("The name of the host's node, and of its bundle."),
  address: z
    .string()
    .refine(isAddress, "an IP address, without a port")
    .describe("The IP address at which the other hosts reach it."),
  clientAddress: z
    .ipv4("an IPv4 address, without a prefix length")
    .optional()
    .describe("Its address in [the clients' network](virtual-ips.md#two-networks), if that is another one."),
  dnsName: dnsName.optional().describe("A DNS name for its certificate."),
  raftId: z.number().int().min(1).describe("Its Raft id, which is never used twice."),
  join: z
    .boolean()
    .optional()
    .describe("The host was added to the running cluster. `holdfast add-host` sets it."),
});

export const SNAPSHOTS_KEPT = 24;

/** What `install` needs to know besides the node's configuration. */
export const siteSchema = z.strictObject({
  storage: z
    .enum(["ceph", "gluster", "nfs", "other", "local", "none"], "ceph, gluster, nfs, other, local or none")
    .describe(
      "The kind of storage, which `install` checks the mount against. `local` is for one host. " +
        "With `none` the hosts are [coordinators alone](../operating/setting-up.md#coordinators-alone): they have no shares and no virtual IP, and `mount` and the ports of SMB, WebDAV and NFS are not used.",
    ),
  mount: z
    .string()
    .regex(/^\/\P{Cc}+$/u, "an absolute path other than /")
    .describe("Where every host mounts the storage. Shares are below it."),
  uid: z
    .number()
    .int()
    .min(0)
    .max(0xffff_fffe, "a uid below 4294967295")
    .describe("The uid of the service user on all hosts, which owns new files."),
  virtualIp: oneOrMore(z.string().refine(isVirtualIp, VIRTUAL_IP), VIRTUAL_IP)
    .optional()
    .describe(
      "The IPv4 address for clients that keepalived moves between the hosts, with or without a prefix length; or [a list of them](virtual-ips.md).",
    ),
  snapshotsKept: z
    .int()
    .min(0)
    .optional()
    .describe(
      `How many [hourly snapshots](../operating/recovery.md#backup) each host keeps: ${SNAPSHOTS_KEPT} if unset. 0 turns the timer off.`,
    ),
});

/** Every field of cluster.yaml. docs/reference/cluster-yaml.md is made from it. */
export const planSchema = siteSchema.extend({
  name: z.string().describe("The cluster's name, which becomes `cluster.id` of its nodes."),
  hosts: z
    .array(hostSchema)
    .min(1)
    .describe("The hosts. Add one to a running cluster with `holdfast add-host`."),
  // No default: hosts that run must not be cut off by a refresh.
  vrrp: z
    .strictObject({
      id: z
        .int(VRRP_IDS)
        .min(1, VRRP_IDS)
        .max(255, VRRP_IDS)
        .optional()
        .describe(
          "The VRRP router id, unique in the network. Default: from the last byte of the virtual IP. In a list it is the id of the first, and the others have their defaults.",
        ),
      unicast: z
        .boolean()
        .default(true)
        .describe("Hosts send VRRP to each other's addresses, not by multicast."),
    })
    .optional()
    .describe("How keepalived's hosts find each other. If unset, by multicast and with the default id."),
  dnsNames: z
    .array(dnsName)
    .optional()
    .describe("Names by which clients reach the cluster. They are in every host's certificate."),
  lastRaftId: z
    .number()
    .int()
    .describe("The highest Raft id that a host ever had. `holdfast add-host` raises it."),
  ports: z.strictObject({
    grpc: port.describe("The port of gRPC, for commands, programs and the other nodes."),
    http: port.describe("The port of health checks and metrics."),
    smb: port.describe("The port of SMB."),
    dav: port.describe("The port of WebDAV."),
    console: port.describe("The port of the web console."),
    nfs: port.optional().describe("The port of NFS, usually 2049. If unset, NFS is off."),
  }),
  settings: z
    .record(z.string(), z.unknown())
    .describe(
      "Fields of [every node's configuration](configuration.md), such as `shares` and `fence`. The fields of `cluster`, `tls`, `smb`, `nfs`, `dav` and `console` " +
        "are added to those that `init` writes; any other field replaces what it writes. A written `null`, as in `smb: null`, turns a section off. A key with nothing after it changes nothing.",
    ),
});

/** A cluster as its operator described it. All bundles are made from it. */
export type Plan = z.infer<typeof planSchema>;
export type PlannedHost = Plan["hosts"][number];
export type Site = z.infer<typeof siteSchema>;

/** Throws one line about the first thing that is wrong. */
export function checked<T>(schema: z.ZodType<T>, given: unknown, next: string, wording?: Wording): T {
  const raw = respelled(schema, given);
  const { data, error } = schema.safeParse(raw);
  if (error === undefined) return data;
  throw usageError(problemOf(schema, raw, error.issues, wording), next);
}

/** Runs a check of fields that were typed as flags, and names those in its error. */
export async function withFlags<T>(
  flags: readonly (readonly [field: RegExp, flag: string])[],
  check: () => T | Promise<T>,
): Promise<T> {
  try {
    return await check();
  } catch (error) {
    if (!(error instanceof HoldfastError)) throw error;
    const text = error.message.replace(/^configuration: /, "");
    const found = flags.find(([field]) => field.test(text));
    throw found === undefined ? error : usageError(text.replace(...found), "correct it; see --help");
  }
}

/** For `withFlags`. */
export const NFS_FLAGS = [[/^shares: [^:]*: nfs/, "--nfs"]] as const;

export function checkPlan(raw: unknown, next: string): Plan {
  const plan = checked(planSchema, raw, next, {
    elsewhere: [...fieldsOf(configSchema).keys()].map((key) => `settings.${key}`),
  });
  if (plan.storage === "local" && plan.hosts.length > 1)
    throw usageError(
      "several hosts cannot share local storage",
      "see docs/operating/storage.md for what they can share",
    );
  for (const field of ["name", "address", "clientAddress"] as const) {
    const values = plan.hosts.flatMap((host) => host[field] ?? []);
    const twice = values.find((value, i) => values.indexOf(value) < i);
    if (twice !== undefined)
      throw usageError(`two hosts have the ${field} ${twice}`, "give each host its own");
  }
  const owner = plan.hosts.find(({ address, clientAddress }) =>
    virtualAddresses(plan).some((each) => each === address || each === clientAddress),
  );
  if (owner !== undefined)
    throw usageError(`the virtual IP is the address of ${owner.name}`, "choose an address that no host has");
  checkWithoutStorage(plan);
  checkClientAddresses(plan);
  checkVrrpIds(plan);
  return plan;
}

function checkWithoutStorage({ storage, virtualIp, settings: { shares, fence } }: Plan): void {
  if (storage !== "none") return;
  const given = Object.entries({
    "settings.shares": Array.isArray(shares) && shares.length > 0,
    "settings.fence.ceph": isMapping(fence) && fence["ceph"],
    "settings.fence.gluster": isMapping(fence) && fence["gluster"],
    virtualIp,
  }).find(([, value]) => value);
  if (given !== undefined)
    throw usageError(
      `${given[0]} needs storage, and storage is none`,
      "set storage to ceph, gluster, nfs or other in cluster.yaml",
    );
}

/** Hosts that send VRRP in different networks do not hear each other. */
function checkClientAddresses({ hosts, virtualIp }: Plan): void {
  const one = hosts.find(({ clientAddress }) => clientAddress !== undefined);
  if (one === undefined) return;
  if (virtualIp === undefined)
    throw usageError(
      `${one.name} has a client address, and there is no virtual IP`,
      "add one, or leave the client addresses out",
    );
  const other = hosts.find(({ clientAddress }) => clientAddress === undefined);
  if (other !== undefined)
    throw usageError(
      `${one.name} has a client address, and ${other.name} has none`,
      "give one to every host or to none: --client-address, or clientAddress in cluster.yaml",
    );
}

function checkVrrpIds(plan: Plan): void {
  const [addresses, ids] = [virtualAddresses(plan), vrrpIds(plan)];
  for (const [i, id] of ids.entries()) {
    if (ids.indexOf(id) === i) continue;
    const [first, second] = [addresses[ids.indexOf(id)], addresses[i]];
    if (first === second) throw usageError(`the virtual IP ${first} is given twice`, "remove one");
    throw usageError(
      `the virtual IPs ${first} and ${second} would both have the VRRP router id ${id}`,
      "choose addresses whose last bytes differ from each other, and from the id of the first",
    );
  }
}

/** Without their prefix lengths. */
export const virtualAddresses = ({ virtualIp = [] }: Pick<Site, "virtualIp">): string[] =>
  [virtualIp].flat().map((each) => each.replace(/\/.*/, ""));

/** The last byte of each virtual IP, so that two clusters in one subnet differ, and an id does not depend on the rest of the list. */
export const vrrpIds = (plan: Pick<Plan, "virtualIp" | "vrrp">): number[] =>
  virtualAddresses(plan).map(
    (address, i) => (i === 0 && plan.vrrp?.id) || Number(address.split(".").at(-1)) || 255,
  );

/** A single virtual IP is written without a list, as every release reads it. */
export const oneOrList = (addresses: string[]): string | string[] | undefined =>
  addresses.length > 1 ? addresses : addresses[0];

export const endpoint = (address: string, number: number): string =>
  `${isIPv6(address) ? `[${address}]` : address}:${number}`;

export const endpointsOf = ({ hosts, ports }: Plan): string[] =>
  hosts.map(({ address }) => endpoint(address, ports.grpc));

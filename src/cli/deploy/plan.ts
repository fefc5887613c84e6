import { isIP, isIPv6 } from "node:net";
import { z } from "zod";
import { name } from "../../node/schema/fields.js";
import { isUnspecified } from "../../wire/address.js";
import { HoldfastError } from "../../wire/errors.js";
import { usageError } from "../usage-error.js";

/** The name of the operator's certificate, and of the user who may sign in to the console. */
export const ADMIN = "admin";
export const STANDARD_PORTS = { grpc: 7401, http: 7501, smb: 445, dav: 443, console: 7801 } as const;

const VRRP_IDS = "a number from 1 to 255";
const port = z.number().int().min(1).max(65_535);
const isAddress = (text: string) => isIP(text) !== 0 && !text.includes("%") && !isUnspecified(text);

/** The last label begins with a letter, or the resolver would take 192.0.2 for an address. */
export const isDnsName = (text: string): boolean =>
  text.length <= 253 && /^([a-z\d][\w-]{0,62}\.)*[a-z][\w-]{0,62}$/i.test(text);
const dnsName = z.string().refine(isDnsName, "a DNS name, such as files.example.org");

const hostSchema = z.strictObject({
  // Certificates and bundles are named after hosts, beside these.
  name: name.refine(
    (text) => !["ca", ADMIN, "certs", "data"].includes(text) && !text.endsWith(".yaml"),
    "a reserved name",
  ),
  address: z.string().refine(isAddress, "an IP address, without a port"),
  /** For its certificate. */
  dnsName: dnsName.optional(),
  raftId: z.number().int().min(1),
  /** Added to the running cluster. */
  join: z.boolean().optional(),
});

/** What `install` needs to know besides the node's configuration. */
export const siteSchema = z.strictObject({
  storage: z.enum(["ceph", "gluster", "nfs", "other", "local"], "ceph, gluster, nfs, other or local"),
  mount: z.string().regex(/^\/\P{Cc}+$/u, "an absolute path other than /"),
  uid: z.number().int().min(0).max(0xffff_fffe, "a uid below 4294967295"),
  virtualIp: z.union([z.ipv4(), z.cidrv4()], "an IPv4 address, with or without a prefix length").optional(),
});

const planSchema = siteSchema.extend({
  name: z.string(),
  hosts: z.array(hostSchema).min(1),
  /** Without it, hosts use multicast and the default id: those that run must not be cut off by a refresh. */
  vrrp: z
    .strictObject({
      id: z.int(VRRP_IDS).min(1, VRRP_IDS).max(255, VRRP_IDS).optional(),
      unicast: z.boolean().default(true),
    })
    .optional(),
  /** By which clients reach the cluster; in every host's certificate. */
  dnsNames: z.array(dnsName).optional(),
  /** A Raft id is never used twice, so this outlives its host. */
  lastRaftId: z.number().int(),
  /** Without `nfs`, NFS is off. */
  ports: z.strictObject({
    grpc: port,
    http: port,
    smb: port,
    dav: port,
    console: port,
    nfs: port.optional(),
  }),
  /** Part of every node's configuration, where it is checked. */
  settings: z.record(z.string(), z.unknown()),
});

/** A cluster as its operator described it. All bundles are made from it. */
export type Plan = z.infer<typeof planSchema>;
export type PlannedHost = Plan["hosts"][number];
export type Site = z.infer<typeof siteSchema>;

/** Throws one line about the first thing that is wrong. */
export function checked<T>(schema: z.ZodType<T>, raw: unknown, next: string): T {
  const { data, error } = schema.safeParse(raw, { reportInput: true });
  if (error === undefined) return data;
  const { path = [], input, message } = error.issues[0] ?? {};
  const value = typeof input === "object" || input === undefined ? "" : ` is ${JSON.stringify(input)}`;
  throw usageError(`${path.join(".") || "the file"}${value}: ${message}`, next);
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
export const NFS_FLAGS = [
  [/^shares\.\d+\.nfs\.\d+\.from/, "the network in --nfs"],
  [/^shares\.\d+\.nfs\.\d+\.as/, "the account in --nfs"],
  [/^shares\.\d+\.nfs/, "--nfs"],
] as const;

export function checkPlan(raw: unknown, next: string): Plan {
  const plan = checked(planSchema, raw, next);
  if (plan.storage === "local" && plan.hosts.length > 1)
    throw usageError(
      "several hosts cannot share local storage",
      "see docs/operating/storage.md for what they can share",
    );
  for (const field of ["name", "address"] as const) {
    const values = plan.hosts.map((host) => host[field]);
    const twice = values.find((value, i) => values.indexOf(value) < i);
    if (twice !== undefined)
      throw usageError(`two hosts have the ${field} ${twice}`, "give each host its own");
  }
  const owner = plan.hosts.find(({ address }) => address === virtualAddress(plan));
  if (owner !== undefined)
    throw usageError(`the virtual IP is the address of ${owner.name}`, "choose an address that no host has");
  return plan;
}

export const virtualAddress = ({ virtualIp }: Pick<Site, "virtualIp">): string | undefined =>
  virtualIp?.split("/")[0];

export const endpoint = (address: string, number: number): string =>
  `${isIPv6(address) ? `[${address}]` : address}:${number}`;

export const endpointsOf = ({ hosts, ports }: Plan): string[] =>
  hosts.map(({ address }) => endpoint(address, ports.grpc));

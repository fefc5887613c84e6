import { readFileSync } from "node:fs";
import { isIP, isIPv6 } from "node:net";
import { parse } from "yaml";
import { z } from "zod";
import { name } from "../../node/schema/fields.js";
import { isUnspecified } from "../../wire/address.js";
import { usageError } from "../usage-error.js";

/** The name of the operator's certificate, and of the user who may sign in to the console. */
export const ADMIN = "admin";
export const STANDARD_PORTS = { grpc: 7401, http: 7501, smb: 445, dav: 443, console: 7801 } as const;

const VRRP_IDS = "a number from 1 to 255";
const port = z.number().int().min(1).max(65_535);
const isAddress = (text: string) => isIP(text) !== 0 && !text.includes("%") && !isUnspecified(text);

const hostSchema = z.strictObject({
  // Certificates and bundles are named after hosts, beside these.
  name: name.refine(
    (text) => !["ca", ADMIN, "certs", "data"].includes(text) && !text.endsWith(".yaml"),
    "a reserved name",
  ),
  address: z.string().refine(isAddress, "an IP address, without a port"),
  raftId: z.number().int().min(1),
  /** Added to the running cluster. */
  join: z.boolean().optional(),
});

/** What `install` needs to know besides the node's configuration. */
export const siteSchema = z.strictObject({
  storage: z.enum(["ceph", "gluster", "nfs", "other", "local"]),
  mount: z.string().regex(/^\/\P{Cc}+$/u, "an absolute path other than /"),
  uid: z.number().int().min(0),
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
  /** A Raft id is never used twice, so this outlives its host. */
  lastRaftId: z.number().int(),
  ports: z.strictObject({ grpc: port, http: port, smb: port, dav: port, console: port }),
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

export function checkPlan(raw: unknown, next: string): Plan {
  const plan = checked(planSchema, raw, next);
  if (plan.storage === "local" && plan.hosts.length > 1)
    throw usageError(
      "several hosts cannot share local storage",
      "see docs/storage.md for what they can share",
    );
  const owner = plan.hosts.find(({ address }) => address === virtualAddress(plan));
  if (owner !== undefined)
    throw usageError(`the virtual IP is the address of ${owner.name}`, "choose an address that no host has");
  return plan;
}

export function readYaml(file: string, next: string): unknown {
  try {
    return parse(readFileSync(file, "utf8"));
  } catch (error) {
    throw usageError(`${file} cannot be read: ${(error as Error).message.split("\n")[0]}`, next);
  }
}

/** From `NAME=ADDRESS`. */
export function hostOf(word: string, raftId: number): PlannedHost {
  const [, hostName, address] = /^([^=]+)=(.+)$/.exec(word) ?? [];
  if (hostName === undefined || address === undefined)
    throw usageError(`host ${JSON.stringify(word)} is not NAME=ADDRESS`, "write it like n1=10.77.0.1");
  return { name: hostName, address, raftId };
}

export const virtualAddress = ({ virtualIp }: Pick<Site, "virtualIp">): string | undefined =>
  virtualIp?.split("/")[0];

export const endpoint = (address: string, number: number): string =>
  `${isIPv6(address) ? `[${address}]` : address}:${number}`;

export const endpointsOf = ({ hosts, ports }: Plan): string[] =>
  hosts.map(({ address }) => endpoint(address, ports.grpc));

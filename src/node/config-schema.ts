import { z } from "zod";
import { limits } from "../wire/limits.js";
import { optionsSchema } from "./options.js";
import { davSchema } from "./schema/dav.js";
import { domainSchema } from "./schema/domain.js";
import { fenceSchema } from "./schema/fence.js";
import { address, name, oneOrMore } from "./schema/fields.js";
import { shareSchema } from "./schema/share.js";
import { nfsSchema } from "./schema/nfs.js";
import { smbSchema } from "./schema/smb.js";

const memberSchema = z.strictObject({
  name: name.describe("The member's name."),
  raftId: z
    .number()
    .int()
    .min(1)
    .max(limits.raftIdMax)
    .describe("Its Raft id. Never reused, even after the member is removed."),
  grpc: address.describe("`host:port` where clients and other nodes reach it."),
  http: address.describe("`host:port` of its health checks and metrics."),
});

/** The fields that a running node takes up. A change of any other waits for a restart, and `status` says so. */
export const reloaded = z.registry();

const tlsSchema = z.strictObject({
  cert: z.string().min(1).describe("This node's certificate file."),
  key: z.string().min(1).describe("Its private key file."),
  ca: z.string().min(1).describe("The certificate file of the CA that signs node and client certificates."),
  sharedName: z
    .string()
    .min(1)
    .max(64)
    .optional()
    .describe(
      "The common name of one certificate that all members share. No other certificate is then a member's. If unset, each member's certificate has the member's name.",
    ),
  operators: z
    // A common name holds at most 64 characters (RFC 5280).
    .array(z.string().min(1).max(64))
    .min(1)
    .max(256)
    .optional()
    .describe(
      "Common names of the certificates that may change the cluster, besides those of its members. If unset, every certificate signed by the CA may.",
    )
    .register(reloaded),
  keyGroups: z
    .record(z.string().max(256), z.array(z.string().min(1).max(64)).min(1).max(1_000))
    .optional()
    .describe(
      "For a [group of file servers](../coding/resume-keys-reference.md#private-groups), the common names of the certificates that it admits besides the one that has its name. The locks whose names begin with `GROUP/` become private too. Requires `operators`.",
    )
    .register(reloaded),
});

const consoleSchema = z.strictObject({
  listen: address.describe(
    "The console's listen address. With `tls` it uses HTTPS and this node's certificate.",
  ),
  operators: z
    .array(z.string().min(1).max(64))
    .min(1)
    .max(256)
    .describe("Local users who may sign in and change the cluster there.")
    .register(reloaded),
});

/** Every field of a node's configuration file. docs/reference/configuration.md is made from it. */
export const configSchema = z.strictObject({
  name: name.describe("This node: one of `cluster.members` or `cluster.joiners`."),
  cluster: z.strictObject({
    id: z
      .string()
      .regex(/^[A-Za-z0-9._-]{1,64}$/, "letters, digits, dot, dash and underscore, at most 64")
      .describe("The cluster's name. A data directory of another cluster is rejected."),
    members: z
      .array(memberSchema)
      .min(1)
      .max(9)
      .describe(
        "The 1 to 9 initial members, which bootstrap the cluster. Later changes go through `holdfast members`.",
      ),
    join: z
      .boolean()
      .default(false)
      .describe(
        "This node joins a running cluster (`holdfast members add`) and receives its state from the other members.",
      ),
    joiners: z
      .array(memberSchema.omit({ raftId: true }))
      .max(8)
      .optional()
      .describe(
        "Further nodes, which [join by themselves](../operating/recovery.md#joiners) and get their ids from the cluster.",
      ),
  }),
  roles: z
    .array(z.enum(["coordinator", "file-node"]))
    .min(1)
    .default(["coordinator", "file-node"])
    .describe("A coordinator votes; a file node serves files. `file-node` alone is not supported."),
  listen: z
    .strictObject({
      grpc: address.optional().describe("The gRPC listen address, if it differs from the member's address."),
      http: address
        .optional()
        .describe("The listen address of health checks and metrics, if it differs from the member's."),
    })
    .default({}),
  advertise: z
    .strictObject({
      grpc: address
        .optional()
        .describe("The address advertised to clients and peers, if it differs from the member's."),
      http: address
        .optional()
        .describe("The advertised address of health checks and metrics, if it differs from the member's."),
    })
    .default({}),
  data: z
    .string()
    .min(1)
    .describe("This node's data directory, on a local disk. Relative to the configuration file."),
  store: z
    .enum(["journal", "rocksdb"])
    .optional()
    .describe(
      "The store of a new data directory; default: `journal`. An existing directory keeps its store.",
    ),
  shares: z
    .array(shareSchema)
    .default([])
    .describe(
      "The directories that file nodes serve. The same on all nodes. A share that [`holdfast shares`](../operating/shares.md) has changed or removed is stored in the cluster, and its entry here counts only for `path` and `adopt`.",
    ),
  shareRoots: z
    .array(z.string().min(1))
    .default([])
    .describe("Directories below which `holdfast shares add` may add shares. Without any, it adds none."),
  users: z
    .string()
    .min(1)
    .optional()
    .describe(
      "A users file, in addition to the users in the cluster; the same on every node. See [users.md](../operating/users.md).",
    ),
  domain: domainSchema
    .optional()
    .describe("Lets the users of an Active Directory domain in. See [domain.md](../operating/domain.md)."),
  hostIds: z
    .boolean()
    .optional()
    .describe(
      "Takes [uids and groups](../operating/domain.md#uids-and-groups) from the host's name service.",
    ),
  smb: smbSchema.optional().describe("Serves the shares over SMB too."),
  nfs: nfsSchema.optional().describe("Serves the shares that have `nfs` over NFS 4.1 too."),
  dav: davSchema.optional().describe("Serves the shares over WebDAV too."),
  virtualIp: oneOrMore(
    z.ipv4("an IPv4 address, without a prefix length"),
    "an IPv4 address or a list of them, without prefix lengths",
  )
    .optional()
    .describe(
      "The virtual IP that keepalived moves, or [a list of them](virtual-ips.md), the same on every node. The node reports which its host holds, and the console shows the first in mount commands.",
    ),
  clientAddress: z
    .ipv4("an IPv4 address, without a prefix length")
    .optional()
    .describe(
      "The host's address in [the clients' network](virtual-ips.md#two-networks), if that is another one.",
    ),
  balanceVirtualIps: z
    .boolean()
    .optional()
    .describe(
      "Balances several virtual IPs once they have been spread unevenly for two minutes, as after a host's return. Each move pauses clients. `holdfast init` turns it on.",
    ),
  console: consoleSchema
    .optional()
    .describe("Serves the web console, as `holdfast console` does on an operator's own computer."),
  tls: tlsSchema
    .optional()
    .describe("Mutual TLS for gRPC and between nodes: encrypts connections and authenticates callers."),
  transport: z
    .enum(["tcp", "grpc"])
    .default("tcp")
    .describe(
      "`grpc` turns the [raw TCP transport](../coding/protocol.md#the-raw-tcp-transport) off: this node neither offers nor dials it. Nodes may differ.",
    ),
  deferCommits: z
    .boolean()
    .default(true)
    .describe(
      "`false` makes each response of this node wait for its commits, with no [deferred commits or delegations](../internals/deferred-commits.md). It is slower, and promises no more. Nodes may differ.",
    ),
  insecure: z
    .boolean()
    .default(false)
    .describe(
      "Allows gRPC, health checks and the console beyond loopback without `tls`, and WebDAV without a certificate.",
    ),
  labels: z
    .record(z.string().max(64), z.string().max(256))
    .default({})
    .describe("Free-form labels for this node, shown by `holdfast nodes -o wide`."),
  logLevel: z.enum(["debug", "info", "warn", "error"]).default("info").describe("The log level."),
  logTo: z
    .enum(["file", "stdout"])
    .default("file")
    .describe("Where the log goes: to the file `log` in the data directory, or to standard output."),
  audit: z
    .strictObject({
      file: z.string().min(1).describe("The audit log file, on a local disk, or `/dev/stdout`."),
    })
    .optional()
    .describe("Writes an audit log: one JSON line for each open, change, denial and operator action."),
  fence: fenceSchema
    .prefault({})
    .describe(
      "How a node that is presumed dead is fenced, in addition to waiting for its lease to expire. At most one of `ceph`, `gluster` and `command`.",
    ),
  options: optionsSchema.prefault({}).describe("Timeouts and limits."),
});

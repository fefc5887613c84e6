import { z } from "zod";
import { limits } from "../wire/limits.js";
import { optionsSchema } from "./options.js";
import { davSchema } from "./schema/dav.js";
import { fenceSchema } from "./schema/fence.js";
import { address, name } from "./schema/fields.js";
import { shareSchema } from "./schema/share.js";
import { smbSchema } from "./schema/smb.js";

const memberSchema = z.strictObject({
  name: name.describe("Its name."),
  raftId: z
    .number()
    .int()
    .min(1)
    .max(limits.raftIdMax)
    .describe("Its number in the consensus group. Never given to another node, even after it was removed."),
  grpc: address.describe("`host:port` where clients and other nodes reach it."),
  http: address.describe("`host:port` of its health checks and metrics."),
});

const tlsSchema = z.strictObject({
  cert: z.string().min(1).describe("This node's certificate, a file."),
  key: z.string().min(1).describe("Its key, a file."),
  ca: z
    .string()
    .min(1)
    .describe("The certificate of the authority that signs for nodes and clients, a file."),
  operators: z
    // A common name holds at most 64 characters (RFC 5280).
    .array(z.string().min(1).max(64))
    .min(1)
    .max(256)
    .optional()
    .describe(
      "Common names of the certificates that may change the cluster. Without it every certificate of the authority may.",
    ),
});

const consoleSchema = z.strictObject({
  listen: address.describe(
    "Where browsers find it: over HTTPS, with this node's certificate, where `tls` is set.",
  ),
  operators: z
    .array(z.string().min(1).max(64))
    .min(1)
    .max(256)
    .describe("Names of the users who may come in, and change the cluster there."),
});

/** Every field of a node's configuration file. docs/configuration.md is made from it. */
export const configSchema = z.strictObject({
  name: name.describe("This node: one of `cluster.members`."),
  cluster: z.strictObject({
    id: z
      .string()
      .regex(/^[A-Za-z0-9._-]{1,64}$/, "letters, digits, dot, dash and underscore, at most 64")
      .describe("The cluster's name. A data folder of another cluster is refused."),
    members: z
      .array(memberSchema)
      .min(1)
      .max(9)
      .describe("The nodes with which the cluster begins. Later changes go through `holdfast members`."),
    join: z
      .boolean()
      .default(false)
      .describe(
        "This node joins a running cluster (`holdfast members add`) and gets everything from the others.",
      ),
  }),
  roles: z
    .array(z.enum(["coordinator", "file-node"]))
    .min(1)
    .default(["coordinator", "file-node"])
    .describe("A coordinator votes; a file node serves files."),
  listen: z
    .strictObject({
      grpc: address
        .optional()
        .describe("Where this node listens, when that differs from its address as a member."),
      http: address.optional().describe("The same for health checks and metrics."),
    })
    .default({}),
  advertise: z
    .strictObject({
      grpc: address
        .optional()
        .describe("What others are told to dial, when that differs from its address as a member."),
      http: address.optional().describe("The same for health checks and metrics."),
    })
    .default({}),
  data: z
    .string()
    .min(1)
    .describe("A folder of this node alone, on its own disk. Relative to the configuration file."),
  store: z
    .enum(["journal", "rocksdb"])
    .optional()
    .describe(
      "The store of a new data directory; default: `journal`. An existing directory keeps its store.",
    ),
  shares: z.array(shareSchema).default([]).describe("What file nodes serve. The same on all nodes."),
  users: z
    .string()
    .min(1)
    .optional()
    .describe(
      "A file of users besides those in the cluster; the same on every node. See [users.md](users.md).",
    ),
  smb: smbSchema.optional().describe("Serves the shares over SMB too, to users with a password."),
  dav: davSchema.optional().describe("Serves the shares over WebDAV too, to users with a password or token."),
  console: consoleSchema
    .optional()
    .describe("Serves the console for browsers, as `holdfast console` does on an operator's own computer."),
  tls: tlsSchema.optional().describe("Encrypts, and proves who calls."),
  transport: z
    .enum(["tcp", "grpc"])
    .default("tcp")
    .describe(
      "`grpc` turns the [raw TCP transport](protocol.md#the-raw-tcp-transport) off: this node neither offers nor dials it. Nodes may differ.",
    ),
  insecure: z.boolean().default(false).describe("Allows to listen beyond loopback without `tls`."),
  labels: z
    .record(z.string().max(64), z.string().max(256))
    .default({})
    .describe("Free words about this node, shown by `holdfast nodes`."),
  logLevel: z.enum(["debug", "info", "warn", "error"]).default("info").describe("What goes to the log file."),
  audit: z
    .strictObject({ file: z.string().min(1).describe("Where it is appended, on this node's own disk.") })
    .optional()
    .describe("Writes an audit log: one JSON line for each access, refusal and operator action."),
  fence: fenceSchema
    .prefault({})
    .describe("What is done about a node that was taken for dead, beyond waiting for its lease to end."),
  options: optionsSchema.prefault({}).describe("Times and bounds."),
});

import { z } from "zod";

const command = z.array(z.string().min(1)).min(1);

const cephSchema = z.strictObject({
  user: z
    .string()
    .regex(/^(?!client\.)[\w.@-]+$/, "a cephx user without `client.`, for example holdfast-fence")
    .default("holdfast-fence")
    .describe("The cephx user that evicts, without `client.`."),
  keyring: z.string().startsWith("/").optional().describe("Its keyring, if not where `ceph` looks for it."),
  conf: z.string().startsWith("/").optional().describe("Ceph's configuration, if not `/etc/ceph/ceph.conf`."),
  markDown: z
    .boolean()
    .optional()
    .describe(
      "The fence also marks a dead host's OSDs and MDS down, so that Ceph need not wait for its timeouts. Its key needs further caps.",
    ),
});

const glusterSchema = z.strictObject({
  volume: z
    .string()
    .regex(/^\w[\w-]*$/, "the name of a GlusterFS volume")
    .describe("The volume that all shares are on."),
  address: z
    .union([z.ipv4(), z.ipv6()], "an IP address")
    .optional()
    .describe("This host's IP address as the bricks see it, if not that of its gRPC address."),
  command: command
    .default(["gluster"])
    .describe("The command that runs Gluster's CLI, as a list of arguments."),
});

const fields = z.strictObject({
  ceph: cephSchema
    .optional()
    .describe("Evicts a dead host's CephFS mount. See [fencing](../operating/fencing.md#cephfs)."),
  gluster: glusterSchema
    .optional()
    .describe(
      "Evicts a dead host from a GlusterFS volume. See [fencing](../operating/fencing.md#glusterfs).",
    ),
  command: command
    .optional()
    .describe(
      "A command, as a list of arguments, run before a node is declared down whose stop neither it nor its watchdog has confirmed; `{node}` and `{incarnation}` are replaced. Exit code 0 confirms that it is fenced.",
    ),
  commandTimeoutMs: z
    .number()
    .int()
    .min(100)
    .max(600_000)
    .default(10_000)
    .describe("Timeout of the command, or of one call of `ceph` or `gluster`."),
  remount: z
    .boolean()
    .optional()
    .describe(
      "With `ceph` or `gluster`, a host mounts its storage again by itself, unless this is `false`. See [fencing](../operating/fencing.md#a-host-returns-by-itself).",
    ),
  restMs: z
    .number()
    .int()
    .min(0)
    .max(86_400_000)
    .default(300_000)
    .describe("How long such a host stays out after its third fence within an hour."),
  copyOnTakeover: z
    .boolean()
    .default(false)
    .describe(
      "Files that the failed owner had open for writing are replaced by copies. Not covered: files that several sessions have open, " +
        "that have several hard links, or that no persistent handle has open. Not with NFS.",
    ),
});

/** The section `fence`. */
export const fenceSchema = fields.refine(
  (fence) => [fence.ceph, fence.gluster, fence.command].filter((one) => one !== undefined).length <= 1,
  "only one of ceph, gluster and command may be set",
);

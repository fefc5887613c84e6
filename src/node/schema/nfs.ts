import { z } from "zod";
import { accountProblem } from "../../wire/export-entries.js";
import { limits } from "../../wire/limits.js";
import { NOBODY_ID, POSIX_ID_MAX } from "../../wire/typed-values.js";
import { address, network, unless } from "./fields.js";

/** The section `nfs`. */
export const nfsSchema = z.strictObject({
  listen: address.describe("The NFS listen address. Clients use port 2049 unless they are told another."),
  delegations: z
    .enum(["none", "read"])
    .optional()
    .describe(
      "The NFS delegations that clients get. Default: `read`, or `none` with an `audit` log, which would miss local opens.",
    ),
});

const account = z.string().max(limits.labelBytesMax).superRefine(unless(accountProblem));
const posixId = z.number().int().min(0).max(POSIX_ID_MAX);

export const exportSchema = z.strictObject({
  from: network.describe("The address or network of the clients."),
  as: account
    .optional()
    .describe(
      "The account as which all their programs act: a local user, as `user:NAME`, or `anonymous`. While that user is missing or disabled, they have no access. " +
        "If unset, each program acts as the uid and groups that its host sends, and the share needs `modes`.",
    ),
  readOnly: z
    .boolean()
    .optional()
    .describe("These clients get a read-only file system, whatever their account may do."),
  squash: z
    .enum(["root", "all", "none"])
    .optional()
    .describe("Without `as`: whose ids are replaced with `anonUid` and `anonGid`. Default: `root`."),
  anonUid: posixId.optional().describe(`The uid of a squashed user. Default: ${NOBODY_ID}.`),
  anonGid: posixId.optional().describe(`The gid of a squashed user. Default: ${NOBODY_ID}.`),
  secure: z
    .boolean()
    .optional()
    .describe(
      "Accepts only source ports below 1024, which only root can use. Default: `true` without `as`, and `false` with it.",
    ),
});

/** A share's `nfs`. */
export const exportsSchema = z
  .array(exportSchema)
  .max(limits.nfsExportsMax, `at most ${limits.nfsExportsMax} entries: name networks in place of hosts`);

export type NfsExports = z.infer<typeof exportsSchema>;

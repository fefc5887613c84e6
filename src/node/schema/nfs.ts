import { z } from "zod";
import { limits } from "../../wire/limits.js";
import { accountProblem } from "../../wire/typed-values.js";
import { address, network, unless } from "./fields.js";

/** The section `nfs`. */
export const nfsSchema = z.strictObject({
  listen: address.describe("The NFS listen address. Clients use port 2049 unless they are told another."),
});

const account = z.string().max(limits.labelBytesMax).superRefine(unless(accountProblem));

export const exportSchema = z.strictObject({
  from: network.describe("The address or network of the clients."),
  as: account.describe(
    "The account as which all their programs act: a local user, as `user:NAME`, or `anonymous`. While that user is missing or disabled, they have no access.",
  ),
  readOnly: z
    .boolean()
    .optional()
    .describe("These clients get a read-only file system, whatever their account may do."),
});

/** A share's `nfs`. */
export const exportsSchema = z
  .array(exportSchema)
  .max(limits.nfsExportsMax, `at most ${limits.nfsExportsMax} entries: name networks in place of hosts`);

export type NfsExports = z.infer<typeof exportsSchema>;

import { z } from "zod";
import { limits } from "../../wire/limits.js";
import { address, network } from "./fields.js";

/** The section `nfs`. */
export const nfsSchema = z.strictObject({
  listen: address.describe("The NFS listen address. Clients use port 2049 unless they are told another."),
});

/** NFS has no logon, at which a domain would tell an account's groups, or that it is disabled. */
const account = z
  .string()
  .max(limits.labelBytesMax)
  .refine((text) => !text.startsWith("group:"), {
    error: "one account, not a group: write user:NAME",
    abort: true,
  })
  .refine((text) => !/^sid:|[\\@]/.test(text), {
    error: "a local user, as user:NAME: NFS has no logon that tells the groups of a domain's account",
    abort: true,
  })
  .regex(/^(user:[^\s:]([^:]*[^\s:])?|anonymous)$/, "user:NAME, or anonymous");

/** A share's `nfs`. */
export const exportsSchema = z
  .array(
    z.strictObject({
      from: network.describe("The address or network of the clients."),
      as: account.describe(
        "The account as which all their programs act: a local user, as `user:NAME`, or `anonymous`. While that user is missing or disabled, they have no access.",
      ),
    }),
  )
  .max(limits.nfsExportsMax, `at most ${limits.nfsExportsMax} entries: name networks in place of hosts`);

export type NfsExports = z.infer<typeof exportsSchema>;

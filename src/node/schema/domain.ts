import { z } from "zod";
import { principalEntry } from "./fields.js";

/** The section `domain`. */
export const domainSchema = z
  .strictObject({
    name: z
      .string()
      .regex(/^[^\p{C}\\/:*?"<>|]{1,15}$/u, "a NetBIOS name of at most 15 characters, such as OFFICE")
      .describe("The domain's NetBIOS name."),
    keytab: z
      .string()
      .min(1)
      .optional()
      .describe(
        "Enables Kerberos: a file with the keys of `cifs/NAME` (or else `host/NAME`) and, for WebDAV, `HTTP/NAME`. Changes apply without a restart.",
      ),
    winbind: z
      .boolean()
      .default(false)
      .describe("Enables NTLM for domain users, and names in ACLs, through this host's winbind."),
    administrators: z
      .array(principalEntry)
      .max(256)
      .optional()
      .describe(
        "Users and groups, written as in a share's `users`, whom no ACL restricts. A share's `users` and `writers` still do.",
      ),
  })
  .refine(({ keytab, winbind }) => keytab !== undefined || winbind, "keytab, winbind: true, or both");

import { z } from "zod";
import { limits } from "../../wire/limits.js";
import { name } from "./fields.js";

/** One entry of `shares`. */
export const shareSchema = z.strictObject({
  name: name.describe("What clients call it."),
  path: z
    .string()
    .min(1)
    .describe("The directory, on storage that all file nodes reach. Relative to the configuration file."),
  adopt: z
    .string()
    .regex(/^([0-9a-f]{32}|damaged|always)$/, "the id that the refusal of the share names, or always")
    .optional()
    .describe(
      "Takes what stands at `path` although it belonged to another cluster, or is new storage: the id that the refusal names. " +
        "`always`: whatever stands there, for a directory that only this host has.",
    ),
  acceptIncoherent: z
    .boolean()
    .optional()
    .describe(
      "Serves the share from all nodes although a mount fails the coherence probe. Acknowledged writes can then be lost.",
    ),
  acceptSambaAcls: z
    .boolean()
    .optional()
    .describe(
      "Serves a directory whose root or first level has Samba's Windows ACLs (`security.NTACL`). They are kept and not enforced: only `users` and `writers` count.",
    ),
  users: z
    .array(z.string().min(1).max(limits.labelBytesMax))
    .optional()
    .describe(
      "Who may use the share: people as `user:NAME`, programs by the common name of their certificate. Without it everybody.",
    ),
  writers: z
    .array(z.string().min(1).max(limits.labelBytesMax))
    .optional()
    .describe("Who of them may change something there. Without it all of them; `[]`: nobody."),
  leases: z
    .enum(["all", "read"])
    .default("all")
    .describe(
      "What clients may cache: reads, writes and open handles, or reads alone. The node that starts last decides for the cluster.",
    ),
  handleTimeoutMs: z
    .number()
    .int()
    .min(1_000)
    .max(limits.handleTimeoutMsMax)
    .optional()
    .describe(
      `How long a handle waits for its client when that does not say; ${limits.handleTimeoutMsDefault} without it.`,
    ),
});

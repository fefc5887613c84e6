import { z } from "zod";
import { limits } from "../../wire/limits.js";

/** MS-FSCC 2.1.6. The limit counts UTF-16 code units. */
const NAME_LENGTH_MAX = 80;
const ILLEGAL = /["\\/[\]:|<>+=;,*?\p{Cc}\p{Surrogate}]/u;

const name = z
  .string()
  .normalize("NFC")
  .refine(
    (text) => text !== "" && text.length <= NAME_LENGTH_MAX && !ILLEGAL.test(text),
    `1 to ${NAME_LENGTH_MAX} characters, without control characters and " \\ / [ ] : | < > + = ; , * ?`,
  )
  .refine(
    (text) => text === text.trim() && !text.startsWith("."),
    "no space at either end, no dot at the start",
  )
  .refine((text) => text.toUpperCase() !== "IPC$", "another name: SMB keeps IPC$ for itself");

/** One entry of `shares`. */
export const shareSchema = z.strictObject({
  name: name.describe(
    "What clients call it, in any case and Unicode form. Up to 80 characters; spaces, `$` and accents are allowed.",
  ),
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
  continuouslyAvailable: z
    .boolean()
    .optional()
    .describe(
      "`false`, for people's documents: only WebDAV's locks are persistent handles, so a client that has vanished blocks nobody, " +
        "and other open files end with their node. `true` without it. The node that starts last decides for the cluster.",
    ),
  handleTimeoutMs: z
    .number()
    .int()
    .min(1_000)
    .max(limits.handleTimeoutMsMax)
    .optional()
    .describe(
      `How long a handle waits for its client when that does not say; without it ${limits.handleTimeoutMsDefault}, and ${limits.smbHandleTimeoutMsDefault} for a persistent handle of SMB.`,
    ),
});

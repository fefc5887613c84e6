import { z } from "zod";
import { limits } from "../../wire/limits.js";
import { network, principalEntry } from "./fields.js";
import { exportsSchema } from "./nfs.js";

const NEW_FILE_MODE =
  "must be a mode such as 0600 or 0664: 6 for the owner, then 0, 4 or 6 for the group and for others";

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
  .refine((text) => text.toUpperCase() !== "IPC$", "another name: SMB reserves IPC$");

/** One entry of `shares`. */
export const shareSchema = z.strictObject({
  name: name.describe(
    "The share's name, case-insensitive and in any Unicode form; of two that differ only so, the exact one wins. Up to 80 characters; spaces, `$` and accents are allowed.",
  ),
  path: z
    .string()
    .min(1)
    .describe("The directory, on storage that all file nodes reach. Relative to the configuration file."),
  adopt: z
    .string()
    .regex(/^([0-9a-f]{32}|damaged|always)$/, "the id named in the error that rejected the share, or always")
    .optional()
    .describe(
      "Adopts the directory at `path` although it belonged to another cluster, or is new storage: give the id that the error names. " +
        "`always`: adopts it unconditionally, for a directory that only this host has.",
    ),
  acceptIncoherent: z
    .boolean()
    .optional()
    .describe(
      "Serves the share from all nodes although a mount fails the coherence probe. Acknowledged writes can then be lost.",
    ),
  acceptOverlap: z
    .boolean()
    .optional()
    .describe(
      "Serves the share although its directory or snapshots overlap another share. Locks and permissions of one then do not hold in the other. Without it, the second of the two is withheld.",
    ),
  acls: z
    .boolean()
    .optional()
    .describe(
      "Gives files owners and Windows ACLs, enforced for all protocols within `users` and `writers`. Needs extended attributes. Set it alike on all nodes.",
    ),
  modes: z
    .boolean()
    .optional()
    .describe(
      "Enforces each file's owner, group and mode as Linux does, for all protocols within `users` and `writers`. Not with `acls`. Needs extended attributes. Set it alike on all nodes.",
    ),
  newFileMode: z
    .preprocess(
      // YAML reads 0660 as the decimal number 660.
      (value) => (/^\d{3}$/.test(String(value)) ? `0${String(value)}` : value),
      z.string(NEW_FILE_MODE).regex(/^06[046][046]$/, NEW_FILE_MODE),
    )
    .optional()
    .describe(
      "With `modes`: the [mode of new files](../operating/permissions.md#the-mode-of-new-files) over SMB, WebDAV and gRPC, such as `0600` or `0660`. Default: `0644`, and `0664` in a setgid directory.",
    ),
  accessBasedEnumeration: z
    .boolean()
    .optional()
    .describe("With `acls`: directory listings leave out what the user may not read."),
  acceptSambaAcls: z
    .boolean()
    .optional()
    .describe(
      "Without `acls`: serves a directory whose root or first level has Windows ACLs. They are kept and not enforced: only `users` and `writers` count.",
    ),
  users: z
    .array(principalEntry)
    .optional()
    .describe(
      "Who may use the share: `user:NAME`, `group:NAME`, of a domain `sid:SID` and `group:SID`, and programs by the common name of their certificate, bare or as `cert:NAME`. If unset, all.",
    ),
  writers: z
    .array(principalEntry)
    .optional()
    .describe("Which of them may write. If unset, all of them; `[]`: none."),
  networks: z
    .array(network)
    .optional()
    .describe(
      "The addresses and networks from which clients may use the share, IPv4 or IPv6, such as `192.0.2.0/24`. If unset, all; `[]`: none.",
    ),
  encrypt: z
    .boolean()
    .optional()
    .describe("Serves the share only over encrypted SMB 3, and over WebDAV and gRPC only with TLS."),
  hidden: z
    .boolean()
    .optional()
    .describe("Leaves the share out of the lists that clients see. They can still use it by its name."),
  nfs: exportsSchema
    .optional()
    .describe(
      "Exports the share over [NFS](../clients/nfs.md). The first entry that names a client's network counts. If unset, to none. Not with `encrypt` or `continuouslyAvailable: false`.",
    ),
  offlineFiles: z
    .enum(["none", "manual", "documents", "programs"])
    .optional()
    .describe(
      "What Windows may keep as [Offline Files](../clients/smb.md#settings): nothing, the files that users choose, all that they open, or also programs. Default: `none`.",
    ),
  streams: z
    .boolean()
    .optional()
    .describe(
      "Keeps [named streams](../clients/streams-and-snapshots.md), and reads the streams and DOS attributes that Samba left. The same on all nodes.",
    ),
  snapshots: z
    .string()
    .min(1)
    .optional()
    .describe(
      "The directory of the storage's snapshots, for [Previous Versions](../clients/streams-and-snapshots.md#previous-versions): `.snap` on CephFS.",
    ),
  followSymlinks: z
    .boolean()
    .optional()
    .describe(
      "Serves [symbolic links](../clients/streams-and-snapshots.md#symbolic-links) that stay inside the share. NFS has its links without this. The same on all nodes.",
    ),
  leases: z
    .enum(["all", "read"])
    .default("all")
    .describe("What clients may cache: reads, writes and open handles, or reads alone."),
  continuouslyAvailable: z
    .boolean()
    .optional()
    .describe(
      "`false`, for office documents: only WebDAV locks are persistent handles, so a client that has vanished blocks no other, " +
        "and other handles close when their node fails. SMB writes are synced only on request, and most closes wait for no commit. Default: `true`.",
    ),
  sizeBytes: z
    .number()
    .int()
    .min(1)
    .optional()
    .describe(
      "The size that clients are shown, for Time Machine. Free space is this less the length of the share's files, and never more than the storage has. Writes beyond it are not rejected.",
    ),
  handleTimeoutMs: z
    .number()
    .int()
    .min(1_000)
    .max(limits.handleTimeoutMsMax)
    .optional()
    .describe(
      `How long a handle waits for its client to reconnect, unless the client requests a timeout. Default: ${limits.handleTimeoutMsDefault}, and ${limits.smbHandleTimeoutMsDefault} for an SMB persistent handle.`,
    ),
});

export type ShareField = keyof typeof shareSchema.shape;

/** When a change of a field takes effect, in the words of the manual. */
export const EFFECTS = {
  reload: "At once, whether the file or `holdfast shares set` changes it.",
  restart: "From the file, when the node restarts. From `holdfast shares set`, at once.",
  lastStart:
    "From the file, when the node restarts; the node that starts last decides for the cluster. From `holdfast shares set`, at once.",
  open: "When the node opens the share: at its start, or at `holdfast shares add`. `holdfast shares set` cannot change it.",
  host: "When the node restarts. Each node takes it from its own file, also after `holdfast shares set`.",
} as const;

export const TAKES_EFFECT: Readonly<Record<ShareField, keyof typeof EFFECTS>> = {
  name: "host",
  path: "host",
  adopt: "host",
  acceptIncoherent: "restart",
  acceptOverlap: "restart",
  acls: "restart",
  modes: "restart",
  newFileMode: "restart",
  accessBasedEnumeration: "restart",
  acceptSambaAcls: "restart",
  users: "reload",
  writers: "reload",
  networks: "reload",
  encrypt: "reload",
  hidden: "reload",
  nfs: "reload",
  offlineFiles: "restart",
  streams: "open",
  snapshots: "open",
  followSymlinks: "open",
  leases: "lastStart",
  continuouslyAvailable: "lastStart",
  sizeBytes: "restart",
  handleTimeoutMs: "lastStart",
};

export const SHARE_FIELDS = Object.keys(TAKES_EFFECT) as readonly ShareField[];

export const fieldsWith = (effect: keyof typeof EFFECTS): ShareField[] =>
  SHARE_FIELDS.filter((field) => TAKES_EFFECT[field] === effect);

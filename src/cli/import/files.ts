import { appendFileSync, closeSync, fsyncSync, openSync } from "node:fs";
import { type ExtendedAttributes, extendedAttributes } from "../../vfs/extended-attributes.js";
import { inodeMetadata } from "../../vfs/metadata.js";
import { markTree, unmarkTree } from "../../vfs/shares/protection.js";
import { printable } from "../../wire/format.js";
import { shareKey } from "../../wire/share-key.js";
import { type CliContext, usageError } from "../context.js";
import { printResponse } from "../document.js";
import { EXIT } from "../exit-codes.js";
import { gidsOf, readAccounts, type SambaAccounts } from "./accounts.js";
import { Converter } from "./descriptors.js";
import { FileTree } from "./file-tree.js";
import { Findings } from "./findings.js";
import { ACCESS_ACL, type UnixUser } from "./posix-acl.js";
import { lookUp, run } from "./programs.js";
import { type RestoreParts, restoreTree } from "./restore-tree.js";
import { parseMounts, type VolumeMount } from "./share-directory.js";
import { type TakenShare, translateShares } from "./shares.js";
import { readSmbConf, type SmbConf } from "./smb-conf.js";
import { checkUndoFile, readUndoFile } from "./undo-file.js";
import { naming } from "./walk.js";

export interface ImportFilesOptions {
  readonly smbConf: string;
  readonly mount?: readonly string[];
  readonly nodeUser: string;
  readonly undo?: string;
  readonly modes?: boolean;
  readonly reverse?: boolean;
  readonly apply?: boolean;
}

/** `holdfast import files`: gives every file of a share that `import samba` takes a descriptor, and hands it to the nodes' user. */
export async function importFiles(
  context: CliContext,
  name: string,
  options: ImportFilesOptions,
): Promise<number> {
  const { apply = false, undo = "" } = options;
  if (options.reverse && undo === "")
    throw usageError("--reverse needs the records of the import", "add its --undo FILE, or --modes");
  if (apply && undo === "")
    throw usageError(
      "--apply changes owners and modes, and needs a file to record them in",
      "add --undo FILE",
    );
  const mounts = parseMounts(options.mount);
  const conf = readSmbConf(options.smbConf);
  const accounts = readAccounts(conf);
  const share = await takenShare(name, conf, accounts, mounts);
  const { root, top } = share.directory;
  const node = nodeUser(options.nodeUser);
  const system = (await extendedAttributes()) ?? noAttributes();
  const metadata = (await inodeMetadata()) ?? noAttributes();
  if (top !== "/" || share.parameters.get("vfs objects")?.includes("glusterfs_fuse"))
    await checkShowsAcls(system, root);
  const parts = { share, converter: new Converter(share, accounts), system, metadata, node };
  if (options.reverse) return reverse(context, { ...parts, accounts }, undo, apply);
  if (apply) await checkUndoFile(root, undo);
  const findings = new Findings();
  const record = apply ? await naming(undo, async () => openSync(undo, "a", 0o600)) : null;
  const tree = new FileTree({
    ...parts,
    report: findings.report,
    record: (text) => record === null || appendFileSync(record, text),
  });
  try {
    const counts = await tree.survey();
    if (record !== null) {
      findings.rejectObstacles();
      fsyncSync(record);
      await tree.convert();
      fsyncSync(record);
      await markTree(root, "acls", { name: "import", owner: node });
      run("sync", "--file-system", root);
    }
    const { problems, notes } = findings;
    const lines = [
      printable(`${root}:`),
      `  with an ACL from Samba:      ${counts.fromSamba}`,
      `  with POSIX permissions only: ${counts.fromPosix}`,
      `  imported before:             ${counts.done}`,
    ];
    printResponse(
      context,
      { kind: "FilesImport", applied: apply, path: root, ...counts, problems, notes },
      lines.join("\n"),
    );
    findings.say(context);
    context.say(
      apply
        ? "Done. To get the old owners and modes back, add --reverse."
        : "Dry run. To change the files, stop Samba and add --undo FILE --apply.",
    );
    return problems.length === 0 ? EXIT.ok : EXIT.degraded;
  } finally {
    if (record !== null) closeSync(record);
  }
}

async function reverse(
  context: CliContext,
  parts: Omit<RestoreParts, "records" | "report">,
  undo: string,
  apply: boolean,
): Promise<number> {
  const { root } = parts.share.directory;
  const records = await readUndoFile(root, undo);
  if (records === null)
    throw usageError(printable(`there is no file ${undo}`), "name the file that the import has written");
  const findings = new Findings();
  const changed = await restoreTree({ ...parts, records, report: findings.report }, apply);
  if (apply) {
    await unmarkTree(root, "acls");
    run("sync", "--file-system", root);
  }
  const { problems, notes } = findings;
  printResponse(
    context,
    { kind: "FilesRestore", applied: apply, path: root, changed, problems, notes },
    printable(`${root}: ${changed} files ${apply ? "have" : "would get"} their owners back`),
  );
  findings.say(context);
  if (!apply) context.say("Dry run. To change the files, stop serving the share and add --apply.");
  return problems.length === 0 ? EXIT.ok : EXIT.degraded;
}

/** Without its ACL, a file's mode would pass the mask off as the group's permissions. */
export async function checkShowsAcls(system: ExtendedAttributes, root: string): Promise<void> {
  if (!(await system.areKept(root, ACCESS_ACL)))
    throw usageError(
      `the mount of ${root} hides POSIX ACLs`,
      "mount it with the option acl; for ceph-fuse, with client_acl_type=posix_acl",
    );
}

async function takenShare(
  given: string,
  conf: SmbConf,
  accounts: SambaAccounts,
  mounts: readonly VolumeMount[],
): Promise<TakenShare> {
  for await (const share of translateShares(conf, accounts, mounts)) {
    if (shareKey(share.name) !== shareKey(given)) continue;
    if (!("reason" in share)) return share;
    throw usageError(
      printable(`share ${share.name} is left out: ${share.reason}`),
      "give import files the same --smb-conf and --mount as import samba",
    );
  }
  throw usageError(`Samba has no share ${given}`, `use one of: ${[...conf.shares.keys()].join(", ")}`);
}

/** By name, or as UID:GID on a host that has no such account. */
export function nodeUser(given: string): UnixUser {
  const [, id, gid] = /^(\d{1,9}):(\d{1,9})$/.exec(given) ?? [];
  if (id !== undefined) return { name: id, uid: Number(id), gids: [Number(gid)] };
  const [name = "", , uid] = lookUp("getent", "passwd", "--", given)?.split(":") ?? [];
  const gids = uid === undefined ? null : gidsOf(name);
  if (gids === null)
    throw usageError(`there is no user ${given}`, "name the user that runs the nodes with --node-user");
  return { name, uid: Number(uid), gids };
}

export function noAttributes(): never {
  throw usageError("extended attributes need the optional package koffi", "npm install --include=optional");
}

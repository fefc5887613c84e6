import { appendFileSync, closeSync, fsyncSync, openSync } from "node:fs";
import { resolve } from "node:path";
import { isWithin } from "../../runtime/is-within.js";
import { realPathOf } from "../../runtime/real-path.js";
import { extendedAttributes } from "../../vfs/extended-attributes.js";
import { inodeMetadata } from "../../vfs/metadata.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import { printable } from "../../wire/format.js";
import { shareKey } from "../../wire/share-key.js";
import { quoted } from "../../wire/shell.js";
import { type CliContext, usageError } from "../context.js";
import { printResponse } from "../document.js";
import { EXIT } from "../exit-codes.js";
import { gidsOf, readAccounts, type SambaAccounts } from "./accounts.js";
import { Converter } from "./descriptors.js";
import { FileTree, type Severity } from "./file-tree.js";
import { ACCESS_ACL, type UnixUser } from "./posix-acl.js";
import { lookUp, run } from "./programs.js";
import { parseMounts, type VolumeMount } from "./share-directory.js";
import { type TakenShare, translateShares } from "./shares.js";
import { readSmbConf, type SmbConf } from "./smb-conf.js";
import { naming } from "./walk.js";

export interface ImportFilesOptions {
  readonly smbConf: string;
  readonly mount?: readonly string[];
  readonly nodeUser: string;
  readonly undo?: string;
  readonly apply?: boolean;
}

interface Finding {
  readonly severity: Severity;
  readonly path: string;
  readonly reason: string;
}

/** Of problems, and of notes. */
const FINDINGS_SHOWN = 20;

/** `holdfast import files`: gives every file of a share that `import samba` takes a descriptor, and hands it to the nodes' user. */
export async function importFiles(
  context: CliContext,
  name: string,
  options: ImportFilesOptions,
): Promise<number> {
  const { apply = false, undo = "" } = options;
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
  // Without its ACL, a file's mode would pass the mask off as the group's permissions.
  if (
    (top !== "/" || share.parameters.get("vfs objects")?.includes("glusterfs_fuse")) &&
    !(await system.areKept(root, ACCESS_ACL))
  )
    throw usageError(
      `the mount of ${root} hides POSIX ACLs`,
      "mount it with the option acl; for ceph-fuse, with client_acl_type=posix_acl",
    );
  if (apply && isWithin(root, await realPathOf(resolve(undo))))
    throw usageError(`${undo} would be a file of the share`, "name one outside it with --undo");
  const findings = new Map<string, Finding>();
  const of = (...severities: Severity[]) =>
    severities
      .flatMap((wanted) => [...findings.values()].filter(({ severity }) => severity === wanted))
      .map(({ path, reason }) => ({ path, reason }));
  const record = apply ? await naming(undo, async () => openSync(undo, "a", 0o600)) : null;
  const tree = new FileTree({
    share,
    converter: new Converter(share, accounts),
    system,
    metadata,
    node,
    report: (severity, path, reason) => findings.set(`${path}\0${reason}`, { severity, path, reason }),
    record: (text) => record === null || appendFileSync(record, text),
  });
  try {
    const counts = await tree.survey();
    const [obstacle] = of("obstacle");
    if (record !== null) {
      if (obstacle !== undefined)
        throw new HoldfastError(
          ErrorCode.PRECONDITION_FAILED,
          printable(`nothing is changed: ${obstacle.path}: ${obstacle.reason}`),
          {
            next: "a run without --apply lists all such files",
          },
        );
      fsyncSync(record);
      await tree.convert();
      fsyncSync(record);
      run("sync", "--file-system", root);
    }
    const [problems, notes] = [of("obstacle", "problem"), of("note")];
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
    sayFindings(context, "note: ", notes);
    sayFindings(context, "", problems);
    context.say(
      apply
        ? printable(`Done. To get the old owners and modes back: setfacl --restore=${quoted(undo)}`)
        : "Dry run. To change the files, stop Samba and add --undo FILE --apply.",
    );
    return problems.length === 0 ? EXIT.ok : EXIT.degraded;
  } finally {
    if (record !== null) closeSync(record);
  }
}

function sayFindings(
  context: CliContext,
  prefix: string,
  findings: readonly Omit<Finding, "severity">[],
): void {
  for (const { path, reason } of findings.slice(0, FINDINGS_SHOWN))
    context.say(printable(`${prefix}${path}: ${reason}`));
  if (findings.length > FINDINGS_SHOWN)
    context.say(`${prefix}${findings.length - FINDINGS_SHOWN} more; -o json lists all`);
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

function nodeUser(given: string): UnixUser {
  const [name = "", , uid] = lookUp("getent", "passwd", "--", given)?.split(":") ?? [];
  const gids = uid === undefined ? null : gidsOf(name);
  if (gids === null)
    throw usageError(`there is no user ${given}`, "name the user that runs the nodes with --node-user");
  return { name, uid: Number(uid), gids };
}

function noAttributes(): never {
  throw usageError("extended attributes need the optional package koffi", "npm install --include=optional");
}

import { appendFileSync, statfsSync, statSync } from "node:fs";
import { extendedAttributes, type ExtendedAttributes } from "../../vfs/extended-attributes.js";
import { inodeMetadata } from "../../vfs/metadata.js";
import { PosixVfs } from "../../vfs/posix-vfs.js";
import { trustedPath } from "../../vfs/trusted-path.js";
import { printable } from "../../wire/format.js";
import { type CliContext, usageError } from "../context.js";
import { printResponse } from "../document.js";
import { EXIT } from "../exit-codes.js";
import { Progress } from "../progress.js";
import { checkShowsAcls, type ImportFilesOptions, noAttributes, nodeUser } from "./files.js";
import { Findings } from "./findings.js";
import { ModeTree } from "./mode-tree.js";
import { run } from "./programs.js";
import { checkUndoFile, readUndoFile } from "./undo-file.js";
import { FUSE_MAGIC, naming } from "./walk.js";

/** `holdfast import files --modes`: moves the owners and modes of a tree into Holdfast's POSIX attributes, or back. */
export async function importModes(
  context: CliContext,
  directory: string,
  options: ImportFilesOptions,
): Promise<number> {
  const { apply = false, reverse = false, undo = "" } = options;
  const node = nodeUser(options.nodeUser);
  if (apply && process.geteuid?.() !== 0)
    throw usageError("only root can change the owners of files", "run it with sudo");
  const system = (await extendedAttributes()) ?? noAttributes();
  const metadata = (await inodeMetadata()) ?? noAttributes();
  const root = await naming(directory, () => rootOf(directory, system));
  const records = reverse && undo !== "" ? await readUndoFile(root, undo) : undefined;
  if ((!reverse || records) && statfsSync(root).type === FUSE_MAGIC) await checkShowsAcls(system, root);
  const findings = new Findings();
  // An import that has found no ACL has written no file.
  if (records === null) findings.report("note", undo, "there is no such file, so no POSIX ACL is restored");
  const vfs = await PosixVfs.open(root);
  try {
    const tree = new ModeTree({
      root,
      reverse,
      records,
      node,
      system,
      metadata,
      vfs,
      report: findings.report,
    });
    const { pending, done, aclRecords } = await tree.survey();
    findings.say(context);
    if (apply) {
      findings.rejectObstacles();
      await saveAcls(root, aclRecords, undo);
      const total = context.output === "table" ? pending + done : null;
      const progress = new Progress(process.stderr, { name: root, total, unit: "files" });
      await tree.convert((visited) => progress.at(visited)).finally(() => progress.end());
      run("sync", "--file-system", root);
      findings.say(context);
    }
    const { problems, notes } = findings;
    printResponse(
      context,
      { kind: "ModesImport", applied: apply, reverse, path: root, changed: pending, done, problems, notes },
      printable(`${root}: ${pending} of ${pending + done} files ${apply ? "were" : "would be"} changed`),
    );
    context.say(lastLine(options, aclRecords.length > 0));
    return problems.length === 0 ? EXIT.ok : EXIT.degraded;
  } finally {
    await vfs.close();
  }
}

async function rootOf(directory: string, system: ExtendedAttributes): Promise<string> {
  const root = await trustedPath(directory);
  if (directory === "" || root === "/" || !statSync(root, { throwIfNoEntry: false })?.isDirectory())
    throw usageError(
      printable(`"${directory}" is not a directory that can be shared`),
      "with --modes, name the share's directory",
    );
  if (!(await system.areKept(root)))
    throw usageError(
      printable(`the storage of ${root} keeps no extended attributes, which modes need`),
      "move the files to storage that does",
    );
  return root;
}

async function saveAcls(root: string, records: readonly string[], undo: string): Promise<void> {
  if (records.length === 0) return;
  if (undo === "")
    throw usageError("nothing is changed: POSIX ACLs would be lost", "add --undo FILE to record them");
  await checkUndoFile(root, undo);
  await naming(undo, async () => appendFileSync(undo, records.join(""), { mode: 0o600, flush: true }));
}

function lastLine({ apply, reverse, undo }: ImportFilesOptions, hasAcls: boolean): string {
  if (apply)
    return reverse
      ? `Done. The files have their owners and modes on the storage.${undo ? "" : " If the import has recorded POSIX ACLs, run this again with its --undo FILE."}`
      : "Done. Serve it with modes: true. To get the owners and modes back, add --reverse.";
  return `Dry run. To change the files, stop ${reverse ? "serving the share" : "the NFS server"} and add ${hasAcls ? "--undo FILE " : ""}--apply.`;
}

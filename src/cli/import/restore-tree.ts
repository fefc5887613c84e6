/**
 * The way back from the import of a Samba share. A file gets its recorded owner, mode and POSIX ACLs only if it still has the Windows
 * ACL that the import makes of that record. So the record opens neither a file that was closed since, nor one that has taken its name.
 */
import { chmodSync, chownSync } from "node:fs";
import { decodeNtacl } from "../../acl/ntacl.js";
import { NTACL } from "../../vfs/extended-attributes.js";
import { withoutSetId } from "../../vfs/ownership.js";
import { HoldfastError } from "../../wire/errors.js";
import type { SambaAccounts } from "./accounts.js";
import type { Place } from "./descriptors.js";
import { FileTree, type TreeParts } from "./file-tree.js";
import { aclOfMode, hasAcl, type Ownership, writeAcls } from "./posix-acl.js";
import { reportMissing, type UndoRecords } from "./undo-file.js";
import { type Entry, shown, walk } from "./walk.js";

export interface RestoreParts extends Omit<TreeParts, "record"> {
  readonly accounts: Pick<SambaAccounts, "sidOfUid">;
  readonly records: UndoRecords;
}

const TYPE_BITS = 0o170000;
const CHANGED = "its ACL is not the one that the import gives it";
const STAYS = "so it stays with the nodes' user";

/** Returns how many files get their owners back. A directory follows its content, so local users stay out until that is done. */
export async function restoreTree(parts: RestoreParts, apply: boolean): Promise<number> {
  const { share, records, node, report } = parts;
  const importer = new FileTree({ ...parts, report() {}, record() {} });
  const found = new Set<string>();
  const restored = new Set<bigint>();
  const unrecorded: Entry[] = [];
  const visit = async (entry: Entry, place: Place): Promise<void> => {
    const { kind, path, stats } = entry;
    if (kind !== "file" && kind !== "directory") return;
    const isNodes = Number(stats.uid) === node.uid;
    const record = records.get(path);
    if (record === undefined) {
      if (isNodes) unrecorded.push(entry);
      return;
    }
    found.add(path);
    // Samba's hash of the POSIX permissions covers the file's type, which no record has.
    const before = { ...record, mode: record.mode | (Number(stats.mode) & TYPE_BITS) };
    const { attribute, inside } = await importer.translate(entry, before, place);
    if (kind === "directory") await entry.eachChild((child) => visit(child, inside));
    const ownership = isNodes ? await ownershipFor(parts, entry, record, attribute) : null;
    if (ownership === null) return;
    if (!entry.isInPlace()) return report("problem", shown(path), `it was moved meanwhile, ${STAYS}`);
    restored.add(stats.ino);
    if (apply) await giveBack(parts, entry, ownership);
  };
  const place = await importer.placeOfRoot();
  await walk(share.directory, (root) => visit(root, place));
  // A file with several names is recorded under one of them.
  for (const { path, stats } of unrecorded)
    if (!restored.has(stats.ino))
      report("problem", shown(path), `it was created or renamed since the import, ${STAYS}`);
  reportMissing(report, records, found);
  return restored.size;
}

/** What a file may get back; null for nothing. `imported` is the attribute that the import makes of `record`. */
async function ownershipFor(
  parts: RestoreParts,
  entry: Entry,
  record: Ownership,
  imported: Buffer,
): Promise<Ownership | null> {
  const { system, accounts, share } = parts;
  const report = (reason: string) => parts.report("problem", shown(entry.path), reason);
  const isDirectory = entry.kind === "directory";
  const present = await system.get(entry.name, NTACL);
  if (present?.equals(imported)) {
    const mode = withoutSetId(record.mode, isDirectory);
    if (mode !== record.mode)
      report("it does not get its setuid or setgid bit back, because clients could change it");
    return { ...record, mode, defaultAcl: isDirectory ? record.defaultAcl : [] };
  }
  // With `force user`, all of Samba's clients would act as that owner.
  if (present && share.clients.forcedUser === null && ownerOf(present) === accounts.sidOfUid(record.uid)) {
    report(`${CHANGED}, so only its owner gets access`);
    const mode = Number(entry.stats.mode) & 0o700;
    return { ...record, mode, acl: aclOfMode(mode), defaultAcl: [] };
  }
  report(`${CHANGED}, ${STAYS}`);
  return null;
}

function ownerOf(attribute: Buffer): string | null {
  try {
    return decodeNtacl(attribute).owner;
  } catch (error) {
    if (error instanceof HoldfastError) return null;
    throw error;
  }
}

/** The change of owner marks a file as done, so it comes last. */
async function giveBack({ system }: RestoreParts, { name }: Entry, ownership: Ownership): Promise<void> {
  chownSync(name, -1, ownership.gid);
  if (hasAcl(ownership)) await writeAcls(system, name, ownership);
  chmodSync(name, ownership.mode);
  chownSync(name, ownership.uid, -1);
}

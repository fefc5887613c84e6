/**
 * `holdfast import backup`: puts one file or directory from a copy of a share back into the share, while that is served. Both trees are
 * entered by descriptors, so no user's link is followed. The entry is completed under a reserved name, which no client can reach.
 */
import { spawnSync } from "node:child_process";
import { lchownSync, linkSync, lstatSync, readlinkSync, renameSync, rmSync, statSync } from "node:fs";
import { dirname, join } from "node:path";
import { noticeText } from "../../admin/tree/restore-notices.js";
import type { Notice, Protection } from "../../admin/tree/restore-rule.js";
import { closing } from "../../runtime/closing.js";
import { realRandom } from "../../runtime/index.js";
import type { OpenDirectory } from "../../vfs/api.js";
import { extendedAttributes, NTACL } from "../../vfs/extended-attributes.js";
import { streamsAttribute } from "../../vfs/metadata.js";
import { removeIfThere, statIfThere, unless } from "../../vfs/names.js";
import { ownerRecordOf } from "../../vfs/owner-records.js";
import { clientName, EFFECTS_DIRECTORY, parentOf, RESERVED_PREFIX } from "../../vfs/paths.js";
import { LABELS } from "../../vfs/posix-labels.js";
import { PosixVfs } from "../../vfs/posix-vfs.js";
import { readMarks } from "../../vfs/shares/protection.js";
import { directoryOf, newStreamsId } from "../../vfs/streams.js";
import { trustedPath } from "../../vfs/trusted-path.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import { printable } from "../../wire/format.js";
import { STREAMS } from "../../wire/paths.js";
import { type CliContext, usageError } from "../context.js";
import { printResponse } from "../document.js";
import { EXIT } from "../exit-codes.js";
import { applyRule, directoriesTo, type Restoring } from "./backup-permissions.js";
import { noAttributes } from "./files.js";
import { type Entry, shown, walk } from "./walk.js";

export interface ImportBackupOptions {
  readonly from: string;
  readonly into: string;
  readonly as?: string;
  readonly force?: boolean;
  readonly apply?: boolean;
}

/** An entry of the backup or of the share. */
interface Place {
  readonly root: string;
  readonly vfs: PosixVfs;
  readonly path: string;
}

const ANY_TYPE = { posix: true, bare: true } as const;

const rejected = (message: string, next: string) =>
  new HoldfastError(ErrorCode.PRECONDITION_FAILED, printable(message), { next });

export function importBackup(
  context: CliContext,
  path: string,
  options: ImportBackupOptions,
): Promise<number> {
  const { apply = false } = options;
  if (apply && process.geteuid?.() !== 0)
    throw usageError("only root can keep the owners of files", "run it with sudo");
  return withPlace(options.from, path, (source) =>
    withPlace(options.into, options.as ?? path, async (target) => {
      await checkSource(source, target);
      await checkFree(target);
      const { notices, withoutStreams } = await inDirectoryOf(target, async (opened) => {
        const restoring = {
          protection: await protectionOf(opened),
          force: !!options.force,
          backup: source.vfs,
          share: opened.vfs,
          from: source.path,
          to: target.path,
        };
        const notices = await applyRule(restoring);
        return apply ? restore(source, opened, restoring) : { notices, withoutStreams: [] };
      });
      const restored = join(target.root, target.path);
      printResponse(
        context,
        { kind: "BackupImport", applied: apply, path: restored, withoutStreams, notices },
        printable(`${restored} ${apply ? "was" : "would be"} restored`),
      );
      for (const notice of notices) context.say(printable(`warning: ${noticeText(notice)}`));
      for (const file of withoutStreams)
        context.say(printable(`warning: ${file}: its named streams are not in the backup's ${STREAMS}`));
      if (!apply) context.say("Dry run. To restore it, add --apply.");
      return withoutStreams.length === 0 ? EXIT.ok : EXIT.degraded;
    }),
  );
}

async function withPlace<T>(directory: string, given: string, use: (place: Place) => Promise<T>): Promise<T> {
  const path = clientName(given.replace(/^\/|\/$/g, "")).join("/");
  const root = await trustedPath(directory);
  if (!lstatSync(join(root, EFFECTS_DIRECTORY), { throwIfNoEntry: false })?.isDirectory())
    throw usageError(
      printable(`${root} has no directory ${EFFECTS_DIRECTORY}`),
      "give --into the share's directory, and --from the top of its copy",
    );
  return closing(await PosixVfs.open(root), (vfs) => use({ root, vfs, path }));
}

async function checkSource({ root, vfs, path }: Place, target: Place): Promise<void> {
  // Users could change it while it is copied.
  if (root === target.root) throw usageError("--from is the share itself", "name a snapshot or a backup");
  if ((await statIfThere(vfs, parentOf(path))) === null || (await vfs.stat(path, ANY_TYPE)) === null)
    throw rejected(`${root} has no ${path}`, "name it relative to the share");
  const system = (await extendedAttributes()) ?? noAttributes();
  const marks = await readMarks(root);
  for (const { protection } of await readMarks(target.root)) {
    const attribute = protection === "acls" ? NTACL : LABELS;
    const has = async (at: string) =>
      (await vfs.at(at, at, (name) => system.getOwn(name, attribute))) !== null;
    // The backup of an earlier release has no mark.
    const isWhole =
      marks.length === 0
        ? (await has("")) || (await has(path))
        : marks.some((mark) => mark.protection === protection && mark.hasAttribute);
    if (!isWhole)
      throw rejected(
        `the share has ${protection}, and ${root} lacks their extended attributes, so private files would be open`,
        "unpack the backup with its attributes, or copy the files in through a client",
      );
  }
}

async function checkFree({ root, vfs, path }: Place): Promise<void> {
  if (!(await statIfThere(vfs, parentOf(path)))?.directory)
    throw rejected(`${root} has no directory ${parentOf(path)}`, "restore that directory, or add --as PATH");
  if ((await vfs.stat(path, ANY_TYPE)) !== null)
    throw rejected(`${join(root, path)} exists`, "remove it through a client, or add --as PATH");
}

/** Opens each directory from the one above it. So those that the rule sees are those that get the entry, whatever users rename. */
async function inDirectoryOf<T>(place: Place, use: (opened: Place) => Promise<T>): Promise<T> {
  const opened: OpenDirectory[] = [];
  let { vfs } = place;
  try {
    for (const path of directoriesTo(place.path)) {
      const directory = await vfs.openDirectory(path);
      opened.push(directory);
      vfs = directory.vfs;
    }
    return await use({ ...place, vfs });
  } finally {
    for (const { close } of opened) close();
  }
}

/** A tree has no mark below cluster version 12. */
async function protectionOf({ root, vfs, path }: Place): Promise<Protection> {
  const marked = (await readMarks(root)).map(({ protection }) => protection);
  if (marked.length > 0) return marked.includes("acls") ? "acls" : "modes";
  const system = (await extendedAttributes()) ?? noAttributes();
  for (const [protection, attribute] of [
    ["acls", NTACL],
    ["modes", LABELS],
  ] as const)
    for (const at of directoriesTo(path))
      if ((await vfs.at(at, at, (name) => system.getOwn(name, attribute))) !== null) return protection;
  return null;
}

/** The work directory is beside the target, since no rename crosses a quota. */
async function restore(
  source: Place,
  target: Place,
  restoring: Restoring,
): Promise<{ notices: readonly Notice[]; withoutStreams: string[] }> {
  const { vfs, path } = target;
  const work = join(parentOf(path), `${RESERVED_PREFIX}-restore-${newStreamsId(realRandom)}`);
  await vfs.makeDirectory(work, 0o700);
  return vfs.at(`${work}/entry`, path, async (staged) => {
    const { uid, mode } = statSync(dirname(staged));
    if (uid !== 0 || (mode & 0o077) !== 0)
      throw rejected(`${work} is not root's alone`, "mount the storage without root_squash");
    const record = ownerRecordOf(staged);
    try {
      await copy(source.vfs, source.path, staged);
      const hasRecord = (await source.vfs.stat(ownerRecordOf(source.path))) !== null;
      if (hasRecord) await copy(source.vfs, ownerRecordOf(source.path), record);
      const withoutStreams = await copyStreams(source, target, staged);
      // Only now, since permissions may have changed during a long copy.
      const notices = await applyRule(restoring, `${work}/entry`);
      run("sync", "--file-system", target.root);
      await checkFree(target);
      await removeIfThere(vfs, ownerRecordOf(path));
      await vfs.at(path, path, async (name) => {
        if (hasRecord) renameSync(record, ownerRecordOf(name));
        // Unlike a rename, a link never replaces what a client has made meanwhile.
        (lstatSync(staged).isDirectory() ? renameSync : linkSync)(staged, name);
      });
      await vfs.syncDirectory(parentOf(path));
      return { notices, withoutStreams };
    } finally {
      for (const name of [staged, record]) rmSync(name, { recursive: true, force: true });
      await vfs.removeDirectory(work);
    }
  });
}

/** It has no timeout, since a directory may be of any size. */
function run(program: string, ...args: string[]): void {
  const { status, error, stderr } = spawnSync(program, args, { encoding: "utf8" });
  if (status !== 0)
    throw rejected(
      `nothing is restored: ${error?.message ?? stderr.split("\n")[0]}`,
      "check the storage and its free space, and run it again",
    );
}

/** With `--preserve=xattr`, cp fails if it cannot keep an attribute. */
function copy(vfs: PosixVfs, path: string, to: string): Promise<void> {
  const forChild = (name: string) => name.replace("/proc/self/", `/proc/${readlinkSync("/proc/self")}/`);
  return vfs.at(path, path, async (from) =>
    run("cp", "-aT", "--preserve=xattr", forChild(from), forChild(to)),
  );
}

/** Each restored file gets streams of its own: the original may still exist, with other content or other permissions. */
async function copyStreams(source: Place, { root, vfs, path }: Place, staged: string): Promise<string[]> {
  const attribute = (await streamsAttribute()) ?? noAttributes();
  const node = lstatSync(join(root, EFFECTS_DIRECTORY));
  const given = new Set<string>();
  const missing: string[] = [];
  const visit = async (entry: Entry): Promise<void> => {
    if (entry.kind === "directory") await entry.eachChild(visit);
    else if (entry.kind !== "file") return;
    const link = await attribute.read(entry.name, "pinned");
    if (link === null || given.has(link.id)) return;
    const id = newStreamsId(realRandom);
    given.add(id);
    await attribute.replace(entry.name, { id, owner: entry.stats.ino });
    if ((await statIfThere(source.vfs, directoryOf(link.id))) === null)
      return void missing.push(path + shown(entry.path.slice(staged.length)));
    for (const above of [STREAMS, parentOf(directoryOf(id))])
      if (await unless(ErrorCode.OBJECT_NAME_COLLISION, vfs.makeDirectory(above, 0o700)))
        await vfs.at(above, above, async (name) => lchownSync(name, node.uid, node.gid));
    await vfs.at(directoryOf(id), path, (name) => copy(source.vfs, directoryOf(link.id), name));
  };
  await walk({ root: staged, snapshots: null }, visit);
  return missing;
}

import {
  appendFileSync,
  closeSync,
  constants,
  fchmodSync,
  fchownSync,
  fstatSync,
  fsyncSync,
  openSync,
  readdirSync,
  realpathSync,
} from "node:fs";
import { type Descriptor, encodeDescriptor } from "../../acl/descriptor.js";
import { decodeNtacl, encodeNtacl } from "../../acl/ntacl.js";
import {
  type ExtendedAttributes,
  extendedAttributes,
  NTACL,
  SAMBA_NTACL,
} from "../../vfs/extended-attributes.js";
import { RESERVED_PREFIX } from "../../vfs/paths.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import { printable } from "../../wire/format.js";
import { type CliContext, usageError } from "../context.js";
import { printAnswer } from "../document.js";
import { EXIT } from "../exit-codes.js";
import { quoted } from "../../wire/shell.js";
import { readAccounts } from "./accounts.js";
import { Converter, type Place } from "./descriptors.js";
import { ACCESS_ACL, aclOfMode, DEFAULT_ACL, decodeAcl, type Ownership, restoreRecord } from "./posix-acl.js";
import { lookUp, run } from "./programs.js";
import { listOf, type Parameters, parametersOf, readSmbConf } from "./smb-conf.js";

export interface ImportFilesOptions {
  readonly smbConf: string;
  readonly nodeUser: string;
  readonly undo?: string;
  readonly apply?: boolean;
}

const OPEN_FLAGS = constants.O_RDONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK;
const NOBODY: Descriptor = { control: 0, owner: null, group: null, dacl: [] };
const PROBLEMS_SHOWN = 20;

/**
 * `holdfast import files`: gives every file of a Samba share a descriptor, and hands it to the nodes' user. A directory is changed
 * after its content, so a run that was interrupted can be repeated.
 */
export async function importFiles(
  context: CliContext,
  share: string,
  options: ImportFilesOptions,
): Promise<number> {
  const { apply = false, undo } = options;
  if (apply && undo === undefined)
    throw usageError(
      "--apply changes owners and modes, and needs a file to record them in",
      "add --undo FILE",
    );
  const conf = readSmbConf(options.smbConf);
  const parameters = parametersOf(conf, shareNamed([...conf.shares.keys()], share));
  const root = rootOf(share, parameters);
  const tree: Tree = {
    system: (await extendedAttributes()) ?? noAttributes(),
    converter: new Converter(parameters, readAccounts(conf)),
    source: listOf(parameters, "vfs objects").includes("acl_xattr")
      ? (parameters.get("acl_xattr:security_acl_name") ?? SAMBA_NTACL)
      : null,
    node: nodeUser(options.nodeUser),
  };
  const report = await survey(tree, root, apply ? undo : undefined);
  if (apply) {
    await walk(tree, root, (file) => convert(tree, file));
    run("sync", "--file-system", root);
  }
  const { fromSamba, fromPosix, done, problems } = report;
  const lines = [
    `${root}:`,
    `  with an ACL from Samba:      ${fromSamba}`,
    `  with POSIX permissions only: ${fromPosix}`,
    `  imported before:             ${done}`,
  ];
  printAnswer(context, { kind: "FilesImport", applied: apply, path: root, ...report }, lines.join("\n"));
  for (const { path, reason } of problems.slice(0, PROBLEMS_SHOWN))
    context.say(printable(`${path}: ${reason}`));
  if (problems.length > PROBLEMS_SHOWN)
    context.say(`${problems.length - PROBLEMS_SHOWN} more; -o json lists all`);
  context.say(
    apply
      ? `Done. To get the old owners and modes back: setfacl --restore=${quoted(undo ?? "")}`
      : "Dry run. To change the files, stop Samba and add --undo FILE --apply.",
  );
  return problems.length === 0 ? EXIT.ok : EXIT.degraded;
}

interface Tree {
  readonly system: ExtendedAttributes;
  readonly converter: Converter;
  /** The attribute in which Samba keeps descriptors; null: it uses POSIX permissions alone. */
  readonly source: string | null;
  readonly node: { readonly uid: number; readonly gid: number };
}

/** An open file or directory, and what it is to get. */
interface Visited {
  readonly fd: number;
  /** In Latin-1, one character a byte: names need not be UTF-8. */
  readonly path: string;
  readonly directory: boolean;
  readonly ownership: Ownership;
  readonly origin: "fromSamba" | "fromPosix" | "done";
  readonly descriptor: Descriptor;
  readonly problem?: string;
}

function shareNamed(shares: readonly string[], name: string): string {
  const found = shares.find((each) => each.toLowerCase() === name.toLowerCase());
  if (found === undefined) throw usageError(`Samba has no share ${name}`, `use one of: ${shares.join(", ")}`);
  return found;
}

function rootOf(share: string, parameters: Parameters): string {
  const path = parameters.get("path") ?? "";
  if (parameters.get("force user"))
    throw new HoldfastError(
      ErrorCode.NO_CHANGE,
      `share ${share} has "force user", so its files need no ACLs`,
    );
  try {
    if (path !== "" && realpathSync(path) !== "/") return realpathSync(path);
  } catch {
    // Reported below.
  }
  throw usageError(
    `share ${share} has the path "${path}", which cannot be imported`,
    "check the path in smb.conf",
  );
}

function nodeUser(name: string): Tree["node"] {
  const [, , uid, gid] = lookUp("getent", "passwd", "--", name)?.split(":") ?? [];
  if (gid === undefined)
    throw usageError(`there is no user ${name}`, "name the user that runs the nodes with --node-user");
  return { uid: Number(uid), gid: Number(gid) };
}

function noAttributes(): never {
  throw usageError("extended attributes need the optional package koffi", "npm install --include=optional");
}

/** Looks at everything before anything changes. With `undo`, records there what the files have now. */
async function survey(tree: Tree, root: string, undo: string | undefined) {
  const report = { fromSamba: 0, fromPosix: 0, done: 0, problems: [] as { path: string; reason: string }[] };
  const record = undo === undefined ? null : await naming(undo, async () => openSync(undo, "a", 0o600));
  try {
    await walk(tree, root, async ({ path, origin, ownership, problem }) => {
      report[origin] += 1;
      if (problem !== undefined) report.problems.push({ path: shown(path), reason: problem });
      if (record !== null && origin !== "done") appendFileSync(record, restoreRecord(path, ownership));
    });
    if (record !== null) fsyncSync(record);
  } finally {
    if (record !== null) closeSync(record);
  }
  return report;
}

/** Visits content before its directory. It goes by descriptors, follows no link and enters no other file system. */
async function walk(tree: Tree, root: string, visit: (file: Visited) => Promise<void>): Promise<void> {
  const enter = (name: string, path: string, place: Place, device?: number): Promise<void> =>
    naming(shown(path), async () => {
      const fd = openSync(Buffer.from(name, "latin1"), OPEN_FLAGS);
      try {
        const { dev } = fstatSync(fd);
        if (dev !== (device ?? dev)) return;
        const file = await examine(tree, fd, path, place);
        if (file.directory) {
          const inside = tree.converter.inside(file.ownership, place.reach);
          for (const entry of readdirSync(nameOf(fd), { encoding: "latin1", withFileTypes: true }))
            if ((entry.isFile() || entry.isDirectory()) && !entry.name.startsWith(RESERVED_PREFIX))
              await enter(`${nameOf(fd)}/${entry.name}`, `${path}/${entry.name}`, inside, dev);
        }
        await visit(file);
      } finally {
        closeSync(fd);
      }
    });
  const bytes = Buffer.from(root).toString("latin1");
  await enter(bytes, bytes, { reach: null, sticky: false });
}

async function examine(
  { system, converter, source, node }: Tree,
  fd: number,
  path: string,
  place: Place,
): Promise<Visited> {
  const stats = fstatSync(fd);
  const { uid, gid, mode } = stats;
  const directory = stats.isDirectory();
  const read = (attribute: string) => system.get(nameOf(fd), attribute);
  const [acl, defaultAcl] = [await read(ACCESS_ACL), directory ? await read(DEFAULT_ACL) : null];
  const ownership = {
    uid,
    gid,
    mode,
    acl: acl === null ? aclOfMode(mode) : decodeAcl(acl),
    defaultAcl: defaultAcl === null ? [] : decodeAcl(defaultAcl),
  };
  const file = { fd, path, directory, ownership };
  // The attribute alone proves nothing: Samba lets clients write `user.` attributes.
  if (uid === node.uid && (await read(NTACL)) !== null)
    return { ...file, origin: "done", descriptor: NOBODY };
  const stored = source === null ? null : await read(source);
  const origin = stored === null ? "fromPosix" : "fromSamba";
  try {
    const descriptor =
      stored === null
        ? converter.fromPosix(ownership, directory, place)
        : converter.fromStored(decodeNtacl(stored), place.reach);
    encodeDescriptor(descriptor);
    return { ...file, origin, descriptor };
  } catch (error) {
    if (!(error instanceof HoldfastError)) throw error;
    return {
      ...file,
      origin,
      descriptor: NOBODY,
      problem: `${error.message}; only administrators will have access`,
    };
  }
}

/** The change of owner marks a file as done, so what follows it is repeated by every run. */
async function convert(
  { system, node }: Tree,
  { fd, directory, ownership, origin, descriptor }: Visited,
): Promise<void> {
  if (origin !== "done") {
    await system.set(nameOf(fd), NTACL, encodeNtacl(descriptor));
    fchownSync(fd, node.uid, node.gid);
  }
  await system.remove(nameOf(fd), ACCESS_ACL);
  if (directory) await system.remove(nameOf(fd), DEFAULT_ACL);
  // A file without any write bit is read-only to clients.
  fchmodSync(fd, directory ? 0o700 : 0o400 | (ownership.mode & 0o100) | (ownership.mode & 0o222 ? 0o200 : 0));
}

const nameOf = (fd: number) => `/proc/self/fd/${fd}`;
const shown = (path: string) => Buffer.from(path, "latin1").toString();

/** Gives a failed system call the name of its file. */
async function naming<T>(path: string, work: () => Promise<T>): Promise<T> {
  try {
    return await work();
  } catch (error) {
    if (!(error instanceof Error && "errno" in error)) throw error;
    throw new HoldfastError(ErrorCode.STORAGE_FAILED, `${path}: ${error.message.replace(/, \w+ '.*/s, "")}`, {
      next: "run it again as root, on storage that keeps extended attributes; it continues where it stopped",
    });
  }
}

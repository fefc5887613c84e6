/**
 * The file of `--undo` has the owners, modes and POSIX ACLs from before an import, in getfacl's format. Users control the paths in it,
 * so none of them is ever opened: the walk of the tree looks up the entries that it holds open.
 */
import { type FileHandle, open } from "node:fs/promises";
import { closing } from "../../runtime/closing.js";
import { isWithin } from "../../runtime/is-within.js";
import { trustedPath } from "../../vfs/trusted-path.js";
import { errnoOf } from "../../wire/errno.js";
import { printable } from "../../wire/format.js";
import { usageError } from "../context.js";
import type { Report } from "./findings.js";
import { aclOfMode, isNamed, modeOf, NO_ID, type Ownership, type PosixAcl, Tag } from "./posix-acl.js";
import { naming, shown } from "./walk.js";

export interface UndoRecord extends Ownership {
  /** Tells the file from another that has taken its name. Only `--modes` records it, and release 0.3.0 did not. */
  readonly fileId?: string | undefined;
}

/** By path, in Latin-1. */
export type UndoRecords = ReadonlyMap<string, UndoRecord>;

const TAG_NAMES = new Map<number, string>([
  [Tag.OWNER, "user"],
  [Tag.USER, "user"],
  [Tag.OWNING_GROUP, "group"],
  [Tag.GROUP, "group"],
  [Tag.MASK, "mask"],
  [Tag.OTHER, "other"],
]);

/** `path` is in Latin-1, one character a byte. */
export function recordText(path: string, { uid, gid, mode, acl, defaultAcl, fileId }: UndoRecord): string {
  const letters = (bits: number, all: string) =>
    all.replace(/./g, (letter, i: number) => (bits & (4 >> i) ? letter : "-"));
  const lines = (entries: PosixAcl, prefix: string) =>
    entries.map(
      ({ tag, bits, id }) =>
        `${prefix}${TAG_NAMES.get(tag)}:${isNamed(tag) ? id : ""}:${letters(bits, "rwx")}`,
    );
  const escaped = path.replace(
    /[^!-[\]-~]/g,
    (byte) => `\\${byte.charCodeAt(0).toString(8).padStart(3, "0")}`,
  );
  const head = [
    `# file: ${escaped}`,
    `# owner: ${uid}`,
    `# group: ${gid}`,
    `# flags: ${letters(mode >> 9, "sst")}`,
    ...(fileId === undefined ? [] : [`# id: ${fileId}`]),
  ];
  return `${[...head, ...lines(acl, ""), ...lines(defaultAcl, "default:")].join("\n")}\n\n`;
}

const START = "# file: ";
const RECORD =
  /^# file: (\/\S*)\n# owner: (\d+)\n# group: (\d+)\n# flags: ([s-][s-][t-])\n(?:# id: (\S+)\n)?((?:.+\n)+)\n+$/;
const ENTRY = /^(default:)?(\w+):(\d*):([r-][w-][x-])$/;
const OTHERS_WRITE = 0o022;

const bitsOf = (letters: string) => Number.parseInt(letters.replace(/[^-]/g, "1").replaceAll("-", "0"), 2);
const isWhole = (acl: PosixAcl) => aclOfMode(0).every(({ tag }) => acl.some((entry) => entry.tag === tag));

/** The reverse of `recordText`; null for any other text. */
export function parseRecord(text: string): [string, UndoRecord] | null {
  const [, escaped, owner, group, flags = "", fileId, lines = ""] = RECORD.exec(text) ?? [];
  const [uid, gid] = [Number(owner), Number(group)];
  if (escaped === undefined || uid >= NO_ID || gid >= NO_ID) return null;
  const acl: PosixAcl[number][] = [];
  const defaultAcl: PosixAcl[number][] = [];
  for (const line of lines.trimEnd().split("\n")) {
    const [, isDefault, name, id, letters = ""] = ENTRY.exec(line) ?? [];
    const [tag] = [...TAG_NAMES].find(([each, word]) => word === name && isNamed(each) === (id !== "")) ?? [];
    if (tag === undefined || Number(id) >= NO_ID) return null;
    (isDefault ? defaultAcl : acl).push({ tag, bits: bitsOf(letters), id: Number(id) });
  }
  if (!isWhole(acl) || (defaultAcl.length > 0 && !isWhole(defaultAcl))) return null;
  const path = escaped.replace(/\\([0-3][0-7]{2})/g, (_, octal: string) =>
    String.fromCharCode(Number.parseInt(octal, 8)),
  );
  return [path, { uid, gid, mode: (bitsOf(flags) << 9) | modeOf(acl), acl, defaultAcl, fileId }];
}

export async function checkUndoFile(root: string, undo: string): Promise<void> {
  if (isWithin(root, await trustedPath(undo)))
    throw usageError(`${undo} would be a file of the share`, "name one outside it with --undo");
}

/** The records at and below `root`; null if there is no such file. Of two records for a path, the later counts. */
export async function readUndoFile(root: string, undo: string): Promise<UndoRecords | null> {
  await checkUndoFile(root, undo);
  const invalid = (why: string, next = "name the file that the import has written") =>
    usageError(printable(`${undo} ${why}`), next);
  const read = async (file: FileHandle) => {
    const { uid, mode } = await file.stat();
    if (uid !== 0 || mode & OTHERS_WRITE)
      throw invalid(
        "can be changed by other users than root",
        "if you trust its content, name a copy that only root can write",
      );
    const records = new Map<string, UndoRecord>();
    let line = 1;
    for await (const text of recordsIn(file)) {
      // An editor may have dropped the empty line that ends a record.
      const [path, record] = parseRecord(`${text.trimEnd()}\n\n`) ?? [];
      // An import that was killed may have left half a record. It had not changed that file yet.
      const isTorn = START.startsWith(text.slice(0, START.length)) && !text.endsWith("\n\n");
      if (!record && !isTorn) throw invalid(`has no valid record at line ${line}`);
      if (path && record && isWithin(root, shown(path))) records.set(path, record);
      line += text.split("\n").length - 1;
    }
    if (records.size === 0)
      throw invalid(
        `has no record of ${root}`,
        "name the file of this import, and mount the storage where it was then",
      );
    return records;
  };
  return naming(undo, () =>
    open(undo).then(
      (file) => closing(file, read),
      (error: unknown) => (errnoOf(error) === "ENOENT" ? null : Promise.reject(error)),
    ),
  );
}

/** In pieces, because the records of a large share exceed the longest string. */
async function* recordsIn(file: FileHandle): AsyncGenerator<string> {
  let rest = "";
  for await (const piece of file.createReadStream({ encoding: "latin1", autoClose: false })) {
    // A record has no raw carriage return, so each is from an editor, as a byte order mark is.
    const texts = `${rest}${piece}`.replace(/^\xef\xbb\xbf|\r/g, "").split(/(?=# file: )|(?<=\n\n)(?=#)/);
    rest = texts.pop() ?? "";
    yield* texts;
  }
  if (rest !== "") yield rest;
}

/** Names the records whose paths the walk has not `found`. */
export function reportMissing(report: Report, records: UndoRecords, found: ReadonlySet<string>): void {
  for (const path of records.keys())
    if (!found.has(path))
      report("note", shown(path), "it was moved or deleted since the import, so its record is not used");
}

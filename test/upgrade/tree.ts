import assert from "node:assert/strict";
import {
  chmodSync,
  lstatSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  readlinkSync,
  symlinkSync,
  truncateSync,
  utimesSync,
  writeFileSync,
} from "node:fs";
import { dirname, join } from "node:path";
import type { SpecialType } from "../../src/vfs/api.js";
import { extendedAttributes } from "../../src/vfs/extended-attributes.js";
import { makeSpecialFile } from "../../src/vfs/special-files.js";

interface TreeEntry {
  readonly path: string;
  readonly mode: number;
  readonly modifiedMs: number;
  /** Extended attributes, in base64. */
  readonly attributes: Readonly<Record<string, string>>;
  /** Null unless it is a regular file. `content` is base64, without the zeros at its end: journal segments are mostly those. */
  readonly file: { readonly size: number; readonly content: string } | null;
  /** The target, if it is a symbolic link. */
  readonly link?: string;
  readonly special?: SpecialType;
  /** Of a symbolic link, FIFO or socket, whose owner record names it so. */
  readonly fileId?: string;
}

/** Files with their extended attributes, which git does not keep. Parents come first. */
export type Tree = readonly TreeEntry[];

const system = async () => (await extendedAttributes()) ?? assert.fail("koffi is not installed");

/** As releases have written it into owner records. The product's own function would hide a change of that format. */
function fileIdAt(path: string): string {
  const { ino, birthtimeNs } = lstatSync(path, { bigint: true });
  return `${ino.toString(36)}-${birthtimeNs.toString(36)}`;
}

const isOwnerRecord = ({ path }: TreeEntry) => dirname(path).endsWith("/.holdfast/owners");

/** `paths` below `root`, with all that is below them. */
export async function readTree(root: string, paths: readonly string[]): Promise<Tree> {
  const calls = await system();
  const tree: TreeEntry[] = [];
  for (const path of paths) {
    const at = join(root, path);
    const stat = lstatSync(at);
    if (!stat.isFile() && !stat.isDirectory()) {
      const mode = stat.mode & 0o7777;
      const entry = { path, mode, modifiedMs: 0, attributes: {}, file: null, fileId: fileIdAt(at) };
      if (stat.isSymbolicLink()) tree.push({ ...entry, link: readlinkSync(at) });
      else tree.push({ ...entry, special: stat.isFIFO() ? "fifo" : "socket" });
      continue;
    }
    const attributes: Record<string, string> = {};
    for (const name of await calls.list(at))
      if (name.startsWith("user.")) attributes[name] = (await calls.get(at, name))?.toString("base64") ?? "";
    const bytes = stat.isDirectory() ? null : readFileSync(at);
    const content = bytes?.toString("base64", 0, bytes.findLastIndex((byte) => byte !== 0) + 1);
    const file = content === undefined ? null : { size: stat.size, content };
    tree.push({ path, mode: stat.mode & 0o7777, modifiedMs: Math.floor(stat.mtimeMs), attributes, file });
    if (file === null)
      tree.push(
        ...(await readTree(
          root,
          readdirSync(at).map((name) => join(path, name)),
        )),
      );
  }
  return tree;
}

/** Makes the entry `top` of a tree below `root`, with all that is below it. */
export async function writeTree(tree: Tree, top: string, root: string): Promise<void> {
  const entries = tree.filter(({ path }) => `${path}/`.startsWith(`${top}/`));
  assert.ok(entries.length > 0, `${top} was not recorded`);
  for (const { path, attributes, file, link, special } of entries.filter((each) => !isOwnerRecord(each))) {
    const at = join(root, path);
    if (link !== undefined) symlinkSync(link, at);
    else if (special !== undefined) await makeSpecialFile(at, special);
    else if (file === null) mkdirSync(at, { recursive: true });
    else {
      writeFileSync(at, Buffer.from(file.content, "base64"));
      truncateSync(at, file.size);
    }
    for (const [name, value] of Object.entries(attributes))
      await (await system()).set(at, name, Buffer.from(value, "base64"));
  }
  // An upgrade keeps the inodes and this copy does not, so each owner record gets the id that its file has now.
  for (const { path, link = "" } of entries.filter(isOwnerRecord)) {
    const [recordedId, ...labels] = link.split(":");
    const owned = entries.find(({ fileId }) => fileId === recordedId) ?? assert.fail(`${path} has no file`);
    const id = fileIdAt(join(root, owned.path));
    symlinkSync([id, ...labels].join(":"), join(root, dirname(path), id.slice(0, id.indexOf("-"))));
  }
  for (const { path, mode, modifiedMs } of entries.filter(({ link }) => link === undefined)) {
    chmodSync(join(root, path), mode);
    utimesSync(join(root, path), new Date(modifiedMs), new Date(modifiedMs));
  }
}

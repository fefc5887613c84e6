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
import { join } from "node:path";
import { extendedAttributes } from "../../src/vfs/extended-attributes.js";

interface TreeEntry {
  readonly path: string;
  readonly mode: number;
  readonly modifiedMs: number;
  /** Extended attributes, in base64. */
  readonly attributes: Readonly<Record<string, string>>;
  /** Null for a directory. `content` is base64, without the zeros at its end: journal segments are mostly those. */
  readonly file: { readonly size: number; readonly content: string } | null;
  /** The target, if it is a symbolic link. */
  readonly link?: string;
}

/** Files with their extended attributes, which git does not keep. Parents come first. */
export type Tree = readonly TreeEntry[];

const system = async () => (await extendedAttributes()) ?? assert.fail("koffi is not installed");

/** `paths` below `root`, with all that is below them. */
export async function readTree(root: string, paths: readonly string[]): Promise<Tree> {
  const calls = await system();
  const tree: TreeEntry[] = [];
  for (const path of paths) {
    const at = join(root, path);
    const stat = lstatSync(at);
    if (stat.isSymbolicLink()) {
      tree.push({ path, mode: 0, modifiedMs: 0, attributes: {}, file: null, link: readlinkSync(at) });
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
  for (const { path, attributes, file, link } of entries) {
    const at = join(root, path);
    if (link !== undefined) symlinkSync(link, at);
    else if (file === null) mkdirSync(at, { recursive: true });
    else {
      writeFileSync(at, Buffer.from(file.content, "base64"));
      truncateSync(at, file.size);
    }
    for (const [name, value] of Object.entries(attributes))
      await (await system()).set(at, name, Buffer.from(value, "base64"));
  }
  for (const { path, mode, modifiedMs } of entries.filter(({ link }) => link === undefined)) {
    chmodSync(join(root, path), mode);
    utimesSync(join(root, path), new Date(modifiedMs), new Date(modifiedMs));
  }
}

import assert from "node:assert/strict";
import type { Vfs } from "../../../src/vfs/api.js";
import type { MemoryInode, MemoryShare } from "../../../src/testing/memory/memory-share.js";
import { temporaryPathBeside } from "../../../src/filenode/effects/birth.js";
import { digestOf } from "../../../src/filenode/effects/append.js";
import { ensureEffectsDirectory, stagedName } from "../../../src/vfs/names.js";
import { wayOf } from "./by-temporary-names.js";
import { ErrorCode, HoldfastError } from "../../../src/wire/errors.js";
import { v1 } from "../../../src/wire/index.js";

/** What stands in a share: path -> content, directories as null. Names of Holdfast itself included. */
export type Tree = Record<string, string | null>;

/** One effect, with the share before it and after it. */
export interface Operation {
  readonly name: string;
  readonly before: Tree;
  /** Synced content of the share once it is done exactly once. */
  readonly after: Tree;
  /** Paths that are read-only once it is done. */
  readonly readOnly?: readonly string[];
  record(vfs: Vfs): Promise<v1.IEffectRecord>;
  readonly data?: string;
  /** Resolving may take it back instead: then the tree is `before` and the error is this one. */
  readonly takenBack?: ErrorCode;
  /** Who works without temporary names, as at cluster version 5: "heirs" if the level is raised when the first owner has died. */
  readonly inPlace?: "all" | "heirs";
}

const K = v1.EffectKind;
const id = async (vfs: Vfs, path: string) => (await vfs.stat(path))?.fileId ?? "";

/** Every kind of effect, in the forms that differ on storage. */
export const operations: readonly Operation[] = [
  {
    name: "create",
    before: { d: null },
    after: { d: null, "d/f": "" },
    record: async () => ({ kind: K.EFFECT_CREATE, path: "d/f" }),
  },
  {
    name: "create read-only",
    before: {},
    after: { f: "" },
    readOnly: ["f"],
    record: async () => ({ kind: K.EFFECT_CREATE, path: "f", attributes: 1 }),
  },
  {
    name: "create of a folder",
    before: {},
    after: { d: null },
    record: async () => ({ kind: K.EFFECT_CREATE, path: "d", directory: true }),
  },
  {
    name: "mkdir",
    before: { d: null },
    after: { d: null, "d/e": null },
    record: async () => ({ kind: K.EFFECT_MKDIR, path: "d/e", directory: true }),
  },
  {
    name: "mkdir with files that were staged",
    before: { d: null },
    after: { d: null, "d/e": null, "d/e/f": "one", "d/e/g": "two" },
    record: async (vfs) => {
      const staged = stagedName(3, STAGED);
      await ensureEffectsDirectory(vfs);
      if ((await vfs.stat(staged)) === null)
        await build(vfs, { [staged]: null, [`${staged}/f`]: "one", [`${staged}/g`]: "two" });
      return { kind: K.EFFECT_MKDIR, path: "d/e", directory: true, sessionId: 3, description: STAGED };
    },
  },
  {
    name: "overwrite",
    before: { f: "content" },
    after: { f: "" },
    record: async (vfs) => ({
      kind: K.EFFECT_OVERWRITE,
      path: "f",
      fileId: await id(vfs, "f"),
      sizeBefore: 7,
    }),
  },
  {
    name: "supersede",
    before: { f: "content" },
    after: { f: "" },
    record: async (vfs) => ({
      kind: K.EFFECT_SUPERSEDE,
      path: "f",
      fileId: await id(vfs, "f"),
      sizeBefore: 7,
    }),
  },
  {
    name: "truncate",
    before: { f: "content" },
    after: { f: "con" },
    record: async (vfs) => ({
      kind: K.EFFECT_TRUNCATE,
      path: "f",
      fileId: await id(vfs, "f"),
      sizeBefore: 7,
      length: 3,
    }),
  },
  {
    name: "append",
    before: { f: "content" },
    after: { f: "content+more" },
    data: "+more",
    takenBack: ErrorCode.NOT_READY,
    record: async (vfs) => ({
      kind: K.EFFECT_APPEND,
      path: "f",
      fileId: await id(vfs, "f"),
      sizeBefore: 7,
      offset: 7,
      length: 5,
      dataDigest: digestOf(new TextEncoder().encode("+more")),
    }),
  },
  {
    name: "delete",
    before: { f: "content", g: "other" },
    after: { g: "other" },
    record: async (vfs) => ({ kind: K.EFFECT_DELETE, path: "f", fileId: await id(vfs, "f") }),
  },
  {
    name: "delete of a folder",
    before: { d: null, "d/e": null },
    after: { d: null },
    record: async (vfs) => ({
      kind: K.EFFECT_DELETE,
      path: "d/e",
      fileId: await id(vfs, "d/e"),
      directory: true,
    }),
  },
  {
    name: "rename",
    before: { f: "content", d: null },
    after: { d: null, "d/g": "content" },
    record: async (vfs) => ({
      kind: K.EFFECT_RENAME,
      path: "f",
      targetPath: "d/g",
      fileId: await id(vfs, "f"),
    }),
  },
  {
    name: "rename that replaces",
    before: { f: "content", g: "old" },
    after: { g: "content" },
    record: async (vfs) => ({
      kind: K.EFFECT_RENAME,
      path: "f",
      targetPath: "g",
      fileId: await id(vfs, "f"),
      targetFileId: await id(vfs, "g"),
      replace: true,
    }),
  },
  {
    name: "rename of a folder",
    before: { d: null, "d/f": "content" },
    after: { e: null, "e/f": "content" },
    record: async (vfs) => ({
      kind: K.EFFECT_RENAME,
      path: "d",
      targetPath: "e",
      fileId: await id(vfs, "d"),
      directory: true,
    }),
  },
  {
    name: "link",
    before: { f: "content" },
    after: { f: "content", g: "content" },
    record: async (vfs) => ({ kind: K.EFFECT_LINK, path: "f", targetPath: "g", fileId: await id(vfs, "f") }),
  },
  {
    name: "link that replaces",
    before: { f: "content", g: "old" },
    after: { f: "content", g: "content" },
    record: async (vfs) => ({
      kind: K.EFFECT_LINK,
      path: "f",
      targetPath: "g",
      fileId: await id(vfs, "f"),
      targetFileId: await id(vfs, "g"),
      replace: true,
    }),
  },
  {
    name: "continue on a copy",
    before: { f: "content" },
    after: { f: "content" },
    record: async (vfs) => ({ kind: K.EFFECT_FENCE, path: "f", fileId: await id(vfs, "f"), sizeBefore: 7 }),
  },
  ...puts(),
  {
    name: "set attributes",
    before: { f: "content" },
    after: { f: "content" },
    readOnly: ["f"],
    record: async (vfs) => ({
      kind: K.EFFECT_SET_ATTRIBUTES,
      path: "f",
      fileId: await id(vfs, "f"),
      description: v1.SetInfoRequest.encode({ attributes: 1 }).finish(),
    }),
  },
];

/** Create and mkdir once more, as from cluster version 5 on. */
export const inPlace: readonly Operation[] = operations
  .filter(({ name }) => /^(create|mkdir$)/.test(name))
  .flatMap((operation) => [
    { ...operation, name: `${operation.name}, in place`, inPlace: "all" as const },
    { ...operation, name: `${operation.name}, finished in place`, inPlace: "heirs" as const },
  ]);

const STAGED = new Uint8Array(16).fill(5);

/** New content for a name: of a new file, in the place of a file, into one that others have open or that has another name. */
function puts(): Operation[] {
  const cases: readonly { name: string; before: Tree; after: Tree; replace: boolean }[] = [
    { name: "a new file", before: {}, after: { f: "new content" }, replace: true },
    { name: "a file", before: { f: "old" }, after: { f: "new content" }, replace: true },
    { name: "a file that is open", before: { f: "old" }, after: { f: "new content" }, replace: false },
    {
      name: "a longer file that is open",
      before: { f: "old, and longer" },
      after: { f: "new content" },
      replace: false,
    },
  ];
  const described = (content: v1.IPutRequest) => v1.PutRequest.encode({ ...content, size: 11 }).finish();
  return cases.flatMap(({ name, before, after, replace }) => {
    const recorded = async (vfs: Vfs, content: v1.IPutRequest): Promise<v1.IEffectRecord> => ({
      kind: K.EFFECT_PUT,
      sessionId: 3,
      path: "f",
      fileId: await id(vfs, "f"),
      sizeBefore: before["f"]?.length ?? 0,
      length: 11,
      replace,
      description: described(content),
    });
    return [
      {
        name: `put staged content in the place of ${name}`,
        before,
        after,
        record: async (vfs) => {
          const staged = stagedName(3, STAGED);
          await ensureEffectsDirectory(vfs);
          if ((await vfs.stat(staged)) === null) {
            const file = await vfs.create(staged);
            await file.write(0, new TextEncoder().encode("new content"));
            await file.sync();
            await vfs.syncDirectory(".holdfast");
          }
          return recorded(vfs, { staged: STAGED });
        },
      },
      {
        name: `put content that came with the call in the place of ${name}`,
        before,
        after,
        data: "new content",
        takenBack: ErrorCode.NOT_READY,
        record: (vfs) => recorded(vfs, {}),
      },
    ];
  });
}

/** Puts a tree into an empty share, all of it on stable storage. */
export async function build(vfs: Vfs, tree: Tree): Promise<void> {
  for (const [path, content] of Object.entries(tree)) {
    if (content === null) await vfs.makeDirectory(path);
    else {
      const file = await vfs.create(path);
      await file.write(0, new TextEncoder().encode(content));
      await file.sync();
      await file.close();
    }
    await vfs.syncDirectory(path.includes("/") ? path.slice(0, path.lastIndexOf("/")) : "");
  }
}

/** What stands in a share, without the directory for temporary names, or in one directory of it. */
export async function readTree(vfs: Vfs, path = "", into: Tree = {}): Promise<Tree> {
  const { names } = await vfs.list(path, "", 1000);
  for (const name of names) {
    const child = path === "" ? name : `${path}/${name}`;
    const stat = await vfs.stat(child);
    assert.ok(stat);
    if (stat.directory) {
      into[child] = null;
      await readTree(vfs, child, into);
    } else {
      const file = await vfs.open(child, { write: false });
      into[child] = new TextDecoder().decode(await file.read(0, 4096));
      await file.close();
    }
  }
  return into;
}

/** What the next owner does; answers the error with which the effect was taken back, if it was. */
export async function takeOver(
  vfs: Vfs,
  record: v1.IEffectRecord,
  atVersion5 = false,
): Promise<ErrorCode | null> {
  let error: ErrorCode | null = null;
  try {
    await wayOf(atVersion5).performEffect(vfs, record, undefined, "resolve");
  } catch (thrown) {
    assert.ok(thrown instanceof HoldfastError, String(thrown));
    error = thrown.code;
  }
  await wayOf(atVersion5).cleanEffect(vfs, record.id ?? 0, record);
  return error;
}

/** Asserts that the operation was done exactly once, or taken back where it may be, and that nothing of it is left over. */
export async function checkOnce(
  vfs: Vfs,
  operation: Operation,
  error: ErrorCode | null,
  where: string,
): Promise<void> {
  if (error === null) {
    assert.deepEqual(await readTree(vfs), operation.after, where);
    for (const path of operation.readOnly ?? []) assert.equal((await vfs.stat(path))?.readOnly, true, where);
  } else {
    assert.equal(error, operation.takenBack, `${where}: unexpected error`);
    assert.deepEqual(await readTree(vfs), operation.before, where);
  }
  for (const directory of [
    "",
    ...Object.keys(operation.after).filter((path) => operation.after[path] === null),
  ])
    assert.equal(
      await vfs.stat(temporaryPathBeside(directory === "" ? "x" : `${directory}/x`, "e7")).catch(() => null),
      null,
      where,
    );
  assert.deepEqual(await namesInWorkspaces(vfs, operation), [], where);
}

/** The temporary names in the workspaces that an operation may have used. */
export async function namesInWorkspaces(vfs: Vfs, { before }: Operation): Promise<string[]> {
  const found: string[] = [];
  for (const top of ["", ...Object.keys(before).map((path) => `${path}/`)])
    found.push(...(await vfs.list(`${top}.holdfast`, "", 100).catch(() => ({ names: [] }))).names);
  return found.filter((name) => !isRealmNote(name, before) && !name.startsWith("node-"));
}

function isRealmNote(name: string, tree: Tree): boolean {
  return name.startsWith("workspace-") && Object.keys(tree).some((path) => /quota|subvolume/.test(path));
}

/** Every temporary name in a share, wherever it lies. */
export function hiddenNames(share: MemoryShare): string[] {
  const below = (directory: MemoryInode, path: string): string[] =>
    [...(directory.names ?? [])].flatMap(([name, inode]) => [
      `${path}/${name}`,
      ...below(inode, `${path}/${name}`),
    ]);
  return below(share.root, "").filter((path) =>
    /\/\.holdfast(?!$|\/workspace-|\/canary-|\/node-n\d$)/.test(path),
  );
}

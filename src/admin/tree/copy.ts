/** Copies single entries out of a snapshot, with all that they have. No copy is ever more open than it ends up. */
import { randomBytes } from "node:crypto";
import {
  Control,
  decodeDescriptor,
  type Descriptor,
  encodeDescriptor,
  SACL_PARTS,
} from "../../acl/descriptor.js";
import { access } from "../../wire/access.js";
import { Attribute, KEPT_ATTRIBUTES } from "../../wire/attributes.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import { v1 } from "../../wire/index.js";
import { streamsDirectory } from "../../wire/paths.js";
import type { Permissions } from "./restore-rule.js";
import { type Found, idOf, type OperatorTree, placeIn, placeOf } from "./tree.js";

/** Persistent handles come with the session through a failover. */
const OPENING = { kind: v1.HandleKind.PERSISTENT, shareMode: { read: true, write: true, delete: true } };
const READING = { disposition: v1.Disposition.OPEN, desiredAccess: access.readData | access.readControl };
const CREATING = {
  disposition: v1.Disposition.CREATE,
  desiredAccess: access.writeData | access.writeAttributes,
};
/** A file is root's alone while it is filled. Its own mode may forbid adding streams. */
const WHILE_FILLED = { mode: 0o600 };

/** Makes `name` in `directory`. A directory comes without its entries. */
export async function copyEntry(
  tree: OperatorTree,
  source: Found,
  directory: Found,
  name: string,
  permissions: Permissions,
): Promise<Found> {
  const copy = await (isSpecial(source) ? copySpecial : copyOpenable)(
    tree,
    source,
    directory,
    name,
    permissions,
  );
  const { mode, ...owner } = permissions.labels;
  await tree.setAttributes(copy, {
    posix: permissions.type === "link" ? owner : { ...owner, mode, created: creationOf(source) },
    ...timesOf(source),
  });
  return { ...copy, info: { ...copy.info, posix: { ...copy.info.posix, ...permissions.labels } } };
}

export function isSpecial({ info: { posix } }: Found): boolean {
  return !!(posix?.symlink || posix?.fifo || posix?.socket);
}

export function creationOf({ info }: Found): v1.IFileTime {
  return {
    ms: info.createdMs ?? 0,
    beforeEpochMs: info.createdBeforeEpochMs ?? 0,
    ticks: info.createdTicks ?? 0,
  };
}

/** A create keeps the mark of automatic inheritance only if it asks for that. */
export function encodedForCreate(descriptor: Descriptor): Uint8Array {
  return encodeDescriptor({ ...descriptor, control: descriptor.control | Control.AUTO_INHERIT_REQ });
}

export function timesOf({ info }: Found): v1.ISetAttributesRequest {
  return {
    modified: {
      ms: info.modifiedMs ?? 0,
      beforeEpochMs: info.beforeEpochMs ?? 0,
      ticks: info.modifiedTicks ?? 0,
    },
    accessed: info.posix?.accessed ?? null,
  };
}

/** A link has its owner from the start, since root's links are followed for every user. */
async function copySpecial(
  tree: OperatorTree,
  source: Found,
  directory: Found,
  name: string,
  { labels }: Permissions,
): Promise<Found> {
  const place = placeIn(directory, name);
  const made = { ...place, posix: labels };
  const target = (await tree.ask({ stat: { ...placeOf(source), linkTarget: true } })).stat?.linkTarget;
  const { done } = await tree.change({
    ...(target
      ? { symlink: { ...made, target } }
      : { mknod: { ...made, socket: !!source.info.posix?.socket } }),
    expected: { directoryId: idOf(directory) },
  });
  return { ...place, info: done?.created ?? {} };
}

function copyOpenable(
  tree: OperatorTree,
  source: Found,
  directory: Found,
  name: string,
  { labels, descriptor }: Permissions,
): Promise<Found> {
  const place = placeIn(directory, name);
  const isDirectory = !!source.info.directory;
  const attributes = source.info.attributes ?? 0;
  const desiredAccess = READING.desiredAccess | (descriptor ? access.systemSecurity : 0);
  return withHandle(tree, { ...placeOf(source), ...READING, desiredAccess }, {}, async (from) => {
    const creating = {
      ...place,
      ...CREATING,
      wantDirectory: isDirectory,
      posix: isDirectory ? labels : WHILE_FILLED,
      // A file becomes read-only with its mode.
      fileAttributes: attributes & KEPT_ATTRIBUTES & ~(isDirectory ? 0 : Attribute.READ_ONLY),
      descriptor: descriptor && encodedForCreate({ ...descriptor, sacl: await saclOf(tree, from) }),
    };
    return withHandle(tree, creating, { directoryId: idOf(directory) }, async (to, info) => {
      const copy = { ...place, info };
      if (attributes & Attribute.SPARSE_FILE) await tree.change({ setInfo: { handle: to, sparse: true } });
      if (!isDirectory) await copyContent(tree, from, to, source.info.size ?? 0, true);
      const { list } = await tree.ask({ list: { handle: from, streams: true } });
      for (const stream of list?.entries ?? []) await copyStream(tree, source, copy, stream);
      return copy;
    });
  });
}

async function saclOf(tree: OperatorTree, handle: v1.IHandleId): Promise<Descriptor["sacl"]> {
  const { stat } = await tree.ask({ stat: { handle, descriptor: true, descriptorParts: SACL_PARTS } });
  return decodeDescriptor(stat?.descriptor ?? new Uint8Array(0)).sacl;
}

/** A directory has its name already, so a second run would not complete its streams. */
function copyStream(tree: OperatorTree, source: Found, copy: Found, stream: v1.IFileInfo): Promise<void> {
  const streamOf = ({ share, path }: Found) => ({ share, path: `${streamsDirectory(path)}/${stream.name}` });
  return withHandle(tree, { ...streamOf(source), ...READING }, {}, (from) =>
    withHandle(tree, { ...streamOf(copy), ...CREATING }, { fileId: idOf(copy) }, (to) =>
      copyContent(tree, from, to, stream.size ?? 0, !source.info.directory),
    ),
  );
}

/** Holes are not read. Pieces of zeros become holes too, so that a sparse file fits its quota where the storage tells no ranges. */
async function copyContent(
  tree: OperatorTree,
  from: v1.IHandleId,
  to: v1.IHandleId,
  size: number,
  isCancellable: boolean,
): Promise<void> {
  let passed = 0;
  let written = 0;
  for await (const { offset, length } of piecesOf(tree, from, size)) {
    if (isCancellable) tree.checkCancelled();
    const data = (await tree.ask({ read: { handle: from, offset, length } })).read?.data ?? new Uint8Array(0);
    if (data.length < length)
      throw new HoldfastError(ErrorCode.STALE_FILE_ID, "a file of the snapshot has changed meanwhile");
    if (!Buffer.alloc(length).equals(data)) {
      await tree.ask({ write: { handle: to, offset, data } });
      written = offset + length;
    }
    tree.advance({ bytes: offset + length - passed });
    passed = offset + length;
  }
  if (written < size) await tree.change({ setInfo: { handle: to, endOfFile: size } });
  tree.advance({ bytes: size - passed });
}

/** The parts of a file that may hold data, each as long as one read at most. */
async function* piecesOf(
  tree: OperatorTree,
  handle: v1.IHandleId,
  size: number,
): AsyncGenerator<{ offset: number; length: number }> {
  const { chunkBytesMax } = tree.session;
  if (size > 0 && size <= chunkBytesMax) return yield { offset: 0, length: size };
  for (let end = 0, more = size > 0; more; ) {
    const { ranges } = await tree.ask({ ranges: { handle, offset: end, length: size - end } });
    for (const range of ranges?.ranges ?? []) {
      end = (range.offset ?? 0) + (range.length ?? 0);
      for (let offset = range.offset ?? 0; offset < end; offset += chunkBytesMax)
        yield { offset, length: Math.min(chunkBytesMax, end - offset) };
    }
    more = !!ranges?.more;
  }
}

async function withHandle<T>(
  tree: OperatorTree,
  request: v1.IOpenRequest,
  expected: v1.IExpectedFiles,
  use: (handle: v1.IHandleId, info: v1.IFileInfo) => Promise<T>,
): Promise<T> {
  const { open } = await tree.change({
    open: { ...OPENING, ...request, openOwner: randomBytes(8) },
    expected,
  });
  const handle = open?.handle ?? {};
  try {
    return await use(handle, open?.info ?? {});
  } finally {
    await tree.change({ close: { handle, briefly: true } });
  }
}

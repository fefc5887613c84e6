/** Copies single entries out of a snapshot, with all that they have. No copy is ever more open than it ends up. */
import { randomBytes } from "node:crypto";
import { ALL_PARTS, Control, decodeDescriptor, encodeDescriptor } from "../../acl/descriptor.js";
import { access } from "../../wire/access.js";
import { Attribute, KEPT_ATTRIBUTES } from "../../wire/attributes.js";
import { v1 } from "../../wire/index.js";
import { streamsDirectory } from "../../wire/paths.js";
import { type Found, idOf, labelsOf, type OperatorTree, placeIn, placeOf } from "./tree.js";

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
  hasAcls: boolean,
): Promise<Found> {
  const { symlink, fifo, socket } = source.info.posix ?? {};
  const copy = await (symlink || fifo || socket
    ? copySpecial(tree, source, directory, name)
    : copyOpenable(tree, source, directory, name, hasAcls));
  const { mode, ...owner } = labelsOf(source);
  const { createdMs, createdBeforeEpochMs, createdTicks } = source.info;
  const created = { ms: createdMs ?? 0, beforeEpochMs: createdBeforeEpochMs ?? 0, ticks: createdTicks ?? 0 };
  await tree.setAttributes(copy, {
    posix: symlink ? owner : { ...owner, mode, created },
    ...timesOf(source),
  });
  return copy;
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
): Promise<Found> {
  const place = placeIn(directory, name);
  const made = { ...place, posix: labelsOf(source) };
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
  hasAcls: boolean,
): Promise<Found> {
  const place = placeIn(directory, name);
  const isDirectory = !!source.info.directory;
  const attributes = source.info.attributes ?? 0;
  const desiredAccess = READING.desiredAccess | (hasAcls ? access.systemSecurity : 0);
  return withHandle(tree, { ...placeOf(source), ...READING, desiredAccess }, {}, async (from) => {
    const creating = {
      ...place,
      ...CREATING,
      wantDirectory: isDirectory,
      posix: isDirectory ? labelsOf(source) : WHILE_FILLED,
      // A file becomes read-only with its mode.
      fileAttributes: attributes & KEPT_ATTRIBUTES & ~(isDirectory ? 0 : Attribute.READ_ONLY),
      descriptor: hasAcls ? await descriptorOf(tree, from) : null,
    };
    return withHandle(tree, creating, { directoryId: idOf(directory) }, async (to, info) => {
      const copy = { ...place, info };
      if (attributes & Attribute.SPARSE_FILE) await tree.change({ setInfo: { handle: to, sparse: true } });
      if (!isDirectory) await copyContent(tree, from, to);
      const { list } = await tree.ask({ list: { handle: from, streams: true } });
      for (const stream of list?.entries ?? []) await copyStream(tree, source, copy, stream.name ?? "");
      return copy;
    });
  });
}

/** A create keeps the mark of automatic inheritance only if it asks for that. */
async function descriptorOf(tree: OperatorTree, handle: v1.IHandleId): Promise<Uint8Array> {
  const { stat } = await tree.ask({ stat: { handle, descriptor: true, descriptorParts: ALL_PARTS } });
  const descriptor = decodeDescriptor(stat?.descriptor ?? new Uint8Array(0));
  return encodeDescriptor({ ...descriptor, control: descriptor.control | Control.AUTO_INHERIT_REQ });
}

function copyStream(tree: OperatorTree, source: Found, copy: Found, name: string): Promise<void> {
  const streamOf = ({ share, path }: Found) => ({ share, path: `${streamsDirectory(path)}/${name}` });
  return withHandle(tree, { ...streamOf(source), ...READING }, {}, (from) =>
    withHandle(tree, { ...streamOf(copy), ...CREATING }, { fileId: idOf(copy) }, (to) =>
      copyContent(tree, from, to),
    ),
  );
}

/** Pieces of zeros become holes, so that a sparse file fits its quota again. */
async function copyContent(tree: OperatorTree, from: v1.IHandleId, to: v1.IHandleId): Promise<void> {
  let offset = 0;
  let written = 0;
  for (let isAtEnd = false; !isAtEnd; ) {
    const { read } = await tree.ask({ read: { handle: from, offset, length: tree.session.chunkBytesMax } });
    const data = read?.data ?? new Uint8Array(0);
    if (!Buffer.alloc(data.length).equals(data)) {
      await tree.ask({ write: { handle: to, offset, data } });
      written = offset + data.length;
    }
    offset += data.length;
    isAtEnd = !!read?.endOfFile || data.length === 0;
  }
  if (written < offset) await tree.change({ setInfo: { handle: to, endOfFile: offset } });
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

/** From filehandles to the paths that the file node works with. */
import type { Entry } from "../../filenode/api.js";
import { ErrorCode, HoldfastError, isTooLong } from "../../wire/errors.js";
import type { v1 } from "../../wire/index.js";
import { limits } from "../../wire/limits.js";
import { baseName, isInSnapshot, parentOf } from "../../wire/paths.js";
import type { Directory } from "./change-info.js";
import type { Compound } from "./compound.js";
import type { ShareFile } from "./filehandles.js";
import { Unanswered } from "./model.js";
import { childPath } from "./paths.js";
import { hasCode, NfsError } from "./wire/status.js";
import type { XdrReader } from "./wire/xdr.js";

/** How often a file is followed that others keep renaming. */
const LOCATES_MAX = 8;
/** How many of its former names are tried. */
const ENTRIES_MAX = 16;

/** Where a file may be: a path, or the handle of one that was removed while it is open. */
type Place = string | v1.IHandleId;

/**
 * Runs `use` with the path of a file, and again with a newer one whenever it rejects with STALE_FILE_ID. So `use` names the file's
 * id as expected. `useRemoved` runs for a file that has no name any more, and that this client has open.
 */
export function atPath<T>(
  compound: Compound,
  file: ShareFile,
  use: (path: string) => Promise<T>,
  useRemoved?: (handle: v1.IHandleId) => Promise<T>,
): Promise<T> {
  if (file.fileId === "") return use("");
  const hinted = compound.server.paths.of(file)?.path;
  if (hinted === undefined) return atEachPlace(compound, file, use, useRemoved);
  return use(hinted).catch((thrown: unknown) => {
    // A path that is too long is rejected before it shows whether the file is still there.
    if (!hasCode(thrown, ErrorCode.STALE_FILE_ID) && !isTooLong(thrown)) throw thrown;
    return atEachPlace(compound, file, use, useRemoved);
  });
}

async function atEachPlace<T>(
  compound: Compound,
  file: ShareFile,
  use: (path: string) => Promise<T>,
  useRemoved?: (handle: v1.IHandleId) => Promise<T>,
): Promise<T> {
  const { paths } = compound.server;
  for await (const place of placesOf(compound, file)) {
    if (typeof place !== "string") {
      if (useRemoved !== undefined) return useRemoved(place);
      continue;
    }
    paths.learn(file, place);
    const result = await unlessStale(use(place));
    if (result !== undefined) return result.value;
  }
  throw new HoldfastError(ErrorCode.STALE_FILE_ID, `file ${file.fileId} is not found`);
}

async function* placesOf(compound: Compound, file: ShareFile): AsyncGenerator<Place> {
  const locate = async (fileId: string): Promise<v1.ILocateReply | null | undefined> =>
    fileId === ""
      ? { path: "" }
      : (await unlessStale(compound.call(file, { locate: { share: file.export.share, fileId } })))?.value
          .locate;
  let tried: string | null | undefined = null;
  for (let i = 0; i < LOCATES_MAX; i++) {
    const found = await locate(file.fileId);
    if (found?.removed && found.handle) yield found.handle;
    if (!found || found.removed || found.path === tried) break;
    tried = found.path;
    yield tried ?? "";
  }
  let entries = 0;
  for await (const { directoryId, name } of entriesOf(compound, file)) {
    if (++entries > ENTRIES_MAX) return;
    const directory = await locate(directoryId);
    if (directory && !directory.removed) yield childPath(directory.path ?? "", name);
  }
}

/** The names that this node remembers, and then those that any node has recorded. */
async function* entriesOf({ server }: Compound, file: ShareFile): AsyncGenerator<Entry> {
  const seen = new Set<string>();
  const recorded = server.node.nameLogOf(file.export.share).entriesOf(file.fileId);
  for (const source of [server.paths.of(file)?.entries ?? [], recorded])
    for await (const entry of source) {
      const key = `${entry.directoryId}/${entry.name}`;
      if (!seen.has(key) && (isName(entry.name) || isInSnapshot(entry.name))) yield entry;
      seen.add(key);
    }
}

function unlessStale<T>(call: Promise<T>): Promise<{ value: T } | undefined> {
  return call.then(
    (value) => ({ value }),
    (thrown: unknown) => {
      if (!hasCode(thrown, ErrorCode.STALE_FILE_ID)) throw thrown;
      return undefined;
    },
  );
}

/** Runs `use` with share and path of a name in a directory. */
export function atEntry<T>(
  compound: Compound,
  directory: ShareFile,
  name: string,
  use: (at: { share: string; path: string }, expected: v1.IExpectedFiles) => Promise<T>,
): Promise<T> {
  const { share } = directory.export;
  return atPath(compound, directory, (path) =>
    use({ share, path: childPath(path, name) }, { directoryId: directory.fileId }),
  ).catch(async (thrown: unknown) => {
    // No path leads through a file, which the file node cannot tell from a directory that has gone.
    if (hasCode(thrown, ErrorCode.STALE_FILE_ID) || hasCode(thrown, ErrorCode.OBJECT_PATH_NOT_FOUND))
      await needDirectory(compound, directory);
    throw thrown;
  });
}

/** Of a directory that the compound has just used. Null: this node has forgotten its path. */
export function directoryOf({ server, client }: Compound, file: ShareFile): Directory | null {
  const { sessionId } = client.account(file.export.principal);
  const path = file.fileId === "" ? "" : server.paths.of(file)?.path;
  return path === undefined ? null : { share: file.export.share, path, sessionId };
}

export async function needDirectory(compound: Compound, file: ShareFile): Promise<void> {
  if (!(await infoOf(compound, file)).directory) throw new NfsError("NOTDIR");
}

/** For LOOKUP, LOOKUPP and OPEN, which tell a client that it has to follow a symbolic link. */
export function symlinkOr(file: ShareFile): (thrown: unknown) => never {
  return (thrown) => {
    const isNoDirectory = thrown instanceof NfsError && thrown.status === "NOTDIR";
    throw isNoDirectory && file.info?.posix?.symlink ? new NfsError("SYMLINK") : thrown;
  };
}

export function statOf(compound: Compound, file: ShareFile, asked?: v1.IStatRequest): Promise<v1.IStatReply> {
  const { fileId, handle } = file;
  const byHandle = (handle: v1.IHandleId) => compound.call(file, { stat: { handle, ...asked } });
  const byPath = (path: string) =>
    compound.call(file, { stat: { share: file.export.share, path, ...asked }, expected: { fileId } });
  return (handle ? byHandle(handle) : atPath(compound, file, byPath, byHandle)).then(({ stat }) => {
    file.info = stat?.info ?? {};
    compound.server.paths.saw(file, file.info);
    return stat ?? {};
  });
}

export async function spaceOf(compound: Compound, file: ShareFile): Promise<v1.ISpaceReply> {
  const { fileId } = file;
  const { share } = file.export;
  const byPath = (path: string) => compound.call(file, { space: { share, path }, expected: { fileId } });
  const { space } = await atPath(compound, file, byPath, () => compound.call(file, { space: { share } }));
  return space ?? {};
}

/** It is not read again within a compound, unless that changes the file. */
export function infoOf(compound: Compound, file: ShareFile): Promise<v1.IFileInfo> {
  return file.info ? Promise.resolve(file.info) : statOf(compound, file).then(({ info }) => info ?? {});
}

/** The descriptor of an open tells these with one system call. The other fields may be wrong. */
export function sizeAndTimesOf(compound: Compound, file: ShareFile): Promise<v1.IFileInfo> {
  const handle = file.handle ?? compound.server.paths.of(file)?.handle;
  if (handle === undefined || file.info !== undefined) return infoOf(compound, file);
  return compound.call(file, { stat: { handle, sizeAndTimes: true } }).then(
    ({ stat }) => stat?.info ?? {},
    (thrown: unknown) => {
      if (!(thrown instanceof HoldfastError)) throw thrown;
      return infoOf(compound, file);
    },
  );
}

export async function lookUp(compound: Compound, directory: ShareFile, name: string): Promise<ShareFile> {
  const { stat } = await atEntry(compound, directory, name, (stat, expected) =>
    compound.call(directory, { stat, expected }),
  );
  return entryOf(compound, directory, name, stat?.info ?? {});
}

/**
 * A file whose filehandle is about to be given out. Linux looks a stale one up again, but not where it has no name, as in the
 * `O_PATH` descriptor through which tar and rsync set modes. So the next node has to know the name too.
 */
export function entryOf(
  compound: Compound,
  directory: ShareFile,
  name: string,
  info: v1.IFileInfo,
): ShareFile {
  const file = openedEntryOf(compound, directory, name, info);
  const recorded = compound.server.paths.of(file)?.recorded;
  if (recorded !== undefined) (compound.recording ??= new Set()).add(recorded);
  return file;
}

/** The same for a file that is open, which any node finds by its handle. The response does not wait: see `untilRecorded`. */
export function openedEntryOf(
  compound: Compound,
  directory: ShareFile,
  name: string,
  info: v1.IFileInfo,
): ShareFile {
  const { paths, node } = compound.server;
  // A stored response has nothing of the file but its id.
  const file = { export: directory.export, fileId: info.fileId ?? "", info: info.posix ? info : undefined };
  const path = childPath(paths.of(directory)?.path ?? "", name);
  // The directory index leaves snapshots out. Nothing moves in them, so the whole path is recorded, of a directory too.
  const isIndexed = !isInSnapshot(path);
  const entry = isIndexed ? { directoryId: directory.fileId, name } : { directoryId: "", name: path };
  const record = () => node.nameLogOf(file.export.share).append(file.fileId, entry);
  paths.learn(file, path, entry, info.directory && isIndexed ? undefined : record);
  return file;
}

/** Before a close. The node that opened the file may have died before it had recorded the name. */
export function untilRecorded(compound: Compound, file: ShareFile): Promise<unknown> {
  const recorded = () => compound.server.paths.of(file)?.recorded;
  return (
    recorded() ??
    afterwards(
      placeInParent(compound, file).then(({ directory, name }) => {
        openedEntryOf(compound, directory, name, { fileId: file.fileId });
        return recorded();
      }),
    )
  );
}

/** What goes with a change must not turn it into an error. Null: it has failed. */
export function afterwards<T>(read: Promise<T>): Promise<T | null> {
  return read.catch((thrown: unknown) => {
    if (thrown instanceof Unanswered) throw thrown;
    return null;
  });
}

export function placeInParent(
  compound: Compound,
  file: ShareFile,
): Promise<{ directory: ShareFile; name: string }> {
  const { share } = file.export;
  return atPath(compound, file, async (path) => {
    const above = parentOf(path);
    const { stat } = await compound.call(file, { stat: { share, path: above } });
    const directoryId = above === "" ? "" : (stat?.info?.fileId ?? "");
    await compound.call(file, { stat: { share, path }, expected: { fileId: file.fileId, directoryId } });
    const directory = { export: file.export, fileId: directoryId };
    compound.server.paths.learn(directory, above);
    return { directory, name: baseName(path) };
  });
}

const isName = (name: string) => !["", ".", ".."].includes(name) && !/[/\0]/.test(name);

/** component4. */
export function readName(args: XdrReader): string {
  const name = args.utf8();
  if (name === null || name === "") throw new NfsError("INVAL");
  if (Buffer.byteLength(name) > limits.nameBytesMax) throw new NfsError("NAMETOOLONG");
  if (!isName(name)) throw new NfsError("BADNAME");
  return name;
}

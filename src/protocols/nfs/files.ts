/** From filehandles to the paths that the file node works with. */
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import type { v1 } from "../../wire/index.js";
import { limits } from "../../wire/limits.js";
import type { Compound } from "./compound.js";
import type { ShareFile } from "./filehandles.js";
import { childPath } from "./paths.js";
import { hasCode, NfsError } from "./wire/status.js";
import type { XdrReader } from "./wire/xdr.js";

/** How often a file is followed that others keep renaming. */
const LOCATES_MAX = 8;

/** Where a file may be: a path, or the handle of one that was removed while it is open. */
type Place = string | v1.IHandleId;

/**
 * Runs `use` with the path of a file, and again with a newer one whenever it rejects with STALE_FILE_ID. So `use` names the file's
 * id as expected. `useRemoved` runs for a file that has no name any more, and that this client has open.
 */
export async function atPath<T>(
  compound: Compound,
  file: ShareFile,
  use: (path: string) => Promise<T>,
  useRemoved?: (handle: v1.IHandleId) => Promise<T>,
): Promise<T> {
  if (file.fileId === "") return use("");
  const { paths } = compound.server;
  const hinted = paths.of(file)?.path;
  const first = hinted === undefined ? undefined : await unlessStale(use(hinted));
  if (first !== undefined) return first.value;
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
  for (const { directoryId, name } of compound.server.paths.of(file)?.entries ?? []) {
    const directory = await locate(directoryId);
    if (directory && !directory.removed) yield childPath(directory.path ?? "", name);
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
  );
}

export async function statOf(
  compound: Compound,
  file: ShareFile,
  asked?: v1.IStatRequest,
): Promise<v1.IStatReply> {
  const { fileId, handle } = file;
  const byHandle = (handle: v1.IHandleId) => compound.call(file, { stat: { ...asked, handle } });
  const byPath = (path: string) =>
    compound.call(file, { stat: { ...asked, share: file.export.share, path }, expected: { fileId } });
  const { stat } = await (handle ? byHandle(handle) : atPath(compound, file, byPath, byHandle));
  file.info = stat?.info ?? {};
  compound.server.paths.saw(file, file.info);
  return stat ?? {};
}

/** It is not read again within a compound, unless that changes the file. */
export async function infoOf(compound: Compound, file: ShareFile): Promise<v1.IFileInfo> {
  return file.info ?? (await statOf(compound, file)).info ?? {};
}

export function lookUp(compound: Compound, directory: ShareFile, name: string): Promise<ShareFile> {
  return atEntry(compound, directory, name, async (stat, expected) => {
    const info = (await compound.call(directory, { stat, expected })).stat?.info ?? {};
    return entryOf(compound, directory, { path: stat.path, name }, info);
  });
}

/** A file whose filehandle is about to be given out. */
export function entryOf(
  { server }: Compound,
  directory: ShareFile,
  { path, name }: { path: string; name: string },
  info: v1.IFileInfo,
): ShareFile {
  const file = { export: directory.export, fileId: info.fileId ?? "", info };
  server.paths.learn(file, path, { directoryId: directory.fileId, name });
  return file;
}

/** component4. */
export function readName(args: XdrReader): string {
  const name = args.utf8();
  if (name === null || name === "") throw new NfsError("INVAL");
  if (Buffer.byteLength(name) > limits.nameBytesMax) throw new NfsError("NAMETOOLONG");
  if (name === "." || name === ".." || /[/\0]/.test(name)) throw new NfsError("BADNAME");
  return name;
}

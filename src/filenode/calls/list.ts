import type { Vfs, VfsStat } from "../../vfs/api.js";
import { openDirectory } from "../../vfs/directory.js";
import { isClientName, rejectReservedAlias } from "../../vfs/paths.js";
import { unless } from "../../vfs/names.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import type { v1 } from "../../wire/index.js";
import { folded } from "../../wire/folded.js";
import { limits } from "../../wire/limits.js";
import { access } from "../../wire/access.js";
import type { NodeCore } from "../core.js";
import { permissionsOn } from "../authorize.js";
import type { Resolved } from "../resolution.js";
import { resolve } from "../resolve.js";
import { isElsewhere } from "../files/expected.js";
import { entryInfo } from "../files/handles.js";
import { type Call, handleOf, onHandle, type Reply } from "./call.js";
import { untilObservationHolds } from "./effect.js";
import { changedMeanwhile, missing } from "./info.js";
import { fileOfStream, isRoot, streamsDirectory } from "../../wire/paths.js";
import { atPath, isFileOf } from "../files/locate.js";

type Place = Pick<Resolved, "vfs" | "share" | "path">;

/**
 * One page of a directory, by name. Files may vanish between readdir and stat: the response has the last name
 * read, so that an empty page is not the end.
 */
export async function listCall(core: NodeCore, call: Call, request: v1.IListRequest): Promise<Reply> {
  if (request.handle) {
    const handle = handleOf(call.session, request.handle);
    const { vfs, share } = handle;
    const list = async (path: string) => {
      if (request.streams) return listStreams(core, { vfs, share, path });
      const isGuarded = core.aclMode(share) !== "off";
      const opened = isGuarded ? await openExactly(call, vfs, path, handle.record) : vfs;
      return listDirectory(core, call, { vfs: opened, share, path }, request);
    };
    return onHandle(core, call, handle, request.streams ? "listStreams" : "list", () =>
      atPath(core, handle, list),
    );
  }
  if (!call.session.record.posix) return listByPath(core, call, request);
  return untilObservationHolds(core, call, () => listByPath(core, call, request));
}

async function listByPath(core: NodeCore, call: Call, request: v1.IListRequest): Promise<Reply> {
  const wanted = { use: "read", access: access.readData, allowsRoot: true } as const;
  const resolved = await resolve(core, call, request, wanted);
  // A directory that appears now has not been authorized.
  if (resolved.permissions !== null && resolved.stat === null) missing(resolved.path);
  const { share, path, stat, permissions } = resolved;
  const { posix } = call.session.record;
  if (posix && !(stat ?? missing(path)).directory)
    throw new HoldfastError(ErrorCode.NOT_A_DIRECTORY, `${path}: it is not a directory`);
  const isGuarded = stat !== null && (posix || permissions !== null);
  const vfs = isGuarded ? await openExactly(call, resolved.vfs, path, stat) : resolved.vfs;
  return listDirectory(core, call, { vfs, share, path }, request);
}

/** The share with that very directory open: another one, with other permissions, may take its name at any time. */
async function openExactly(
  call: Call,
  vfs: Vfs,
  path: string,
  { fileId = null, directory: isDirectory }: Pick<v1.IHandleRecord, "fileId" | "directory">,
): Promise<Vfs> {
  if (!isDirectory)
    throw new HoldfastError(ErrorCode.OBJECT_PATH_NOT_FOUND, `${path}: it is not a directory`);
  const directory = await openDirectory(vfs, path).catch((error: unknown) => {
    throw isElsewhere(error) ? changedMeanwhile(path) : error;
  });
  call.directories.push(directory);
  const opened = await directory.vfs.stat(path, { bare: true });
  if (opened === null || !isFileOf({ fileId }, opened)) throw changedMeanwhile(path);
  return directory.vfs;
}

/** The named streams of an open file, or of the file that an open stream belongs to. */
async function listStreams(core: NodeCore, { vfs, share, path }: Place): Promise<Reply> {
  const file = fileOfStream(path) ?? path;
  if (isRoot(file) || !core.featuresOf(share).streams) return { list: {} };
  const directory = streamsDirectory(file);
  const { names } = await vfs.list(directory, "", limits.streamsPerFileMax);
  const stats = await vfs.statAll(directory, names);
  return {
    list: { entries: stats.flatMap((stat, i) => (stat === null ? [] : [entryInfo(names[i] ?? "", stat)])) },
  };
}

async function listDirectory(
  core: NodeCore,
  call: Call,
  { vfs, share, path }: Place,
  request: v1.IListRequest,
): Promise<Reply> {
  const aclMode = core.aclMode(share);
  const permissions = aclMode === "off" ? null : await permissionsOn(core, call, { share, vfs });
  const isHiding = aclMode === "access-based";
  const entriesOf = async (names: readonly string[]): Promise<v1.IFileInfo[]> => {
    if (request.namesOnly && !isHiding && !request.names?.length) return names.map((name) => ({ name }));
    const all = await vfs.statAll(path, names);
    const stats = (await permissions?.visible(path, names, all, isHiding)) ?? all;
    const isIndexed = call.session.record.posix && !request.namesOnly;
    const shown = isIndexed ? await indexed(core, { vfs, share, path }, names, stats) : stats;
    return shown.flatMap((stat, i) => {
      const name = names[i] ?? "";
      if (stat === null) return [];
      if (request.namesOnly) return { name };
      const info = entryInfo(name, stat);
      if (stat.snapshotName) info.snapshotName = stat.snapshotName;
      return info;
    });
  };
  if (request.names?.length) {
    const entries = await entriesOf(await possibleNames(vfs, path, request.names));
    return { list: { entries } };
  }
  const limitMax = request.namesOnly && !isHiding ? limits.namesPageMax : limits.pageMax;
  const limit = Math.min(request.limit || limitMax, limitMax);
  // A client that does not use cached listings continues after its last entry: it needs one on each page but
  // the last.
  const kept = request.listing
    ? await core.listings.open(request.listing, vfs, share, path, request.entriesMax || undefined)
    : null;
  // Without a kept listing, each page that the filter empties would read the directory again.
  const containing = kept === null ? "" : folded(request.containing ?? "");
  let after = request.after ?? "";
  for (;;) {
    const { names: read, more } = kept ? kept.names.page(after, limit) : await vfs.list(path, after, limit);
    const names = containing === "" ? read : read.filter((name) => folded(name).includes(containing));
    const entries = await entriesOf(names);
    after = read.at(-1) ?? after;
    if (more && (kept === null || isHiding) && entries.length === 0) continue;
    // The last name that was read may be a hidden one.
    if (isHiding) after = entries.at(-1)?.name ?? request.after ?? "";
    if (!more && kept !== null) core.listings.close(kept.id);
    return { list: { entries, more, after, listing: kept?.id ?? 0 } };
  }
}

function below(directory: string, name: string): string {
  return directory === "" ? name : `${directory}/${name}`;
}

/** Of the names that a client has chosen, those that a listing could have. */
async function possibleNames(vfs: Vfs, directory: string, asked: readonly string[]): Promise<string[]> {
  if (asked.length > limits.pageMax)
    throw new HoldfastError(ErrorCode.LIMIT_EXCEEDED, `a listing takes at most ${limits.pageMax} names`);
  const names: string[] = [];
  for (const name of asked.filter(isClientName))
    if (await unless(ErrorCode.OBJECT_NAME_INVALID, rejectReservedAlias(vfs, below(directory, name))))
      names.push(name);
  return names;
}

/** The stats, once the directories among them can be located. One that has moved meanwhile is left out. */
async function indexed(
  core: NodeCore,
  { vfs, share, path }: Place,
  names: readonly string[],
  stats: readonly (VfsStat | null)[],
): Promise<readonly (VfsStat | null)[]> {
  const pathOf = (i: number) => below(path, names[i] ?? "");
  const directories = stats.flatMap((stat, i) => (stat?.directory ? { path: pathOf(i), stat } : []));
  const moved = await core.directoryIndexOf(share).add(vfs, directories);
  return moved.size === 0 ? stats : stats.map((stat, i) => (moved.has(pathOf(i)) ? null : stat));
}

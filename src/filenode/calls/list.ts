import type { v1 } from "../../wire/index.js";
import { folded } from "../../wire/folded.js";
import { limits } from "../../wire/limits.js";
import { access } from "../../wire/access.js";
import type { NodeCore } from "../core.js";
import { permissionsOn, resolve, type Resolved } from "../resolve.js";
import { entryInfo } from "../files/handles.js";
import { type Call, handleOf, onHandle, type Reply } from "./call.js";
import { missing } from "./info.js";
import { fileOfStream, isRoot, streamsDirectory } from "../../wire/paths.js";
import { atPath } from "../files/locate.js";

type Place = Pick<Resolved, "vfs" | "share" | "path">;

/**
 * One page of a directory, by name. Files may vanish between readdir and stat: the response has the last name
 * read, so that an empty page is not the end.
 */
export async function listCall(core: NodeCore, call: Call, request: v1.IListRequest): Promise<Reply> {
  if (request.handle) {
    const handle = handleOf(call.session, request.handle);
    const { vfs, share } = handle;
    const list = (path: string) =>
      request.streams
        ? listStreams(core, { vfs, share, path })
        : listDirectory(core, call, { vfs, share, path }, request);
    return onHandle(core, call, handle, request.streams ? "listStreams" : "list", () =>
      atPath(core, handle, list),
    );
  }
  core.admit(call.session);
  const wanted = { use: "read", access: access.readData, allowsRoot: true } as const;
  const resolved = await resolve(core, call, request, wanted);
  // A directory that appears now has not been authorized.
  if (resolved.permissions !== null && resolved.stat === null) missing(resolved.path);
  return listDirectory(core, call, resolved, request);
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
  const limit = Math.min(request.limit || limits.pageMax, limits.pageMax);
  // A client that does not use cached listings continues after its last entry: it needs one on each page but
  // the last.
  const kept = request.listing ? await core.listings.open(request.listing, vfs, share, path) : null;
  const hiding =
    core.aclMode(share) === "access-based" ? await permissionsOn(core, call, { share, vfs }) : null;
  const entries: v1.IFileInfo[] = [];
  // Without a kept listing, each page that the filter empties would read the directory again.
  const containing = kept === null ? "" : folded(request.containing ?? "");
  let after = request.after ?? "";
  for (;;) {
    const { names: read, more } = kept ? kept.names.page(after, limit) : await vfs.list(path, after, limit);
    const names = containing === "" ? read : read.filter((name) => folded(name).includes(containing));
    const all = await vfs.statAll(path, names);
    const stats = hiding === null ? all : await hiding.visible(path, names, all);
    stats.forEach((stat, i) => {
      if (stat !== null) entries.push(entryInfo(names[i] ?? "", stat));
    });
    after = read.at(-1) ?? after;
    core.admitReply(call.session);
    if (more && (kept === null || hiding !== null) && entries.length === 0) continue;
    // The last name that was read may be a hidden one.
    if (hiding !== null) after = entries.at(-1)?.name ?? request.after ?? "";
    if (!more && kept !== null) core.listings.close(kept.id);
    return { list: { entries, more, after, listing: kept?.id ?? 0 } };
  }
}

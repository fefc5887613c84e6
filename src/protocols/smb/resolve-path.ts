import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import type { v1 } from "../../wire/index.js";
import { limits } from "../../wire/limits.js";
import { baseName, SNAPSHOTS, snapshotToken, STREAMS } from "../../wire/paths.js";
import { componentsOf, decodeName, encodeName, wireName } from "./names.js";
import type { Request } from "./request.js";
import { SmbError } from "./wire/errors.js";
import { STATUS_OBJECT_NAME_INVALID, STATUS_OBJECT_NAME_NOT_FOUND } from "./wire/status.js";
import { splitStream, streamPath } from "./streams.js";
import { fileTime } from "./wire/times.js";

/**
 * The path in the share that a client means. A component with substitute characters means the name that it decodes to, unless only
 * a file with those very characters exists. Other components cost no lookup.
 */
export async function resolvePath(request: Request, name: string, timewarp?: Buffer): Promise<string> {
  const features = request.connection.server.node.featuresOf(request.tree.share?.name ?? "");
  const { file, stream } = features.streams ? splitStream(name) : { file: name, stream: "" };
  const root = timewarp === undefined ? "" : snapshotOf(timewarp, features.snapshots !== undefined);
  let path = root;
  let spelled = root;
  for (const component of checkedComponentsOf(file)) {
    // The file node has paths with these names, which SMB reaches in its own ways.
    if (component === STREAMS || component === SNAPSHOTS) throw new SmbError(STATUS_OBJECT_NAME_INVALID);
    let child = component;
    if (decodeName(component) !== component) {
      // In its stored case, or each lookup below would match all of it again.
      if (spelled !== "") spelled = (await statPath(request, spelled))?.path ?? spelled;
      child = baseName(await resolveChild(request, spelled, component));
    }
    path = childOf(path, child);
    spelled = childOf(spelled, child);
  }
  if (stream !== "" && path === root) throw new SmbError(STATUS_OBJECT_NAME_NOT_FOUND);
  return streamPath(path, stream);
}

/** The root of the snapshot that SMB2_CREATE_TIMEWARP_TOKEN names (MS-SMB2 3.3.5.9.4). */
function snapshotOf(timewarp: Buffer, hasSnapshots: boolean): string {
  const time = timewarp.length === 8 ? fileTime(timewarp.readBigUInt64LE()) : null;
  if (!hasSnapshots || !time?.ms || time.ms > LAST_MS) throw new SmbError(STATUS_OBJECT_NAME_NOT_FOUND);
  return `${SNAPSHOTS}/${snapshotToken(time.ms)}`;
}

const LAST_MS = Date.UTC(9999, 11, 31);

function checkedComponentsOf(name: string): string[] {
  // No character takes less than a byte on the storage; an escaped one takes two here and three there.
  if (name.length > 2 * limits.pathBytesMax) throw new SmbError(STATUS_OBJECT_NAME_INVALID);
  const components = componentsOf(name);
  if (components.length > limits.pathDepthMax) throw new SmbError(STATUS_OBJECT_NAME_INVALID);
  return components;
}

/** The path of what a client calls `component` in a directory. */
export async function resolveChild(request: Request, directory: string, component: string): Promise<string> {
  const decoded = childOf(directory, decodeName(component));
  const literal = childOf(directory, component);
  if (decoded === literal || (await statPath(request, literal)) === null) return decoded;
  return (await statPath(request, decoded)) === null ? literal : decoded;
}

/** The name for a listing: one that `resolveChild` takes back to this very entry. */
export async function listedName(request: Request, directory: string, name: string): Promise<string> {
  const listed = wireName(name);
  const decoded = decodeName(listed);
  if (decoded === name) return listed;
  return (await statPath(request, childOf(directory, decoded))) === null ? listed : encodeName(name);
}

/** Null where nothing has this path. */
export async function statPath(
  request: Request,
  path: string,
  needsAccess = 0,
): Promise<v1.IFileInfo | null> {
  try {
    const share = request.tree.share?.name ?? "";
    const { stat } = await request.call({ stat: { share, path, ignoreCase: true, needsAccess } });
    return stat?.info ?? null;
  } catch (thrown) {
    if (ABSENT.has(HoldfastError.from(thrown).code)) return null;
    throw thrown;
  }
}

const ABSENT: ReadonlySet<ErrorCode> = new Set([
  ErrorCode.OBJECT_NAME_NOT_FOUND,
  ErrorCode.OBJECT_PATH_NOT_FOUND,
  ErrorCode.OBJECT_NAME_INVALID,
  ErrorCode.NOT_A_DIRECTORY,
]);

function childOf(directory: string, name: string): string {
  return directory === "" ? name : `${directory}/${name}`;
}

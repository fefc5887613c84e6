import { ErrorCode, type ErrorExtras, HoldfastError } from "../wire/errors.js";
import { limits } from "../wire/limits.js";
import type { Vfs } from "./api.js";
import { shorten, utf8Bytes } from "../wire/text.js";

export { baseName, parentOf } from "../wire/paths.js";

/** Names that begin so belong to Holdfast itself: never shown to a client and rejected in its paths. */
export const RESERVED_PREFIX = ".holdfast";

/** The directory below a share's root in which effects in flight keep their temporary names (semantics.md C4). */
export const EFFECTS_DIRECTORY = ".holdfast";

/** Followed by a node's name: the directory for that node's temporary names. */
export const NODE_DIRECTORY_PREFIX = `${EFFECTS_DIRECTORY}/node-`;

export function isNodeDirectory(path: string): boolean {
  return path.startsWith(NODE_DIRECTORY_PREFIX) && !path.includes("/", NODE_DIRECTORY_PREFIX.length);
}

const LOOKS_RESERVED = /(?:^|\/)\.h.{7}(?:$|[-/])/iu;
const LONE_SURROGATE = /\p{Surrogate}/u;

function invalid(path: string, why: string, extras?: ErrorExtras): HoldfastError {
  return new HoldfastError(
    ErrorCode.OBJECT_NAME_INVALID,
    `path ${JSON.stringify(shorten(path, 120))} ${why}`,
    {
      next: 'name it relative to the share, parts separated by "/"',
      ...extras,
    },
  );
}

function tooLong(path: string, why: string): HoldfastError {
  return invalid(path, why, {
    errno: "ENAMETOOLONG",
    next: "use shorter names, or move a directory above it up",
  });
}

/**
 * Splits a client's path into its components; the empty path is the share's root. Throws OBJECT_NAME_INVALID for
 * everything that could leave the share or could not be a name: absolute, empty, "." and ".." parts, NUL, text that has
 * no UTF-8 form, parts or paths beyond the limits, names that Holdfast keeps for itself.
 */
export function clientPath(path: string): readonly string[] {
  if (path.length > limits.pathBytesMax) throw tooLong(path, `is longer than ${limits.pathBytesMax} bytes`);
  if (path === "") return [];
  if (path.startsWith("/")) throw invalid(path, "is absolute");
  checkText(path);
  const components = path.split("/", limits.pathDepthMax + 1);
  if (components.length > limits.pathDepthMax)
    throw tooLong(path, `has more than ${limits.pathDepthMax} parts`);
  for (const component of components) checkComponent(path, component);
  return components;
}

/** Like `clientPath`, and the root itself is rejected: for operations that need a name to work on. */
export function clientName(path: string): readonly string[] {
  const components = clientPath(path);
  if (components.length === 0) throw invalid(path, "names the share itself");
  return components;
}

/** True for a single component that a client may use. */
export function isClientName(name: string): boolean {
  try {
    return clientPath(name).length === 1;
  } catch {
    return false;
  }
}

function checkText(path: string): void {
  if (path.includes("\0")) throw invalid(path, "contains a NUL character");
  if (LONE_SURROGATE.test(path)) throw invalid(path, "is not valid UTF-8");
  if (utf8Bytes(path) > limits.pathBytesMax)
    throw tooLong(path, `is longer than ${limits.pathBytesMax} bytes`);
}

function checkComponent(path: string, component: string): void {
  if (component === "") throw invalid(path, "has an empty part");
  if (component === "." || component === "..") throw invalid(path, `has a part "${component}"`);
  if (component.length > limits.nameBytesMax || utf8Bytes(component) > limits.nameBytesMax)
    throw tooLong(path, `has a part longer than ${limits.nameBytesMax} bytes`);
  if (component.startsWith(RESERVED_PREFIX))
    throw invalid(path, `has a part that begins with "${RESERVED_PREFIX}", which Holdfast keeps for itself`);
}

/** False for nearly all paths, for which `rejectReservedAlias` has nothing to ask the storage. */
export function mayBeReservedAlias(path: string): boolean {
  return LOOKS_RESERVED.test(path);
}

/** On case-insensitive storage, `.HOLDFAST` leads into `.holdfast`: rejects such a path where it does. */
export async function rejectReservedAlias(vfs: Pick<Vfs, "stat">, path: string): Promise<void> {
  const parts = path.split("/");
  for (const [i, part] of parts.entries()) {
    // The exact form is valid here only where it names a snapshot.
    if (!LOOKS_RESERVED.test(part) || part.startsWith(RESERVED_PREFIX)) continue;
    const idOf = async (name: string) => {
      const stat = await vfs.stat([...parts.slice(0, i), name].join("/")).catch((error: unknown) => {
        if (HoldfastError.from(error).code !== ErrorCode.OBJECT_PATH_NOT_FOUND) throw error;
        return null;
      });
      return stat?.fileId;
    };
    const own = await idOf(RESERVED_PREFIX + part.slice(RESERVED_PREFIX.length).toUpperCase().toLowerCase());
    if (own !== undefined && own === (await idOf(part)))
      throw invalid(path, `has a case variant of "${EFFECTS_DIRECTORY}", which Holdfast reserves`);
  }
}

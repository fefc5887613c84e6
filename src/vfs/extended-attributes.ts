import { constants } from "node:os";
import { errnoOf } from "../wire/errno.js";
import { systemCall } from "./system-call.js";

/** Where Holdfast keeps a security descriptor, and where Samba does by default. Only root can write the latter. */
export const NTACL = "user.NTACL";
export const SAMBA_NTACL = "security.NTACL";

/** The most that Linux keeps in one attribute, and in the list of their names. */
const BYTES_MAX = 65_536;
const XATTR_CREATE = 1;

/**
 * The calls of xattr(7), which Node lacks. Names are bytes, written as Latin-1. Failures are thrown as `node:fs` throws them, with
 * the errno's name in `code`. Storage without extended attributes has none to get, list or remove.
 */
export interface ExtendedAttributes {
  /** Null: it has none of that name. */
  get(path: string, name: string, bytesMax?: number): Promise<Buffer | null>;
  /** The same without following a link. */
  getOwn(path: string, name: string, bytesMax?: number): Promise<Buffer | null>;
  /** These two again, for a worker thread. */
  getSync(path: string, name: string, bytesMax: number): Buffer | null;
  getOwnSync(path: string, name: string, bytesMax: number): Buffer | null;
  /** False where the storage of `path` has no `user.` attributes at all, or none like `name`. */
  areKept(path: string, name?: string): Promise<boolean>;
  list(path: string): Promise<string[]>;
  /** `onlyNew`: fails with EEXIST if the file has one of that name. */
  set(path: string, name: string, value: Buffer, onlyNew?: boolean): Promise<void>;
  remove(path: string, name: string): Promise<void>;
}

let loaded: Promise<ExtendedAttributes | null> | undefined;

/** Null where the optional package `koffi` is not installed. */
export function extendedAttributes(): Promise<ExtendedAttributes | null> {
  loaded ??= systemCalls().catch(() => null);
  return loaded;
}

/** True for the failure of storage that keeps no such attribute. */
export function isUnsupported(error: unknown): boolean {
  return errnoOf(error) === "ENOTSUP" || errnoOf(error) === "ENOSYS";
}

/** Most files lack the attribute that is asked for: no Error is built for that. */
const ABSENT: ReadonlySet<number> = new Set([
  constants.errno.ENODATA,
  constants.errno.ENOTSUP,
  constants.errno.ENOSYS,
]);

/** `result` is a length, or minus the errno. */
function filled(buffer: Buffer, result: number, call: string): Buffer | null {
  if (result >= 0) return buffer.subarray(0, result);
  if (ABSENT.has(-result)) return null;
  throw systemError(-result, call);
}

function systemError(errno: number, call: string): Error {
  const [code = `errno ${errno}`] =
    Object.entries(constants.errno).find(([, value]) => value === errno) ?? [];
  return Object.assign(new Error(`${code}: ${call}`), { code, errno: -errno });
}

async function systemCalls(): Promise<ExtendedAttributes> {
  const { default: koffi } = await import("koffi");
  const bind = (name: string, result: string, ...types: string[]) =>
    systemCall(name, result, ["const char *", ...types]);
  const get = await bind("getxattr", "int64_t", "void *", "void *", "size_t");
  const getOwn = await bind("lgetxattr", "int64_t", "void *", "void *", "size_t");
  const list = await bind("listxattr", "int64_t", "void *", "size_t");
  const set = await bind("setxattr", "int", "void *", "void *", "size_t", "int");
  const remove = await bind("removexattr", "int", "void *");
  const bytesOf = (name: string) => Buffer.from(`${name}\0`, "latin1");
  const getBy =
    (call: typeof get) =>
    (path: string, name: string, bytesMax = BYTES_MAX) => {
      // Only what the call has filled is returned.
      const value = Buffer.allocUnsafe(bytesMax);
      return call(path, bytesOf(name), value, bytesMax).then((result) => filled(value, result, "getxattr"));
    };
  const getSyncBy = (symbol: string) => {
    const call = koffi.load(null).func(`int64_t ${symbol}(const char *, void *, void *, size_t)`);
    return (path: string, name: string, bytesMax: number) => {
      const value = Buffer.alloc(bytesMax);
      const length = Number(call(path, bytesOf(name), value, bytesMax));
      return filled(value, length < 0 ? -koffi.errno() : length, "getxattr");
    };
  };
  return {
    get: getBy(get),
    getOwn: getBy(getOwn),
    getSync: getSyncBy("getxattr"),
    getOwnSync: getSyncBy("lgetxattr"),
    async areKept(path, name = NTACL) {
      const errno = -(await get(path, bytesOf(name), null, 0));
      return errno !== constants.errno.ENOTSUP && errno !== constants.errno.ENOSYS;
    },
    async list(path) {
      const buffer = Buffer.allocUnsafe(BYTES_MAX);
      const names = filled(buffer, await list(path, buffer, BYTES_MAX), "listxattr");
      return names?.toString("latin1").split("\0").slice(0, -1) ?? [];
    },
    async set(path, name, value, onlyNew = false) {
      const result = await set(path, bytesOf(name), value, value.length, onlyNew ? XATTR_CREATE : 0);
      if (result < 0) throw systemError(-result, "setxattr");
    },
    async remove(path, name) {
      const result = await remove(path, bytesOf(name));
      if (result < 0 && !ABSENT.has(-result)) throw systemError(-result, "removexattr");
    },
  };
}

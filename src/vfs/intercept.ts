import type { Vfs, VfsFile } from "./api.js";
import { openDirectory } from "./directory.js";
import { type CallKind, forwardingVfs } from "./routed-vfs.js";

/** One call into a share. */
export interface VfsCall {
  readonly kind: CallKind;
  readonly path: string;
  /** It goes through a descriptor that is open already. */
  readonly isOpen: boolean;
}

/** Runs a call, now or later, or throws in its place. */
export type Interceptor = <T>(call: VfsCall, run: () => Promise<T>) => Promise<T>;

/** The same share, with every call on it, its files and its open directories going through `around`. */
export function interceptVfs(vfs: Vfs, around: Interceptor): Vfs {
  const intercepted = forwardingVfs(
    (path, kind, use) => around({ kind, path, isOpen: false }, () => use(vfs, path)),
    undefined,
    (path, file) => interceptFile(file, (kind, run) => around({ kind, path, isOpen: true }, run)),
  );
  if (vfs.nodeDirectory) intercepted.nodeDirectory = () => vfs.nodeDirectory?.() ?? "";
  if (vfs.openDirectory)
    intercepted.openDirectory = async (path) => {
      const directory = await around({ kind: "lookup", path, isOpen: false }, () => openDirectory(vfs, path));
      return { vfs: interceptVfs(directory.vfs, around), close: directory.close };
    };
  return intercepted;
}

export function interceptFile(
  file: VfsFile,
  around: <T>(kind: CallKind, run: () => Promise<T>) => Promise<T>,
): VfsFile {
  const { cached, sparse, label } = file;
  return {
    cached: cached && {
      read: (offset, length) => around("read", () => cached.read(offset, length)),
      drop: () => around("read", () => cached.drop()),
    },
    sparse: sparse && {
      punchHole: (range) => around("change", () => sparse.punchHole(range)),
      reserve: (length) => around("change", async () => sparse.reserve?.(length)),
      ...(sparse.allocate && { allocate: (range) => around("change", async () => sparse.allocate?.(range)) }),
      dataRanges: (within, limit) => around("read", () => sparse.dataRanges(within, limit)),
    },
    read: (offset, length) => around("read", () => file.read(offset, length)),
    write: (offset, data) => around("change", () => file.write(offset, data)),
    truncate: (size) => around("change", () => file.truncate(size)),
    setAttributes: (attributes) => around("change", () => file.setAttributes(attributes)),
    sync: () => around("sync", () => file.sync()),
    stat: (options) => around("lookup", () => file.stat(options)),
    label: label && ((attributes) => around("change", () => label.call(file, attributes))),
    close: () => around("close", () => file.close()),
  };
}

import type { OpenDirectory, SpecialType, Vfs } from "./api.js";
import { ErrorCode, HoldfastError } from "../wire/errors.js";

/** Opens a directory of any share. The root is always open, and a share without directory handles walks at each call. */
export function openDirectory(vfs: Vfs, path: string): Promise<OpenDirectory> {
  if (path === "" || vfs.openDirectory === undefined) return Promise.resolve({ vfs, close: () => {} });
  return vfs.openDirectory(path);
}

/** Throws NOT_SUPPORTED where the storage keeps no descriptors: that must not pass for a file without one. */
export function readDescriptor(vfs: Vfs, path: string): Promise<Uint8Array | null> {
  if (vfs.descriptor !== undefined) return vfs.descriptor(path);
  return Promise.reject(
    new HoldfastError(ErrorCode.NOT_SUPPORTED, "the storage of this share cannot keep ACLs"),
  );
}

/** Throws NOT_SUPPORTED where the storage has no symbolic links. */
export function makeSymlink(vfs: Vfs, path: string, target: string): Promise<void> {
  return vfs.symlink?.(path, target) ?? lacks("symbolic links");
}

export function readLink(vfs: Vfs, path: string): Promise<string> {
  return vfs.readLink?.(path) ?? lacks("symbolic links");
}

export function mknod(vfs: Vfs, path: string, type: SpecialType): Promise<void> {
  return vfs.mknod?.(path, type) ?? lacks("FIFOs and sockets");
}

function lacks(what: string): Promise<never> {
  return Promise.reject(
    new HoldfastError(ErrorCode.NOT_SUPPORTED, `the storage of this share has no ${what}`),
  );
}

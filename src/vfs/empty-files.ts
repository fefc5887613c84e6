import { ErrorCode, HoldfastError } from "../wire/errors.js";
import { LOCKS_DIRECTORY } from "../wire/named-locks.js";
import type { Vfs, VfsStat } from "./api.js";

function statOf(path: string): VfsStat | null {
  const directory = path === "" || path === LOCKS_DIRECTORY;
  if (!directory && !path.startsWith(`${LOCKS_DIRECTORY}/`)) return null;
  const times = { modifiedMs: 0, modifiedTicks: 0, createdMs: 0, createdTicks: 0 };
  return { fileId: `/${path}`, directory, size: 0, readOnly: false, linkCount: 1, mode: 0o777, ...times };
}

function rejected(): Promise<never> {
  return Promise.reject(
    new HoldfastError(ErrorCode.ACCESS_DENIED, "the built-in share is for named locks alone"),
  );
}

/** The built-in share, for the handles that holders have kept since cluster version 13. Every lock file exists and is empty, so all nodes agree on it without any storage. */
export const emptyFiles: Vfs = {
  stat: async (path) => statOf(path),
  statAll: async (path, names) => names.map((name) => statOf(path === "" ? name : `${path}/${name}`)),
  list: async () => ({ names: [], more: false }),
  async *names() {},
  unlisted: async () => [],
  open: rejected,
  create: rejected,
  link: rejected,
  rename: rejected,
  unlink: rejected,
  makeDirectory: rejected,
  removeDirectory: rejected,
  syncDirectory: rejected,
  setAttributes: rejected,
  adopt: rejected,
  copy: rejected,
  space: rejected,
};

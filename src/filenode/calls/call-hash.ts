import { crc32 } from "node:zlib";
import { baseName } from "../../vfs/paths.js";
import type { v1 } from "../../wire/index.js";
import { kindOf } from "./target.js";

/** The fields in which a repeat may differ, as in `state/steps/identity.ts`. */
const MAY_DIFFER = new Set(["context", "volatile", "handleId", "lease", "failImmediately", "omitHeld"]);

/**
 * Tells two calls under one request id apart, also if one of them has made no command. Slots store the hash, so a request keeps its
 * hash in later releases.
 */
export function hashOfCall(request: v1.IFileRequest): number {
  const kind = kindOf(request);
  if (!kind) return 0;
  const { expected, [kind]: body } = request;
  return add(crc32(kind), expected ? byIds(body ?? {}, expected) : body);
}

/** A call that expects file ids is repeated with the paths that those files have now. */
function byIds(body: object, expected: v1.IExpectedFiles): object {
  const { path, targetPath } = body as v1.IRenameRequest;
  return {
    ...body,
    expected,
    path: expected.directoryId ? baseName(path ?? "") : expected.fileId ? "" : path,
    targetPath: expected.targetDirectoryId ? baseName(targetPath ?? "") : targetPath,
  };
}

/** A field with its default counts as absent, as on the wire. */
function add(hash: number, value: unknown): number {
  if (value instanceof Uint8Array) return crc32(value, hash);
  if (typeof value !== "object" || value === null) return crc32(String(value), hash);
  return Object.entries(value)
    .filter(([name, field]) => field && field.length !== 0 && !MAY_DIFFER.has(name))
    .sort(([a], [b]) => (a < b ? -1 : 1))
    .reduce((sum, [name, field]) => add(crc32(`;${name}=`, sum), field), hash);
}

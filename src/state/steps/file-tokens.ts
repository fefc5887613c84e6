// A file remembers the greatest fencing token with which it was opened for writing (semantics.md D3), until it is deleted.

import type { Decoded } from "../../wire/decoded.js";
import { ErrorCode } from "../../wire/errors.js";
import type { v1 } from "../../wire/index.js";
import { limits } from "../../wire/limits.js";
import { FENCE_INSTANCE } from "../../wire/named-locks.js";
import { sameBytes } from "../../wire/same-bytes.js";
import { FileTokenRow } from "../tables/file-tokens.js";
import type { HandleRow } from "../tables/handle-row.js";
import { fail, type Tx } from "../tx.js";
import type { Problem } from "../validate.js";
import { mayAppend } from "./write-barriers.js";

function tokenOf(tx: Tx, instance: v1.IAppInstance | null | undefined): number | null {
  if (!instance?.hasVersion || !tx.has("fileTokens") || !sameBytes(instance.id, FENCE_INSTANCE)) return null;
  return instance.versionLow ?? 0;
}

/** Why an open may not have the file with its token. */
export function tokenProblem(tx: Tx, { appInstance, share, path }: Decoded<v1.IOpenHandle>): Problem {
  const token = tokenOf(tx, appInstance);
  if (token === null) return null;
  const { fileTokens } = tx.store;
  const known = fileTokens.at(share, path);
  if (known === undefined && fileTokens.size >= limits.fileTokensMax)
    return fail(ErrorCode.LIMIT_EXCEEDED, `at most ${limits.fileTokensMax} files remember a fencing token`, {
      next: "delete fenced files that are no longer needed",
    });
  if (known === undefined || token >= known.token) return null;
  return fail(
    ErrorCode.FILE_FORCED_CLOSED,
    `${share}:${path} was opened with fencing token ${known.token}, which is greater than ${token}`,
    { next: "take the lock again, and use its new token" },
  );
}

/** A handle has been opened. */
export function rememberToken(tx: Tx, handle: HandleRow): void {
  const token = tokenOf(tx, handle.extras?.appInstance);
  if (token !== null && mayAppend(handle)) raise(tx, handle.share, handle.path, token);
}

/** A file or a directory was renamed. A file that it replaces leaves its token, as one that is overwritten does. */
export function moveTokens(tx: Tx, share: string, from: string, to: string): void {
  if (from === to) return;
  for (const { path, token } of forgetTokens(tx, share, from))
    raise(tx, share, to + path.slice(from.length), token);
}

/** A file or a directory was deleted. Returns what it had. */
export function forgetTokens({ store }: Tx, share: string, path: string): FileTokenRow[] {
  const rows = store.fileTokens.size === 0 ? [] : store.fileTokens.within(share, path);
  for (const row of rows) {
    store.fileTokens.remove(row);
    store.drop(row);
  }
  return rows;
}

function raise({ store }: Tx, share: string, path: string, token: number): void {
  const known = store.fileTokens.at(share, path);
  if (known !== undefined && known.token >= token) return;
  const row = known ?? new FileTokenRow(share, path, token);
  if (known === undefined) store.fileTokens.add(row);
  row.token = token;
  store.touch(row);
}

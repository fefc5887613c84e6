// Linux sends mkdir, rename, link, unlink and rmdir as compounds on handles without a create guid. Their replay (MS-SMB2 2.2.1.2,
// SMB2_FLAGS_REPLAY_OPERATION) runs like a new request, and fails if the first run was done. Only then is the cluster asked
// whether this client has caused that failure itself (semantics.md B7).

import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import { v1 } from "../../wire/index.js";
import type { Request } from "./request.js";
import { DELETE } from "./wire/create.js";

const { EFFECT_CREATE, EFFECT_DELETE, EFFECT_LINK, EFFECT_RENAME } = v1.EffectKind;

/** The result of a create. */
export interface Created {
  readonly reply: v1.IOpenReply;
  /** As in `Open`. */
  readonly gone: v1.INameChangeRecord | null;
}

/** Gives a failed replay the result of its first run, or rethrows its error. */
export async function replayedCreate(
  request: Request,
  open: v1.IOpenRequest,
  error: unknown,
): Promise<Created> {
  // With a create guid the state has told already whether it is a replay.
  if (!request.replay || open.createGuid) throw error;
  const { code } = HoldfastError.from(error);
  const path = open.path ?? "";
  if (code === ErrorCode.OBJECT_NAME_COLLISION) {
    if ((await lastChange(request, path))?.kind !== EFFECT_CREATE) throw error;
    const again = { ...open, disposition: v1.Disposition.OPEN };
    // If this fails, as on the share mode of a first handle that is still open, the collision stands.
    const { open: reply } = await request
      .call({ open: again }, { once: true, waits: true, replay: false })
      .catch(() => Promise.reject(error));
    return { reply: { ...reply, createAction: v1.CreateAction.CREATED }, gone: null };
  }
  // The rest of its compound says what the file was opened for.
  if (request.header.NextCommand === 0 || ((open.desiredAccess ?? 0) & DELETE) === 0) throw error;
  // A file that other clients have open is deleted when they close it.
  if (code !== ErrorCode.OBJECT_NAME_NOT_FOUND && code !== ErrorCode.DELETE_PENDING) throw error;
  const done = await lastChange(request, path);
  if (done?.kind === EFFECT_DELETE || (done?.kind === EFFECT_RENAME && !open.deleteOnClose))
    return withoutHandle(open, done);
  throw error;
}

/** Returns if a link has failed only because its first run was done; else throws its error again. */
export async function replayedLink(request: Request, targetPath: string, error: unknown): Promise<void> {
  const collides = request.replay && HoldfastError.from(error).code === ErrorCode.OBJECT_NAME_COLLISION;
  if (!collides || (await lastChange(request, targetPath))?.kind !== EFFECT_LINK) throw error;
}

async function lastChange(request: Request, path: string): Promise<v1.INameChangeRecord | null> {
  if (path === "") return null;
  const { resolve } = await request.call({ resolve: { share: request.tree.share?.name ?? "", path } });
  return resolve?.change ?? null;
}

function withoutHandle(open: v1.IOpenRequest, gone: v1.INameChangeRecord): Created {
  const handle = { persistent: open.handleId ?? null, volatile: 0 };
  return { reply: { handle, kind: v1.HandleKind.PLAIN, grantedAccess: DELETE }, gone };
}

import { FILE_REQUESTS } from "../../access/table.js";
import type { v1 } from "../../wire/index.js";
import { idKey } from "../ids.js";
import type { OpenHandle, OwnedSession, SessionChannel } from "../sessions/sessions.js";

export type Kind = keyof typeof FILE_REQUESTS;

const KINDS = Object.keys(FILE_REQUESTS) as Kind[];

/** What a request is about. Share and path are absent where it names none, or a handle that is not open. */
export interface Target {
  readonly kind: Kind;
  readonly share?: string | undefined;
  readonly path?: string | undefined;
  readonly handle?: OpenHandle;
  /** Of a handle that the state does not have. */
  readonly key?: string;
}

interface Naming {
  readonly handle?: v1.IHandleId | null;
  readonly share?: string | null;
  readonly path?: string | null;
}

export function kindOf(request: v1.IFileRequest): Kind | undefined {
  return KINDS.find((each) => request[each]);
}

/** The handle that a request names, if any. */
export function handleIdOf(request: v1.IFileRequest): Uint8Array | null {
  const kind = kindOf(request);
  return (kind && (request[kind] as Naming).handle?.persistent) ?? null;
}

/** Null: the request has no body that this node knows. */
export function targetOf(
  session: OwnedSession,
  { unloggedReads }: Pick<SessionChannel, "unloggedReads">,
  request: v1.IFileRequest,
): Target | null {
  const kind = kindOf(request);
  if (kind === undefined) return null;
  const { handle: id, share, path } = request[kind] as Naming;
  // The handle of a put only keeps its own locks out of the way.
  if (!id || kind === "put") return { kind, share: share || undefined, path: path ?? "" };
  const key = idKey(id.persistent);
  const handle = session.handles.get(key);
  if (handle !== undefined) return { kind, share: handle.share, path: handle.path, handle };
  const seen = session.attributeHandles.get(key);
  if (seen !== undefined) return { kind, share: seen.share, path: seen.info.path ?? "", key };
  const read = unloggedReads.get(key);
  return { kind, share: read?.request.share ?? undefined, path: read?.path };
}

import type { HandleRecord, LeaseRecord, StateView } from "../state/index.js";
import { ErrorCode, errorDetail } from "../wire/errors.js";
import { v1 } from "../wire/index.js";
import { hex } from "../wire/format.js";
import { isBelow, parentOf, streamsDirectory } from "../wire/paths.js";
import { sameBytes } from "../wire/same-bytes.js";
import { entryPage } from "./entry-pages.js";
import { keyCounts, keyGroupProblem } from "./key-checks.js";

/**
 * Answers a query from the local state, which is as fresh as `revision` says. The response belongs to the asker: nothing in
 * it changes when the state does. A file node beside its coordinator gets it without a wire in between, and keeps sessions
 * and effects from it to compare later events with.
 */
export function respondToQuery(query: v1.IStateQuery, state: StateView, revision: number): v1.IStateAnswer {
  const response = liveResponse(query, state, revision);
  if (response.sessions) response.sessions = copies(response.sessions);
  if (response.effects) response.effects = copies(response.effects);
  if (response.pending) response.pending = copies(response.pending);
  if (response.nodes) response.nodes = copies(response.nodes);
  if (response.members) response.members = copies(response.members);
  if (response.operations) response.operations = copies(response.operations);
  if (response.cluster) response.cluster = { ...response.cluster };
  return response;
}

function copies<T extends object>(records: readonly T[]): T[] {
  return records.map((record) => ({ ...record }));
}

// Small records are the state's own.
function liveResponse(query: v1.IStateQuery, state: StateView, revision: number): v1.IStateAnswer {
  if (query.sessionId) return sessionResponse(state, Number(query.sessionId), revision);
  if (query.handleId && query.handleId.length > 0) return handleResponse(state, query.handleId, revision);
  if (query.preview) return { revision, preview: state.previewOpen(query.preview) };
  if (query.reclaim) return { revision, preview: state.previewReclaim(query.reclaim) };
  if (query.changedBy?.length) return { revision, listingCached: state.isListingCached(query.changedBy) };
  if (query.fileOf?.length) return { revision, deletePending: state.isDeletePending(query.fileOf) };
  if (query.posixHandle?.length) return { revision, preview: state.posixHandle(query.posixHandle) };
  if (query.lock) return { revision, conflict: state.testLock(query.lock) };
  if (query.key) {
    const error = keyGroupProblem(state, query);
    return error === null ? keyResponse(state, query.key, query.entries, revision) : { revision, error };
  }
  if (query.file) return fileResponse(state, query.file, revision);
  if (query.nodes)
    return {
      revision,
      nodes: [...state.nodes()],
      members: [...state.members()],
      keyCounts: keyCounts(state),
    };
  if (query.owned) return ownedResponse(state, query.owned, revision);
  if (query.slot) return slotResponse(state, query.slot, revision);
  if (query.effects) {
    const { share, directory } = query.effects;
    const isDelegated = !!share && state.isDelegated(share, `${directory ?? ""}/`);
    return { revision, effects: effectsAt(state, query.effects), ...(isDelegated && { delegated: true }) };
  }
  if (query.cluster) return { revision, cluster: state.cluster(), members: [...state.members()] };
  if (query.operation) return operationResponse(state, query.operation, revision);
  if (query.handlesAwaiting?.length)
    return { revision, handles: [...state.handlesAwaiting(query.handlesAwaiting)] };
  if (query.nameChangesBy?.length)
    return { revision, nameChanges: [...state.nameChangesBy(query.nameChangesBy)] };
  return { revision, error: errorDetail(ErrorCode.INVALID_ARGUMENT, "the query has no body") };
}

function effectsAt(state: StateView, { share, directory, sessionId }: v1.IEffectsQuery): v1.IEffectRecord[] {
  const all = sessionId ? state.effectsOfSession(sessionId) : [...state.effects()];
  if (!share) return all;
  const at = directory ?? "";
  const meets = (path: string) =>
    path !== "" && (isBelow(path, at) ? parentOf(path) === at : path === at || isBelow(at, path));
  return all.filter((effect) => effect.share === share && (meets(effect.path) || meets(effect.targetPath)));
}

function operationResponse(state: StateView, id: string, revision: number): v1.IStateAnswer {
  for (const operation of state.operations())
    if (operation.id === id) return { revision, operations: [operation] };
  return { revision, error: errorDetail(ErrorCode.UNKNOWN_OPERATION, `there is no operation ${id}`) };
}

/** All that a new owner of the session has to know. */
function sessionResponse(state: StateView, id: number, revision: number): v1.IStateAnswer {
  const session = state.session(id);
  if (session === undefined)
    return { revision, error: errorDetail(ErrorCode.UNKNOWN_SESSION, `there is no session ${id}`) };
  const handles = [...state.handlesOfSession(id)];
  const own = new Set(handles.map((handle) => hex(handle.id)));
  const files = new Map<string, HandleRecord>();
  for (const handle of handles) files.set(`${handle.share}\0${handle.fileId || handle.path}`, handle);
  const locks: v1.IFileLock[] = [];
  for (const { share, fileId, path } of files.values())
    for (const lock of [
      ...fileLocks(state, share, fileId || path || ""),
      // Announced locks too: their grant does not wait for a node that begins to serve the file only now.
      ...state.preparingLocks(share, fileId),
    ])
      if (!own.has(hex(lock.handleId))) locks.push(lock);
  return {
    revision,
    sessions: [session],
    handles,
    leases: leasesOf(state, handles),
    effects: state.effectsOfSession(id),
    pending: [...state.pending()].filter((pending) => pending.sessionId === id),
    locks,
  };
}

/** Those that the handles hold, each once. */
export function leasesOf(state: StateView, handles: readonly HandleRecord[]): LeaseRecord[] {
  const leases = new Map<string, LeaseRecord>();
  for (const { clientGuid, leaseKey } of handles) {
    if (leaseKey.length === 0) continue;
    const name = hex(clientGuid) + hex(leaseKey);
    const lease = leases.has(name) ? undefined : state.lease(clientGuid, leaseKey);
    if (lease !== undefined) leases.set(name, lease);
  }
  return [...leases.values()];
}

function handleResponse(state: StateView, id: Uint8Array, revision: number): v1.IStateAnswer {
  const handle = state.handle(id);
  if (handle === undefined)
    return { revision, error: errorDetail(ErrorCode.UNKNOWN_HANDLE, `there is no handle ${hex(id)}`) };
  const session = state.session(handle.sessionId);
  return { revision, handles: [handle], sessions: session === undefined ? [] : [session] };
}

function keyResponse(
  state: StateView,
  key: string,
  entries: v1.IEntriesQuery | null | undefined,
  revision: number,
): v1.IStateAnswer {
  const record = state.key(key);
  if (record === undefined)
    return { revision, error: errorDetail(ErrorCode.UNKNOWN_KEY, `there is no key ${key}`) };
  const page = entries && entryPage(state, key, entries.from ?? "");
  return { revision, keys: [record], effects: state.effectsOfKey(key), ...page };
}

function fileResponse(state: StateView, file: v1.IFileQuery, revision: number): v1.IStateAnswer {
  const share = file.share ?? "";
  const path = file.path ?? "";
  if (file.deleterGuid?.length)
    return { revision, deletePending: isDeletedBy(state, share, path, file.deleterGuid) };
  return {
    revision,
    ...(file.reader
      ? { obstructed: state.obstructsReader(share, path, file.reader) }
      : holdersOf(state, share, path)),
    ...(file.name && state.isDelegated(share, file.name) ? { delegated: true } : {}),
    effects: [...state.effects()].filter(
      (effect) =>
        effect.share === share &&
        (effect.fileId === path ||
          effect.path === path ||
          concerns(effect, file.name ?? "") ||
          (!file.reader && mayMove(effect, path))),
    ),
  };
}

/** Whether the file is delete pending because this client has asked for that. */
function isDeletedBy(state: StateView, share: string, path: string, client: Uint8Array): boolean {
  const marked = [
    ...[...state.handlesOfFile(share, path)].filter(({ deleteOnCloseSet }) => deleteOnCloseSet),
    ...[...state.handlesBelow(share, streamsDirectory(path))].filter(({ deletes }) => deletes),
  ];
  return marked.some(({ deleterGuid, clientGuid }) => sameBytes(deleterGuid ?? clientGuid, client));
}

/** A POSIX session renames above open files, and over them. */
function mayMove({ posix, directory, targetPath, targetFileId }: v1.IEffectRecord, fileId: string): boolean {
  return !!posix && !!targetPath && (!!directory || targetFileId === fileId);
}

function holdersOf(state: StateView, share: string, file: string): v1.IStateAnswer {
  const handles = [...state.handlesOfFile(share, file)];
  return { handles, locks: fileLocks(state, share, file), leases: leasesOf(state, handles) };
}

/** A create has no file id before its outcome, but its client may have the handle already. */
function concerns({ kind, path, early }: v1.IEffectRecord, name: string): boolean {
  if (name === "") return false;
  if (kind === v1.EffectKind.EFFECT_HOLD) return !path || name.startsWith(`${path}/`);
  return early === true && path === name;
}

function fileLocks(state: StateView, share: string, file: string): v1.IFileLock[] {
  const locks: v1.IFileLock[] = [];
  for (const handle of state.handlesOfFile(share, file))
    for (const { offset, length, exclusive } of handle.locks)
      locks.push({
        handleId: handle.id ?? NO_BYTES,
        offset: offset ?? 0,
        length: length ?? 0,
        exclusive: exclusive ?? false,
      });
  return locks;
}

/** What a node incarnation has to look after, with the questions that it has not answered yet. */
function ownedResponse(state: StateView, owned: v1.IOwnedQuery, revision: number): v1.IStateAnswer {
  const node = owned.node ?? "";
  const incarnation = Number(owned.incarnation ?? 0);
  const of = (record: { ownerIncarnation?: number | null }): boolean =>
    Number(record.ownerIncarnation ?? 0) === incarnation;
  return {
    revision,
    sessions: [...state.sessionsOf(node)].filter(of),
    effects: [...state.effects()].filter((effect) => effect.owner === node && of(effect)),
    keys: [...state.keysOf(node)].filter(of),
    pending: [...state.pending()].filter((pending) =>
      [...pending.preparing, ...pending.ending].some(
        (asked) => asked.node === node && Number(asked.incarnation ?? 0) === incarnation,
      ),
    ),
  };
}

const NO_BYTES = new Uint8Array(0);

/** What is known of the latest call in a slot of a session; nothing when the slot was never used. */
function slotResponse(state: StateView, query: v1.ISlotQuery, revision: number): v1.IStateAnswer {
  const slot = state.slot(Number(query.sessionId ?? 0), query.slot ?? 0);
  return { revision, slots: slot === undefined ? [] : [slot] };
}

/** What an operator's action would take from clients, in sentences. The CLI and the console ask before it, with these. */
import type { View } from "../access/views.js";
import { clientOf } from "../wire/handle-user.js";
import { lastNodeHarms } from "../wire/unserved.js";
import type { HandleRecord, StateView } from "../state/index.js";
import { count } from "../wire/format.js";
import { v1 } from "../wire/index.js";

const NAMED_MAX = 10;

/** A sentence for each of the first handles that `harmTo` has words for, and one for the rest. */
export function harmsTo(
  state: StateView,
  handles: Iterable<HandleRecord>,
  harmTo: (handle: HandleRecord) => string,
): string[] {
  const harms: string[] = [];
  for (const handle of handles) {
    const harm = handle.state === v1.HandleState.HANDLE_CLOSED ? "" : harmTo(handle);
    if (harm === "") continue;
    if (harms.length === NAMED_MAX) return [...harms, "and so on, for more open files"];
    harms.push(
      `${handle.share}:/${handle.path} of ${clientOf(handle, state.session(handle.sessionId))} ${harm}`,
    );
  }
  return harms;
}

export function transferHarms(
  state: StateView,
  request: v1.ITransferRequest,
  items: readonly v1.IOperationItem[],
  view: View,
): string[] {
  // A handle that moves alone leaves the others of its session where they are.
  const sessions = items.flatMap(({ sessionId, handleId }) =>
    sessionId && !handleId?.length ? [sessionId] : [],
  );
  const closed = sessions.reduce((sum, id) => sum + state.fragileHandleCountOf(id), 0);
  function* handles() {
    for (const id of sessions) if (state.fragileHandleCountOf(id) > 0) yield* state.handlesOfSession(id);
  }
  const isNamed = (handle: HandleRecord) => handle.kind !== v1.HandleKind.PERSISTENT && view.has(handle);
  const named = harmsTo(state, handles(), (handle) =>
    isNamed(handle) ? "is closed: its handle is not persistent" : "",
  );
  return [
    ...(request.drain ? lastNodeHarms([...state.nodes()], request.node ?? "") : []),
    ...named,
    ...(closed > Math.min(named.length, NAMED_MAX)
      ? [`the move closes ${count(closed, "handle")} in all`]
      : []),
  ];
}

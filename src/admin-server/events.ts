import type { ServerWritableStream } from "@grpc/grpc-js";
import type { View } from "../access/views.js";
import type { Replica } from "../replica/api.js";
import type { Clock } from "../runtime/api.js";
import type { v1 } from "../wire/index.js";
import { limits } from "../wire/limits.js";
import type { EventRing } from "./event-ring.js";
import { pastFailovers } from "./past-events.js";
import { rewordEvent } from "../wire/reword.js";
import { failoversOf } from "./former-owners.js";
import type { KeptEvent } from "../wire/notable-events.js";

/** The sources of events. */
export interface EventParts {
  readonly nodeName: string;
  readonly replica: Replica;
  readonly clock: Clock;
  readonly events: EventRing;
}

/** Events per message: small enough for the message limit whatever they carry. */
const CHUNK = 200;

/** Timeout of the read barrier; without a quorum the node sends what it has. */
const BARRIER_MS = 300;

/** Serves `holdfast events`: past events, and with `follow` new ones. */
export async function streamEvents(
  parts: EventParts,
  call: ServerWritableStream<v1.IListEventsRequest, v1.IEventsChunk>,
  view: View,
): Promise<void> {
  await parts.replica.readBarrier(parts.clock.monotonicMs() + BARRIER_MS).catch(() => undefined);
  if (call.cancelled) return;
  const request = call.request;
  const kinds = new Set(request.kinds ?? []);
  const limit = request.limit === 0 ? limits.eventsKeptMax : (request.limit ?? limits.eventsKeptMax);
  const wanted = (event: v1.IEvent) =>
    (kinds.size === 0 || kinds.has(event.kind ?? "")) && view.hasEvent(event);
  const from = Number(request.fromRevision ?? 0);
  const kept = parts.events.from(from);
  const { state, appliedIndex } = parts.replica;
  const shares = state.cluster().shares.map(({ name }) => name ?? "");
  const shown = (events: readonly KeptEvent[]) => {
    const visible = events.map(view.event);
    return {
      events: visible.map((event) => trimmed(event, shares)),
      topics: visible.map(({ code, subject }) => ({ code: code ?? "", subject: subject ?? "" })),
    };
  };
  const oldest = Number(parts.events.from(0).events[0]?.revision ?? appliedIndex + 1);
  const past = pastFailovers(failoversOf(state), from, oldest);
  let chosen = [...past, ...kept.events].filter(wanted);
  let compacted = kept.compacted;
  const head = { node: parts.nodeName, clusterTimeMs: Math.round(parts.replica.clusterTimeMs()) };
  let end = parts.events.token(parts.replica.appliedIndex);
  if (chosen.length > limit) {
    // Without a start revision, the latest events; with one, the earliest, and a token for the rest.
    if (from === 0) {
      chosen = chosen.slice(-limit);
      compacted = true;
    } else {
      chosen = wholeRevisions(chosen, limit);
      end = Number(chosen.at(-1)?.revision ?? 0) + 1;
    }
  }
  let first = true;
  for (let i = 0; i < chosen.length || first; i += CHUNK) {
    const events = shown(chosen.slice(i, i + CHUNK));
    call.write({ ...head, ...events, resumeRevision: end, compacted: first && compacted });
    first = false;
  }
  if (request.follow !== true) {
    call.end();
    return;
  }
  const stop = parts.events.listen((events) => {
    const fresh = events.filter(wanted);
    if (fresh.length === 0) return;
    call.write({
      ...head,
      clusterTimeMs: Math.round(parts.replica.clusterTimeMs()),
      ...shown(fresh),
      resumeRevision: Number(fresh.at(-1)?.revision ?? 0) + 1,
    });
  });
  call.on("cancelled", stop);
  call.on("close", stop);
}

/** The first `limit`, and what is left of their last revision: a token leads to the next revision, not into one. */
function wholeRevisions(events: readonly v1.IEvent[], limit: number): v1.IEvent[] {
  let end = limit;
  while (end < events.length && Number(events[end]?.revision) === Number(events[end - 1]?.revision)) end += 1;
  return events.slice(0, end);
}

/** The event as users see it, without its record, which may hold secrets and megabytes of blobs. */
function trimmed(event: v1.IEvent, shares: readonly string[]): v1.IEvent {
  const { revision, ordinal, clusterTimeMs, node, kind, text, sessionId, handleId, clientGuid, seenBy } =
    event;
  return {
    revision: revision ?? 0,
    ordinal: ordinal ?? 0,
    clusterTimeMs: clusterTimeMs ?? 0,
    // An event about a node has the name in its record.
    node: node || (event.nodeRecord?.name ?? ""),
    kind: kind ?? "",
    text: rewordEvent(text ?? "", shares),
    sessionId: sessionId ?? 0,
    handleId: handleId ?? new Uint8Array(0),
    clientGuid: clientGuid ?? new Uint8Array(0),
    seenBy: seenBy ?? "",
    wallMs: event.wallMs ?? 0,
  };
}

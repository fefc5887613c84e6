import { within } from "../../runtime/wait.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import type { v1 } from "../../wire/index.js";
import type { NodeCore } from "../core.js";
import { dropHandle } from "../files/handles.js";
import { idKey } from "../ids.js";
import { dropSession, loadSession } from "./load-session.js";
import type { OwnedSession } from "./sessions.js";
import { unattended } from "./unattended.js";

/** A session has a new owner: it is loaded here, or dropped and its client redirected. */
export function sessionMoved(core: NodeCore, record: v1.ISessionRecord): void {
  const known = core.sessions.get(record.id ?? 0);
  const isNew = known === undefined || known.epoch < (record.epoch ?? 0);
  if (record.replacedBy) {
    // It has ended or was replaced: the state accepts no command of it, and keeps it only for its handles.
    if (known !== undefined) dropSession(core, known);
  } else if (core.owns(record)) {
    if (isNew) loadSession(core, record);
    if (isNew && record.singleCalls && !record.oneLock && !record.connected)
      void unattended(core, record.id ?? 0);
  } else if (known !== undefined && isNew) {
    dropSession(core, known);
    if (known.channels.size > 0)
      void addresses(core).then((addressOf) => known.notify({ moveTo: addressOf(record.owner) }));
  }
}

/** After this a node tells the client to retry, rather than hold its request longer. */
const MOVES_WITHIN_MS = 200;

/**
 * A client asks for a session that the log still assigns to another node. Usually it has lost that node and a
 * takeover is imminent: the client waits for it here, since each rejection would cost a round trip. Resolves
 * with the session if it moves to this node, with undefined if the log has to decide; throws NOT_OWNER if it
 * has moved elsewhere.
 */
export function arrival(core: NodeCore, id: number, lostOwner: boolean): Promise<OwnedSession | undefined> {
  const { clock, scheduler } = core.options.runtime;
  const untilMs = clock.monotonicMs() + MOVES_WITHIN_MS;
  return core.sessionWaits.watch(id, async (changed) => {
    for (let ownerBefore = ""; ; ) {
      const moved = changed.next();
      const { sessions } = await core.options.coordinator.query({ stale: true, sessionId: id });
      const here = core.sessions.get(id);
      const record = sessions?.[0];
      if (here !== undefined || record === undefined || record.posix) return here;
      const owner = record.owner ?? "";
      if (ownerBefore !== "" && owner !== ownerBefore && owner !== core.node) {
        const address = (await addresses(core))(owner);
        const extras = { owner: address, epoch: record.epoch ?? 0 };
        throw new HoldfastError(ErrorCode.NOT_OWNER, `session ${id} has moved to ${owner}`, extras);
      }
      ownerBefore = owner;
      const leftMs = untilMs - clock.monotonicMs();
      // Its owner has disconnected the client: the session may be taken anywhere. One that has just moved is
      // its new owner's first. And a client that has not lost the owner may only have asked the wrong node.
      const isFree = record.connected ? !lostOwner : !record.failoverId;
      if (isFree || leftMs <= 0) return undefined;
      await within(scheduler, leftMs, moved);
    }
  });
}

/** Clients of sessions that are about to move connect to where they go before anything is frozen. Only a hint. */
export async function movesSoon(core: NodeCore, { items }: v1.IOperationRecord): Promise<void> {
  const here = (items ?? []).filter(
    ({ sessionId, handleId }) => !handleId?.length && core.sessions.has(sessionId ?? 0),
  );
  if (here.length === 0) return;
  const addressOf = await addresses(core);
  for (const { sessionId, to } of here) {
    const moveSoon = addressOf(to);
    if (moveSoon.grpcAddress) core.sessions.get(sessionId ?? 0)?.notify({ moveSoon });
  }
}

/** A handle moves to a session of its own at another node; its client is redirected. */
export async function handleMoved(core: NodeCore, event: v1.IEvent): Promise<void> {
  const session = core.sessions.get(event.sessionId ?? 0);
  if (session === undefined) return;
  const handle = session.handles.get(idKey(event.handleId));
  if (handle !== undefined) dropHandle(core, handle);
  const sessionId = event.handle?.sessionId ?? 0;
  const { sessions } = await core.options.coordinator.query({ stale: true, sessionId });
  const derived = sessions?.[0];
  if (derived === undefined) return;
  const owner = (await addresses(core))(derived.owner);
  const handleId = event.handleId ?? null;
  session.notify({ handleMoved: { handleId, sessionId, owner, epoch: derived.epoch ?? 0 } });
}

type Addresses = (node: string | null | undefined) => v1.INodeAddress;

/** How clients reach the nodes, by name. */
export async function addresses(core: NodeCore): Promise<Addresses> {
  const result = await core.options.coordinator.query({ stale: true, nodes: {} });
  const nodes = new Map((result.nodes ?? []).map((node) => [node.name, node]));
  return (name) => {
    const { grpcAddress, httpAddress } = nodes.get(name) ?? {};
    return { node: name ?? "", grpcAddress: grpcAddress ?? "", httpAddress: httpAddress ?? "" };
  };
}

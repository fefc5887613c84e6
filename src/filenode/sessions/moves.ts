import { within } from "../../runtime/wait.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import type { v1 } from "../../wire/index.js";
import type { NodeCore } from "../core.js";
import { dropHandle } from "../files/handles.js";
import { idKey } from "../ids.js";
import { dropSession, loadSession } from "./load-session.js";
import type { OwnedSession } from "./sessions.js";
import { unattended } from "./unattended.js";

/** A session has a new owner: it is taken in, or let go and its client told where it is. */
export function sessionMoved(core: NodeCore, record: v1.ISessionRecord): void {
  const known = core.sessions.get(record.id ?? 0);
  const isNew = known === undefined || known.epoch < (record.epoch ?? 0);
  if (record.replacedBy && record.replacedBy === record.id) {
    // It has ended, and is committed only until its handles have closed.
    if (known !== undefined) dropSession(core, known);
  } else if (core.owns(record)) {
    if (isNew) loadSession(core, record);
    if (isNew && record.singleCalls && !record.connected) void unattended(core, record.id ?? 0);
  } else if (known !== undefined && isNew) {
    dropSession(core, known);
    if (known.channels.size > 0)
      void addresses(core).then((addressOf) => known.notify({ moveTo: addressOf(record.owner) }));
  }
}

/** A node asks its client to come back before this, rather than to wait longer. */
const MOVES_WITHIN_MS = 200;

/**
 * A client has come for a session that the log still gives to another node. Mostly it has lost that node, and the log is about to say
 * where the session goes: the client waits for that here, since each rejection would cost it a round. Resolves with the session when it
 * comes to this node, with undefined when the log has to decide; throws NOT_OWNER when it has gone elsewhere.
 */
export async function arrival(
  core: NodeCore,
  id: number,
  lostOwner: boolean,
): Promise<OwnedSession | undefined> {
  const { clock, scheduler } = core.options.runtime;
  const untilMs = clock.monotonicMs() + MOVES_WITHIN_MS;
  for (let ownerBefore = ""; ; ) {
    const moved = core.sessionLet.next();
    const { sessions } = await core.options.coordinator.query({ stale: true, sessionId: id });
    const here = core.sessions.get(id);
    const record = sessions?.[0];
    if (here !== undefined || record === undefined) return here;
    const owner = record.owner ?? "";
    if (ownerBefore !== "" && owner !== ownerBefore && owner !== core.node) {
      const address = (await addresses(core))(owner);
      const extras = { owner: address, epoch: record.epoch ?? 0 };
      throw new HoldfastError(ErrorCode.NOT_OWNER, `session ${id} has moved to ${owner}`, extras);
    }
    ownerBefore = owner;
    const leftMs = untilMs - clock.monotonicMs();
    // Its owner has let the client go: the session may be taken anywhere. One that has just moved is its new owner's first.
    // And a client that has not lost the owner may only have asked the wrong node.
    const isFree = record.connected ? !lostOwner : !record.failoverId;
    if (isFree || leftMs <= 0) return undefined;
    await within(scheduler, leftMs, moved);
  }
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

/** A handle goes on in a session of its own at another node; its client is told where. */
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
  const answer = await core.options.coordinator.query({ stale: true, nodes: {} });
  const nodes = new Map((answer.nodes ?? []).map((node) => [node.name, node]));
  return (name) => {
    const { grpcAddress, httpAddress } = nodes.get(name) ?? {};
    return { node: name ?? "", grpcAddress: grpcAddress ?? "", httpAddress: httpAddress ?? "" };
  };
}

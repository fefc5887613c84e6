import { FILE_PROTOCOL_VERSION } from "../../wire/file-protocol.js";
import { v1 } from "../../wire/index.js";
import { sameBytes } from "../../wire/same-bytes.js";
import type { NodeCore } from "../core.js";

/**
 * A client of unary RPCs notices its node's failure only at its next call, and until then its handles would
 * block other clients. So its protocol is asked to reconnect them on its behalf.
 */
export async function unattended(core: NodeCore, sessionId: number): Promise<void> {
  const { sessions } = await core.options.coordinator.query({ sessionId });
  const session = sessions?.[0];
  if (session === undefined || session.connected || !core.owns(session)) return;
  const context: v1.ICallContext = {
    sessionId,
    clientGuid: session.clientGuid ?? null,
    resumeToken: session.resumeToken ?? null,
    channelSequence: session.channelSequence ?? 0,
    protocolVersion: FILE_PROTOCOL_VERSION,
  };
  core.onUnattended(
    { principal: session.principal ?? "", address: "", singleCalls: true },
    { resume: { context } },
  );
}

/** What would reconnect the handles of a session that are not connected. */
export async function missingReconnects(core: NodeCore, sessionId: number): Promise<v1.IReconnectRequest[]> {
  const { handles, leases } = await core.options.coordinator.query({ stale: true, sessionId });
  return (handles ?? [])
    .filter(({ state, kind }) => state === v1.HandleState.HANDLE_OPEN && kind !== v1.HandleKind.PLAIN)
    .filter(({ connected }) => !connected)
    .map((handle) => reconnectOf(handle, leases ?? []));
}

function reconnectOf(handle: v1.IHandleRecord, leases: readonly v1.ILeaseRecord[]): v1.IReconnectRequest {
  const {
    key = null,
    state = 0,
    epoch = 0,
    version = 0,
  } = leases.find((lease) => lease.key?.length && sameBytes(lease.key, handle.leaseKey)) ?? {};
  return {
    handleId: handle.id ?? null,
    createGuid: handle.createGuid ?? null,
    persistent: handle.kind === v1.HandleKind.PERSISTENT,
    path: handle.path ?? "",
    lease: key === null ? null : { key, state: state ?? 0, epoch: epoch ?? 0, version: version ?? 0 },
  };
}

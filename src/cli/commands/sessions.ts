import type { Decoded } from "../../wire/decoded.js";
import type { v1 } from "../../wire/index.js";
import { pages } from "../../admin/ask.js";
import { protocolOf } from "../../admin/records.js";
import type { CliContext } from "../context.js";
import { EXIT } from "../exit-codes.js";
import { duration, hex, num } from "../../wire/format.js";
import { type Column, figure, printListing } from "../output.js";
import { listRequest, type ListFilters } from "./filters.js";

type SessionRow = ReturnType<typeof sessionRow>;

const SESSION_COLUMNS: readonly Column<SessionRow>[] = [
  { title: "SESSION", right: true, show: (row) => row.session },
  { title: "CLIENT", long: true, show: (row) => row.client },
  { title: "OWNER", show: (row) => row.owner },
  { title: "EPOCH", right: true, show: (row) => row.epoch },
  { title: "STATE", show: (row) => row.state },
  { title: "EXPIRES", right: true, show: (row) => figure(row.expiresInMs, duration) },
  { title: "HANDLES", right: true, show: (row) => row.handles },
  { title: "ADDRESS", show: (row) => row.address },
  { title: "PROTOCOL", wide: true, show: (row) => row.protocol },
  { title: "PRINCIPAL", wide: true, show: (row) => row.principal },
  { title: "GUID", wide: true, show: (row) => row.clientGuid },
  { title: "FROM", wide: true, show: (row) => row.previousOwner },
  { title: "CONNECTION", right: true, wide: true, show: (row) => row.connection },
  { title: "TIMEOUT", right: true, wide: true, show: (row) => duration(row.timeoutMs) },
  { title: "REV", right: true, wide: true, show: (row) => row.changedRevision },
];

/** What a session is doing, in one word. */
export function sessionState(session: Decoded<v1.ISessionRecord>): string {
  if (session.frozenBy !== "") return "frozen";
  if (session.takenOver === true) return "taken-over";
  return session.connected === true ? "connected" : "disconnected";
}

/** `holdfast sessions`. */
export async function sessions(context: CliContext, filters: ListFilters): Promise<number> {
  const rows: SessionRow[] = [];
  let revision = 0;
  for await (const reply of pages(context, "ListSessions", listRequest(context, filters))) {
    revision = reply.revision;
    reply.sessions.forEach((session, i) =>
      rows.push(sessionRow(session, num(reply.handleCounts[i]), reply.clusterTimeMs)),
    );
  }
  printListing(context, {
    kind: "SessionList",
    columns: SESSION_COLUMNS,
    rows,
    extra: { revision },
    empty: "no sessions. Next: holdfast files put FILE demo:/FILE",
  });
  return EXIT.ok;
}

function sessionRow(session: Decoded<v1.ISessionRecord>, handles: number, now: number) {
  const deadline = session.deadlineMs;
  return {
    session: String(session.id),
    client: session.clientName,
    address: session.clientAddress,
    clientGuid: hex(session.clientGuid),
    protocol: protocolOf(session),
    principal: session.principal,
    owner: session.owner,
    ownerIncarnation: session.ownerIncarnation,
    previousOwner: session.previousOwner,
    epoch: session.epoch,
    state: sessionState(session),
    expiresInMs: deadline === 0 ? null : Math.max(0, deadline - now),
    timeoutMs: session.timeoutMs,
    handles,
    connection: session.connection,
    changedRevision: session.changedRevision,
  };
}

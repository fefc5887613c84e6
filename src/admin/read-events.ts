import { finished } from "node:stream/promises";
import type { Decoded } from "../wire/decoded.js";
import type { ServiceError } from "@grpc/grpc-js";
import { fromServiceError } from "../wire/grpc-errors.js";
import type { v1 } from "../wire/index.js";
import { type Response, type AskedCluster, askAllNodes, within } from "./ask.js";
import { AdminEndpoint, plain } from "./endpoint.js";
import { type EventRow, type Kept, toRow } from "./merge-events.js";

/** What one node has told of its events. */
interface Events extends Kept {
  readonly name: string;
  readonly compacted: boolean;
  readonly clusterTimeMs: number;
}

/** The same, or why it told nothing. */
export type Told = Response<Events> & { readonly name: string };

/** A node that has said nothing for this long is told as one that cannot be reached. */
const NODE_TIMEOUT_MS = 3_000;

/** Asks every endpoint, and every further node that the cluster knows, for what it has kept. */
export function eventsOfAll(cluster: AskedCluster, request: v1.IListEventsRequest): Promise<Told[]> {
  const asked = within(cluster, NODE_TIMEOUT_MS);
  return askAllNodes(asked, (address) => eventsOf(address, request, asked.timeoutMs));
}

async function eventsOf(address: string, request: v1.IListEventsRequest, timeoutMs: number): Promise<Events> {
  const rows: EventRow[] = [];
  let last = { node: "", resumeRevision: 0, clusterTimeMs: 0 };
  let compacted = false;
  await readEvents(address, { ...request, follow: false }, timeoutMs, (chunk) => {
    last = chunk;
    compacted ||= chunk.compacted;
    rows.push(...chunk.events.map((event, i) => toRow(event, chunk.topics[i])));
  });
  return { name: last.node, rows, resume: last.resumeRevision, compacted, clusterTimeMs: last.clusterTimeMs };
}

/** Hands a node's events to `take` until the node ends them. Rejects with HoldfastError, also when `signal` stops it. */
export async function readEvents(
  address: string,
  request: v1.IListEventsRequest,
  timeoutMs: number,
  take: (chunk: Decoded<v1.IEventsChunk>) => void,
  signal?: AbortSignal,
): Promise<void> {
  const endpoint = new AdminEndpoint(address);
  const stream = endpoint.stream("ListEvents", request, timeoutMs);
  const cancel = () => stream.cancel();
  signal?.addEventListener("abort", cancel);
  try {
    await finished(stream.on("data", take));
  } catch (error) {
    throw plain(fromServiceError(error as ServiceError));
  } finally {
    signal?.removeEventListener("abort", cancel);
    endpoint.close();
  }
}

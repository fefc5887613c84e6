import type { Metadata } from "@grpc/grpc-js";
import { ErrorCode, HoldfastError } from "../wire/errors.js";
import { v1 } from "../wire/index.js";
import { type AdminCalls, AdminEndpoint } from "./endpoint.js";

/** Where a cluster is asked, and how long a response may take. */
export interface AskedCluster {
  readonly endpoints: readonly string[];
  readonly timeoutMs: number;
  /** Goes with each call. A console proves with it for which user it asks. */
  readonly metadata?: Metadata | undefined;
}

/** The same cluster, for a question that need not wait so long. */
export function within({ endpoints, timeoutMs, metadata }: AskedCluster, mostMs: number): AskedCluster {
  return { endpoints, metadata, timeoutMs: Math.min(timeoutMs, mostMs) };
}

/** Longest wait for a connection before the next endpoint is tried beside it. */
const STAGGER_MS = 250;

/** What one node said, or why it did not. */
export type Response<T> =
  | { readonly address: string; readonly value: T }
  | { readonly address: string; readonly error: HoldfastError };

/** Asks every endpoint at once; each has a row in the response, those that do not answer too. */
export function askEach<M extends keyof AdminCalls>(
  { endpoints, timeoutMs, metadata }: AskedCluster,
  method: M,
  request: AdminCalls[M][0] = {},
): Promise<Response<AdminCalls[M][1]>[]> {
  return responsesOf(endpoints, (address) => askOne(address, method, request, timeoutMs, metadata));
}

/** Asks one node, over a connection of its own. */
export function askOne<M extends keyof AdminCalls>(
  address: string,
  method: M,
  request: AdminCalls[M][0],
  timeoutMs: number,
  metadata?: Metadata,
): Promise<AdminCalls[M][1]> {
  const endpoint = new AdminEndpoint(address, metadata);
  return endpoint.call(method, request, timeoutMs).finally(() => endpoint.close());
}

function responsesOf<T>(
  addresses: readonly string[],
  ask: (address: string) => Promise<T>,
): Promise<Response<T>[]> {
  return Promise.all(
    addresses.map((address) =>
      ask(address).then(
        (value) => ({ address, value }),
        (error: unknown) => ({ address, error: HoldfastError.from(error) }),
      ),
    ),
  );
}

/**
 * What every endpoint says to `ask`, and every further node that the cluster knows. Each has a name where the cluster
 * knows one.
 */
export async function askAllNodes<T extends { readonly name?: string | null }>(
  cluster: AskedCluster,
  ask: (address: string) => Promise<T>,
): Promise<(Response<T> & { readonly name: string })[]> {
  const { endpoints } = cluster;
  const asked = await responsesOf(endpoints, ask);
  const reached = asked.filter((response) => "value" in response);
  const known = await knownNodes({ ...cluster, endpoints: reached.map(({ address }) => address) });
  const names = new Set(reached.map(({ value }) => value.name));
  const further = [...known].filter(([address, name]) => !names.has(name) && !endpoints.includes(address));
  const more = await responsesOf(
    further.map(([address]) => address),
    ask,
  );
  return [...asked, ...more].map((response) => ({
    ...response,
    name: ("value" in response && response.value.name) || (known.get(response.address) ?? ""),
  }));
}

/**
 * Names of the nodes by address, from the state of one that answers, without a quorum: what is down must still be named.
 * Empty when none does.
 */
async function knownNodes(reachable: AskedCluster): Promise<ReadonlyMap<string, string>> {
  if (reachable.endpoints.length === 0) return new Map();
  try {
    const { members } = await askAny(reachable, "ListMembers", { stale: true });
    const { nodes } = await askAny(reachable, "ListNodes", { stale: true });
    return addressesOfNodes(members, nodes);
  } catch {
    // Nothing more is known than what was asked.
    return new Map();
  }
}

/** The names of the nodes that should respond, by their gRPC address. */
export function addressesOfNodes(
  members: readonly Pick<v1.IMemberRecord, "name" | "grpcAddress">[],
  nodes: readonly v1.INodeRecord[],
): Map<string, string> {
  // A file server that is not ours has no Admin service to ask, and a member that was removed need not come back: as
  // long as it was waited for, nothing would ever be well again. `holdfast nodes` shows both.
  const ours = nodes.filter((node) => node.foreign !== true && node.status === v1.NodeStatus.NODE_UP);
  const known = new Map<string, string>();
  const named = new Set<string>();
  for (const { name, grpcAddress } of [...members, ...ours]) {
    // Before the bootstrap the others are numbers alone.
    if (!name || !grpcAddress || named.has(name)) continue;
    named.add(name);
    known.set(grpcAddress, name);
  }
  return known;
}

/** Errors after which another endpoint may do better. */
export const ELSEWHERE: ReadonlySet<ErrorCode> = new Set<ErrorCode>([
  ErrorCode.NOT_READY,
  ErrorCode.NO_QUORUM,
  ErrorCode.NOT_LEADER,
  ErrorCode.STOPPING,
  ErrorCode.DEADLINE_EXCEEDED,
]);

/**
 * Asks the endpoints for one answer: the first one, and after a short stagger or a failure the next beside it. Only for
 * calls that may be asked twice: reads, and writes that carry an id of their own.
 */
export async function askAny<M extends keyof AdminCalls>(
  cluster: AskedCluster,
  method: M,
  request: AdminCalls[M][0] = {},
): Promise<AdminCalls[M][1]> {
  return (await askFirst(cluster, method, request)).value;
}

/** The same, with the endpoint that has responded. */
export function askFirst<M extends keyof AdminCalls>(
  { endpoints, timeoutMs, metadata }: AskedCluster,
  method: M,
  request: AdminCalls[M][0],
): Promise<{ readonly address: string; readonly value: AdminCalls[M][1] }> {
  return new Promise((resolve, reject) => {
    const open: AdminEndpoint[] = [];
    const errors: { address: string; error: HoldfastError }[] = [];
    let next = 0;
    let timer: NodeJS.Timeout | undefined;
    const finish = (act: () => void) => {
      clearTimeout(timer);
      for (const endpoint of open) endpoint.close();
      next = endpoints.length;
      act();
    };
    const start = () => {
      clearTimeout(timer);
      const address = endpoints[next];
      if (address === undefined) return;
      next += 1;
      timer = setTimeout(start, STAGGER_MS);
      const endpoint = new AdminEndpoint(address, metadata);
      open.push(endpoint);
      endpoint.call(method, request, timeoutMs).then(
        (value) => finish(() => resolve({ address, value })),
        (thrown: unknown) => {
          const error = HoldfastError.from(thrown);
          if (!ELSEWHERE.has(error.code)) return finish(() => reject(error));
          errors.push({ address, error });
          if (errors.length === endpoints.length) finish(() => reject(nobody(errors)));
          else start();
        },
      );
    };
    start();
  });
}

/** Lists that come in pages. */
type Paged = "ListSessions" | "ListHandles" | "ListLocks" | "ListUsers" | "ListKeys";

/** The pages of a list, one after the other. */
export async function* pages<M extends Paged>(
  cluster: AskedCluster,
  method: M,
  request: AdminCalls[M][0],
): AsyncGenerator<AdminCalls[M][1]> {
  let pageToken = "";
  do {
    const reply = await askAny(cluster, method, { ...request, pageToken });
    yield reply;
    pageToken = reply.nextPageToken;
  } while (pageToken !== "");
}

/**
 * How long one node is waited for before a write with an id of its own is asked of the next. Far more than a cluster takes
 * that is well, and less than a node lease: a forced transfer away from a node that hangs, and is asked first, has to be
 * in the log before that node is declared down and its sessions are given to whomever placement chooses.
 */
export const REPEAT_AFTER_MS = 400;

/** How long a connection is waited for while there are others to ask. A cluster that is well takes a hundredth of it. */
const CONNECT_MS = 1_000;

/**
 * Like `askAny`, one endpoint after the other: for writes that a second node must not be asked beside the first. What one
 * does not answer may have happened, so that ends it with OUTCOME_UNKNOWN; unless the write carries an id by which every node knows
 * it again: `repeatAfterMs` says so, and how long each but the last is waited for. A node that names the leader is
 * followed to it, whether it was given as an endpoint or not.
 */
export async function askInTurn<M extends keyof AdminCalls>(
  { endpoints, timeoutMs, metadata }: AskedCluster,
  method: M,
  request: AdminCalls[M][0],
  repeatAfterMs?: number,
): Promise<AdminCalls[M][1]> {
  const errors: { address: string; error: HoldfastError }[] = [];
  let silent: string | undefined;
  const responded = new Set<string>();
  const deadline = Date.now() + timeoutMs;
  let queue = [...endpoints];
  for (let address = queue.shift(); address !== undefined; address = queue.shift()) {
    const endpoint = new AdminEndpoint(address, metadata);
    const leftMs = Math.max(1, deadline - Date.now());
    const shareMs = queue.length === 0 ? leftMs : leftMs / (queue.length + 1);
    const timeoutMs =
      repeatAfterMs === undefined || queue.length === 0 ? leftMs : Math.min(repeatAfterMs, shareMs);
    const connectMs = queue.length === 0 ? leftMs : Math.min(CONNECT_MS, shareMs);
    try {
      return await endpoint.call(method, request, timeoutMs, connectMs);
    } catch (thrown) {
      const error = HoldfastError.from(thrown);
      if (!ELSEWHERE.has(error.code)) throw error;
      if (endpoint.leavesOpen(error)) {
        if (repeatAfterMs === undefined) throw unknownOutcome(method, address);
        silent ??= address;
      }
      errors.push({ address, error });
      if (error.code !== ErrorCode.NOT_LEADER) continue;
      responded.add(address);
      const leader = error.extras.leader?.grpcAddress ?? "";
      if (leader !== "" && !responded.has(leader))
        queue = [leader, ...queue.filter((each) => each !== leader)];
    } finally {
      endpoint.close();
    }
  }
  throw silent === undefined ? nobody(errors) : unknownOutcome(method, silent);
}

/** Where to look whether a write happened. */
const LOOK: Partial<Record<keyof AdminCalls, string>> = {
  Transfer: "holdfast ops list",
  CancelOperation: "holdfast ops list",
  ScheduleNode: "holdfast nodes",
  MoveLeader: "holdfast status",
  ChangeMembers: "holdfast members",
  ChangeUser: "holdfast events",
  ImportUsers: "holdfast users list",
  ChangeShare: "holdfast shares list",
};

function unknownOutcome(method: keyof AdminCalls, address: string): HoldfastError {
  const text = `${address} did not respond: the request may have been applied, or may still be`;
  return new HoldfastError(ErrorCode.OUTCOME_UNKNOWN, text, {
    next: `${LOOK[method] ?? "holdfast status"}, before you retry`,
  });
}

/** One error for "none of them": the one that says most, with every address. */
export function nobody(errors: readonly { address: string; error: HoldfastError }[]): HoldfastError {
  const telling = errors.find((each) => each.error.code !== ErrorCode.NOT_READY)?.error;
  const list = errors.map((each) => `${each.address}: ${each.error.message}`).join("; ");
  return new HoldfastError(telling?.code ?? ErrorCode.NOT_READY, `no endpoint responded (${list})`, {
    next:
      telling === undefined
        ? "name its nodes with --endpoints host:port,..., or start a local cluster with holdfast up"
        : (telling.extras.next ?? "holdfast status"),
  });
}

import { createHash, randomBytes } from "node:crypto";
import { Certificate } from "../protocols/webdav/certificate.js";
import type { ClusterView } from "../protocols/webdav/cluster-view.js";
import type { Forwarding } from "../protocols/webdav/forward.js";
import { webdavProtocol } from "../protocols/webdav/server.js";
import type { Protocol } from "../protocols/api.js";
import type { Replica } from "../replica/api.js";
import type { Clock } from "../runtime/index.js";
import { v1 } from "../wire/index.js";
import { parseAddress } from "../wire/address.js";
import type { NodeConfig } from "./config.js";
import type { ProtocolParts } from "./protocol-listener.js";
import { SessionFetcher } from "./virtual-ips/session-fetcher.js";

/** The label by which nodes know where others serve WebDAV. */
const LABEL = "webdav";
/** The label with the digest of a node's `SECRET`, which it sends with the requests that it forwards. */
const PROOF_LABEL = "webdav-proof";
const SECRET = randomBytes(16).toString("hex");
/** Older than this the local state may not be when a lock is looked for that it does not know. */
const BARRIER_MS = 5_000;

/** WebDAV for file managers, office programs and phones, where it is configured. */
export function webdav(parts: ProtocolParts): readonly Protocol[] {
  const { config, runtime, replica, fileNode, users } = parts;
  if (config.dav === undefined) return [];
  const { listen, certificate, key, ...settings } = config.dav;
  const dav = {
    ...settings,
    node: fileNode,
    lease: parts.lease,
    runtime,
    users,
    guard: users.guard,
    domain: parts.domain,
    view: clusterView(config.name, replica, runtime.clock),
    virtualIps: new SessionFetcher(config.name, replica, parts.transfers, runtime.log),
    forwarding: forwarding(replica),
    certificate:
      certificate && key ? new Certificate({ certificate, key, authority: config.tls?.ca }, runtime) : null,
  };
  return [webdavProtocol(dav, parts.listenerAt(listen, "WebDAV"))];
}

/** What other nodes are told: the host by which they reach this one, and the port of WebDAV. */
export function davLabels({ dav, advertise }: NodeConfig): Readonly<Record<string, string>> {
  if (dav === undefined) return {};
  const port = parseAddress(dav.listen)?.port ?? 0;
  return { [LABEL]: advertise.grpc.replace(/\d+$/, String(port)), [PROOF_LABEL]: digestOf(SECRET) };
}

export function forwarding({ state }: Pick<Replica, "state">): Forwarding {
  return {
    secret: SECRET,
    isSecretOf(name, secret) {
      const node = state.node(name);
      // Any client may register as a foreign file server.
      return node !== undefined && !node.foreign && node.labels?.[PROOF_LABEL] === digestOf(secret);
    },
  };
}

function digestOf(secret: string): string {
  return createHash("sha256").update(secret).digest("base64url").slice(0, 22);
}

/** What a node's copy of the state tells its WebDAV. */
export function clusterView(
  name: string,
  replica: Pick<Replica, "state" | "readBarrier" | "onEvents" | "onResync">,
  clock: Clock,
): ClusterView {
  const { state } = replica;
  const takes = (node: v1.INodeRecord) =>
    node.status === v1.NodeStatus.NODE_UP && !node.cordoned && !node.draining;
  return {
    node: name,
    *handlesAt(share, path) {
      for (const handle of state.handlesOfFile(share, path)) if (handle.path === path) yield handle;
    },
    handlesBelow: (share, path) => state.handlesBelow(share, path),
    handlesOfSession: (id) => state.handlesOfSession(id),
    session: (id) => state.session(id),
    ownSessions: () => state.sessionsOf(name),
    addressOf(wanted) {
      for (const node of state.nodes()) {
        const fits = wanted === undefined ? node.name !== name && takes(node) : node.name === wanted;
        const address = node.labels?.[LABEL];
        if (fits && node.status === v1.NodeStatus.NODE_UP && address) return address;
      }
      return undefined;
    },
    isServed: (address) =>
      [...state.nodes()].some(
        ({ status, labels }) => status === v1.NodeStatus.NODE_UP && labels?.[LABEL] === address,
      ),
    isDown: () => state.node(name)?.status === v1.NodeStatus.NODE_DOWN,
    takesSessions() {
      const own = state.node(name);
      return own === undefined || takes(own);
    },
    async upToDate() {
      await replica.readBarrier(clock.monotonicMs() + BARRIER_MS);
    },
    onArrival: (listener) => arrivals(replica, name, listener),
  };
}

/** Sessions that get this node as their owner; all that it has, where events were skipped. */
function arrivals(
  replica: Pick<Replica, "state" | "onEvents" | "onResync">,
  node: string,
  listener: (session: number) => void,
): () => void {
  const endEvents = replica.onEvents((events) => {
    for (const { kind, session } of events)
      if (kind === "session-moved" && session?.owner === node) listener(session.id ?? 0);
  });
  const endResync = replica.onResync(() => {
    for (const { id } of replica.state.sessionsOf(node)) listener(id);
  });
  return () => {
    endEvents();
    endResync();
  };
}

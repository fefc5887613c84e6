import { readFile, stat } from "node:fs/promises";
import { connect } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import { connectedPeersIn } from "./gluster-output.js";
import type { Tool } from "./storage-fence.js";

export const GLUSTERD_SOCKET = "/run/glusterd.socket";
const VOLFILE = "/etc/glusterfs/glusterd.vol";
const PORT = 24_007;

/** With these, glusterd drops a dead peer within two seconds. docs/operating/glusterfs.md has the command that sets them. */
const TIMEOUTS_S = {
  "transport.socket.keepalive-time": 1,
  "transport.socket.keepalive-interval": 1,
  "transport.tcp-user-timeout": 1,
  "ping-timeout": 10,
} as const;
/** As shipped, only TCP keepalive drops a dead peer: after 28 s, and only if the connection stays idle. */
const IDLE_DROP_MS = 35_000;
const POLL_MS = 50;

/** This host's glusterd, as a peer of the pool. */
export interface Glusterd {
  /** Empty if it drops a dead peer quickly. */
  warning(): Promise<string>;
  /** Waits, for a bounded time, until no peer that it takes for connected is silent. */
  untilPeersRespond(gluster: Tool): Promise<void>;
}

/**
 * A command that changes or queries a volume waits for every peer that glusterd takes for connected, and holds the volume's lock
 * meanwhile. Sent to a dead peer, it also ends the keepalives that would have dropped that peer.
 */
export function localGlusterd(volfile = VOLFILE, socket = GLUSTERD_SOCKET, port = PORT): Glusterd {
  const options = async () => optionsIn(await readFile(volfile, "utf8").catch(() => ""));
  return {
    async warning() {
      const set = await options();
      const slow = Object.entries(TIMEOUTS_S).filter(([name, most]) => (set.get(name) ?? Infinity) > most);
      const why = "glusterd waits for a dead host for half a minute or more, and so do clients";
      if (slow.length > 0)
        return `${why}. For a pause of seconds, set ${slow.map((option) => option.join(" ")).join(", ")} in ${volfile} on all peers, as in docs/operating/glusterfs.md`;
      const [changed, started] = await Promise.all([stat(volfile), stat(socket).catch(() => null)]);
      if (started === null || changed.mtimeMs <= started.mtimeMs) return "";
      return `${volfile} has changed since glusterd started, so its timeouts may not apply: systemctl restart glusterd`;
    },
    async untilPeersRespond(gluster) {
      const set = await options();
      // With a timeout of its own, a command fails after about as long, and is tried again.
      const timeouts = ["transport.tcp-user-timeout", "ping-timeout"].map(
        (name) => set.get(name) ?? Infinity,
      );
      const untilMs = performance.now() + Math.min(IDLE_DROP_MS, ...timeouts.map((s) => (s + 1) * 1_000));
      const probes = new AbortController();
      const responses = new Map<string, Promise<void>>();
      try {
        for (let isOver = false; !isOver && performance.now() < untilMs; ) {
          const peers = connectedPeersIn(await gluster("pool", "list"));
          for (const peer of peers)
            if (!responses.has(peer)) responses.set(peer, response(peer, port, probes.signal));
          const all = Promise.all(peers.map(async (peer) => responses.get(peer)));
          isOver = await Promise.race([all.then(() => true), sleep(POLL_MS, false)]);
        }
      } finally {
        probes.abort();
      }
    },
  };
}

/** The options of a volfile whose value is a positive number; zero turns a timeout off. */
function optionsIn(volfile: string): Map<string, number> {
  const options = [...volfile.matchAll(/^[ \t]*option[ \t]+(\S+)[ \t]+(\d+)\b/gm)];
  const values = new Map(options.map(([, name = "", value]) => [name, Number(value)]));
  return new Map([...values].filter(([, value]) => value > 0));
}

/** Resolves when a host accepts or rejects a connection, or its name has no address. Never if it is dead. */
function response(host: string, port: number, signal: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    connect({ host, port, signal }, resolve).on("error", ({ code }: NodeJS.ErrnoException) => {
      if (!["EHOSTUNREACH", "ENETUNREACH", "ETIMEDOUT"].includes(code ?? "")) resolve();
    });
  });
}

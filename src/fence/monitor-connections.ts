/**
 * A Ceph client or daemon gets no maps while its session is with a dead monitor, and takes up to 40 s to notice. Closing its
 * connection makes it choose another monitor. That needs CAP_NET_ADMIN, so the node asks deploy/holdfast-monitors.socket.
 */
import { once } from "node:events";
import { connect } from "node:net";
import { askUnit } from "./unit-request.js";

export const MONITORS_UNIT = "holdfast-monitors.socket";
const MONITORS_SOCKET = "/run/holdfast-monitors.sock";
const RESPONSE_WITHIN_MS = 5_000;
const CONNECT_WITHIN_MS = 1_000;

/** Closes this host's connections to the monitor at an IP address, and resolves with their number. Rejects with one line. */
export function closeMonitorConnections(address: string): Promise<number> {
  return request(address);
}

/**
 * Rejects unless the unit closes a connection that this process makes to the monitor. All other connections stay open.
 * A monitor that is down says nothing about the unit, so it passes.
 */
export async function probeMonitorConnections(monitor: {
  readonly host: string;
  readonly port: number;
}): Promise<void> {
  const connection = connect(monitor).on("error", () => undefined);
  try {
    const connected = once(connection, "connect", { signal: AbortSignal.timeout(CONNECT_WITHIN_MS) });
    if ((await connected.catch(() => null)) === null) return;
    if ((await request(`${monitor.host} ${connection.localPort}`)) === 0)
      throw new Error(`${MONITORS_UNIT} closed no connection: the kernel needs CONFIG_INET_DIAG_DESTROY`);
  } finally {
    connection.destroy();
  }
}

async function request(line: string): Promise<number> {
  const response = await askUnit(MONITORS_SOCKET, `${line}\n`, RESPONSE_WITHIN_MS);
  const count = /^closed (\d+)\n$/.exec(response)?.[1];
  if (count !== undefined) return Number(count);
  throw new Error(
    `${MONITORS_UNIT} failed (${response.split("\n")[0] || "no response"}); run holdfast install again`,
  );
}

import { connect } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";

/** Where a daemon listens. */
export interface Endpoint {
  readonly host: string;
  readonly port: number;
}

const PROBE_MS = 200;
/** TCP repeats a SYN only after a second, and one lost packet must not take an OSD down. */
const PROBES_AT_MS = [0, 40, 80];
const UNREACHABLE = ["EHOSTUNREACH", "EHOSTDOWN"];

/** True if a host neither accepts nor rejects a TCP connection. Its kernel does one of them, however busy its daemons are. */
export async function isSilent(endpoint: Endpoint): Promise<boolean> {
  const probes = PROBES_AT_MS.map((ms) => sleep(ms).then(() => isUnanswered(endpoint)));
  return (await Promise.all(probes)).every(Boolean);
}

function isUnanswered({ host, port }: Endpoint): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connect({ host, port, timeout: PROBE_MS });
    const end = (silent: boolean) => {
      socket.destroy();
      resolve(silent);
    };
    socket.on("connect", () => end(false));
    socket.on("error", ({ code = "" }: NodeJS.ErrnoException) => end(UNREACHABLE.includes(code)));
    // If this process was busy, the response may still be unread.
    socket.on("timeout", () => setImmediate(end, true));
  });
}

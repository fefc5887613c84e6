import { Worker } from "node:worker_threads";
import { hostClock } from "../../runtime/clock.js";
import type { ClientOptions } from "../connection/options.js";
import type { LeaseIdentity, StartLeaseThread } from "./key-lease.js";

/** What the thread is started with. */
export interface LeaseThreadData {
  readonly identity: LeaseIdentity;
  readonly tls: ClientOptions["tls"];
  /** Until when the lease is held, in milliseconds of `hostClock`. */
  readonly untilMs: BigInt64Array;
}

/**
 * A response to a heartbeat needs several turns of the event loop, which a busy server does not have in time. So a thread sends each
 * heartbeat too, and shares the result through memory. It sends none by itself: a server that hangs still loses its lease.
 */
export function leaseThreads(tls: ClientOptions["tls"]): StartLeaseThread {
  return (identity) => {
    const untilMs = new BigInt64Array(new SharedArrayBuffer(8));
    const workerData: LeaseThreadData = { identity, tls, untilMs };
    let worker: Worker | undefined;
    try {
      worker = new Worker(new URL("./lease-thread-main.js", import.meta.url), { workerData, execArgv: [] });
      worker.on("error", () => undefined).unref();
    } catch {
      // A bundle lacks that file. The heartbeats of the event loop go on.
    }
    return {
      beat: (voters) => worker?.postMessage(voters),
      leftMs: () => Number(Atomics.load(untilMs, 0)) - hostClock.monotonicMs(),
      close: () => void worker?.terminate(),
    };
  };
}

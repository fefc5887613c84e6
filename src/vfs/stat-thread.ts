import { Worker } from "node:worker_threads";
import { ErrorCode, HoldfastError } from "../wire/errors.js";
import type { VfsStat } from "./api.js";
import { KernelGate } from "./kernel-gate.js";

/** Names of one open directory to stat; `directory` as this process names it. */
export interface StatQuestion {
  readonly directory: string;
  readonly names: readonly string[];
  /** Of the share: what lies on another one is not served. */
  readonly device: bigint;
  readonly readsSamba: boolean;
  readonly posix: boolean;
}

/** The stats, in the order of the request. */
export interface StatResponse {
  readonly stats: readonly (VfsStat | null)[];
}

/** A listing that hangs keeps its thread, and the next one gets another: up to so many for one share. */
const THREADS_MAX = 4;

/** Stats many files in threads of its own, which start when they are needed and keep no process alive. */
export class StatThread {
  private readonly gate = new KernelGate(THREADS_MAX);
  private readonly idle = new Set<Worker>();

  /** A thread has started, and is free. */
  get isReady(): boolean {
    return this.idle.size > 0;
  }

  ask(
    directory: string,
    names: readonly string[],
    device: bigint,
    readsSamba = false,
    posix = false,
  ): Promise<readonly (VfsStat | null)[]> {
    return this.gate.run(
      () => {},
      async () => {
        const [worker = this.start()] = this.idle;
        this.idle.delete(worker);
        const stats = await responseOf(worker, { directory, names, device, readsSamba, posix });
        this.idle.add(worker);
        return stats;
      },
    );
  }

  async close(): Promise<void> {
    await Promise.all([...this.idle].map((worker) => worker.terminate()));
  }

  private start(): Worker {
    const worker = new Worker(new URL("./stat-worker.js", import.meta.url));
    worker.on("error", () => undefined).on("exit", () => this.idle.delete(worker));
    return worker;
  }
}

function responseOf(worker: Worker, question: StatQuestion): Promise<readonly (VfsStat | null)[]> {
  return new Promise((resolve, reject) => {
    const ended = (why: unknown) =>
      reject(new HoldfastError(ErrorCode.NOT_READY, `the stat thread ended: ${String(why)}`));
    worker.once("error", ended).once("exit", ended);
    worker.once("message", ({ stats }: StatResponse) => {
      worker.off("error", ended).off("exit", ended).unref();
      resolve(stats);
    });
    worker.ref();
    worker.postMessage(question);
  });
}

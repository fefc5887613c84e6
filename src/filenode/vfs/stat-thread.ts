import { Worker } from "node:worker_threads";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import type { VfsStat } from "../api.js";

/** Names of one open folder to look at; `directory` as this process names it. */
export interface StatQuestion {
  readonly id: number;
  readonly directory: string;
  readonly names: readonly string[];
  /** Of the share: what lies on another one is not served. */
  readonly device: bigint;
}

/** What stands there, in the order of the question. */
export interface StatAnswer {
  readonly id: number;
  readonly stats: readonly (VfsStat | null)[];
}

interface Waiting {
  readonly resolve: (stats: readonly (VfsStat | null)[]) => void;
  readonly reject: (error: HoldfastError) => void;
}

/** Looks at many files in a thread of its own, which starts with the first question and keeps no process alive. */
export class StatThread {
  private worker: Worker | null = null;
  private readonly waiting = new Map<number, Waiting>();
  private nextId = 1;

  ask(directory: string, names: readonly string[], device: bigint): Promise<readonly (VfsStat | null)[]> {
    this.worker ??= this.start();
    const { worker } = this;
    const id = this.nextId++;
    return new Promise((resolve, reject) => {
      this.waiting.set(id, { resolve, reject });
      worker.ref();
      worker.postMessage({ id, directory, names, device } satisfies StatQuestion);
    });
  }

  async close(): Promise<void> {
    await this.worker?.terminate();
  }

  private start(): Worker {
    const worker = new Worker(new URL("./stat-worker.js", import.meta.url));
    worker.on("message", ({ id, stats }: StatAnswer) => {
      this.waiting.get(id)?.resolve(stats);
      this.waiting.delete(id);
      if (this.waiting.size === 0) worker.unref();
    });
    const ended = (why: string) => {
      this.worker = null;
      const error = new HoldfastError(ErrorCode.NOT_READY, `the thread that looks at files ended: ${why}`);
      for (const { reject } of this.waiting.values()) reject(error);
      this.waiting.clear();
    };
    worker.on("error", (error) => ended(String(error)));
    worker.on("exit", (code) => ended(`exit code ${code}`));
    return worker;
  }
}

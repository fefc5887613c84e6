import { Worker } from "node:worker_threads";
import type { Scheduler } from "../../runtime/api.js";
import { REBUILD_FROM_PEERS, storageFailed } from "../errors.js";
import { type Files } from "./files.js";
import type { JournalPlace } from "./journal-reader.js";
import { reported } from "./reported.js";
import { type Failure, type FromThread, OPENING, perform, type TablesCalls } from "./tables-calls.js";
import { Tables } from "./tables.js";

/** Opened tables. */
export interface TablesLink extends TablesCalls {
  /** Where the journal ended when they were opened. */
  readonly found: JournalPlace;
}

/** Its memory is for sorting; without a bound it would take as much for young objects as the node's own thread. */
const THREAD_LIMITS = { maxYoungGenerationSizeMb: 16 };

interface Waiting {
  readonly resolve: (result: never) => void;
  readonly reject: (error: Error) => void;
}

/** Opens the tables of `directory` on a thread of their own. */
export async function openTablesThread(directory: string): Promise<TablesLink> {
  const thread = new Worker(new URL("./tables-thread.js", import.meta.url), {
    workerData: directory,
    // What was said to the process is not meant for it, as the kind of a program on the command line.
    execArgv: [],
    resourceLimits: THREAD_LIMITS,
  });
  const waiting = new Map<number, Waiting>();
  let calls = OPENING;
  let ended: Error | null = null;
  const respond = (id: number, settle: (waiter: Waiting) => void): void => {
    const waiter = waiting.get(id);
    waiting.delete(id);
    // A caller that waits keeps the process alive, an open store does not.
    if (waiting.size === 0) thread.unref();
    if (waiter !== undefined) settle(waiter);
  };
  const end = (error: Error): void => {
    ended ??= storageFailed(
      `the thread that reads ${directory} has ended: ${error.message}`,
      "start the node again; it resumes from its log",
      error,
    );
    for (const id of [...waiting.keys()]) respond(id, ({ reject }) => reject(ended as Error));
  };
  thread.on("message", (said: FromThread) =>
    respond(said.id, ({ resolve, reject }) => {
      if ("failed" in said) reject(errorOf(directory, said.failed));
      else resolve(said.result as never);
    }),
  );
  thread.on("error", end);
  thread.on("exit", (code) => end(new Error(`exit code ${code}`)));
  const send = (message: object | null): Promise<never> => {
    const id = message === null ? OPENING : ++calls;
    if (ended !== null) return Promise.reject(ended);
    return new Promise((resolve, reject) => {
      waiting.set(id, { resolve, reject });
      thread.ref();
      if (message !== null) thread.postMessage({ ...message, id });
    });
  };
  return linkOf(await send(null), (name, args) => send({ name, args }));
}

function errorOf(directory: string, { message, damaged, code }: Failure): Error {
  if (damaged) return storageFailed(message, REBUILD_FROM_PEERS);
  return reported(directory, Object.assign(new Error(message), code === undefined ? {} : { code }));
}

/** Opens them on this thread. */
export function openTablesHere(directory: string, files: Files, scheduler: Scheduler): TablesLink {
  const tables = new Tables(directory, files, scheduler);
  return linkOf(tables.place, async (name, args) => {
    try {
      return await perform(tables, name, args);
    } catch (error) {
      throw reported(directory, error);
    }
  });
}

type Send = (name: keyof TablesCalls, args: readonly unknown[]) => Promise<unknown>;

function linkOf(found: JournalPlace, send: Send): TablesLink {
  return {
    found,
    get: (...args) => send("get", args) as Promise<Uint8Array | null>,
    open: (...args) => send("open", args) as Promise<void>,
    next: (...args) => send("next", args) as Promise<Uint8Array>,
    closeView: (...args) => send("closeView", args) as Promise<void>,
    tidy: (...args) => send("tidy", args) as Promise<void>,
    close: () => send("close", []) as Promise<void>,
  };
}

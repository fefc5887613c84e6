import { basename } from "node:path";
import { setFlagsFromString } from "node:v8";
import type { Session } from "../../client/index.js";
import { openOperatorSession, openSession } from "../connect.js";
import { type CliContext, usageError } from "../context.js";

/** Takes back at an interrupt what would be left behind; answers how to forget it. The session lasts until `undo` has settled. */
export type OnInterrupt = (undo: () => unknown) => () => void;

/** What ends a command from outside, with the number that its exit code has above 128. */
const INTERRUPTS = { SIGHUP: 1, SIGINT: 2, SIGTERM: 15 } as const;

/** While its client is away, a handle keeps everybody from the file. A download that was killed does so for this long. */
export const READER_AWAY_MS = 5_000;

/** Runs with a session and closes it whatever happens. */
export async function withSession<T>(
  context: CliContext,
  run: (session: Session, onInterrupt: OnInterrupt) => Promise<T>,
  asOperator = false,
): Promise<T> {
  // The engine counts buffers as its own memory, and lets a small heap grow by a few megabytes between two collections: a gigabyte on
  // its way would have it look through all that is loaded a hundred times. Nothing for a node, whose heap is large.
  setFlagsFromString("--heap-growing-percent=1000");
  const session = await (asOperator ? openOperatorSession : openSession)(context, {
    clientName: `holdfast-cli/${process.pid}`,
    // For finding a node: a cluster that is not there shall not take minutes to say so. Calls have their own.
    deadlineMs: context.timeoutMs,
  });
  const undos = new Set<() => unknown>();
  let interrupted = false;
  const stop = (signal: keyof typeof INTERRUPTS) => {
    // A second one waits for nothing.
    if (interrupted) process.exit(128 + INTERRUPTS[signal]);
    interrupted = true;
    const undone = Promise.allSettled([...undos].map(async (undo) => undo()));
    context.say("interrupted");
    // Handles and locks go at once instead of at the session's timeout.
    void undone
      .then(() => session.close({ deadlineMs: 5_000 }))
      .finally(() => process.exit(128 + INTERRUPTS[signal]));
  };
  const signals = Object.keys(INTERRUPTS) as (keyof typeof INTERRUPTS)[];
  for (const signal of signals) process.on(signal, stop);
  try {
    return await run(session, (undo) => {
      undos.add(undo);
      return () => void undos.delete(undo);
    });
  } finally {
    // What the interrupt has broken off is no error to tell; the process ends with the session.
    if (interrupted) await new Promise<never>(() => undefined);
    for (const signal of signals) process.removeListener(signal, stop);
    await session.close({ deadlineMs: 5_000 });
  }
}

/** "demo:/a/b", with the share's root as "demo:/". */
export function remote(text: string): string {
  if (!/^[^:/]+:/.test(text)) {
    throw usageError(`${text} names no share`, "write share:/path, as in demo:/README.md");
  }
  return text;
}

/** A path that ends in a slash takes the name of the source. */
export function inDirectory(target: string, source: string): string {
  return target.endsWith("/") || /^[^:/]+:$/.test(target)
    ? `${target.endsWith(":") ? `${target}/` : target}${basename(source)}`
    : target;
}

// The watchdog of a program that uses the library. Each thread of the program sends it a line for each session or key server.
import { createServer, type Socket } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import { limits } from "../wire/limits.js";
import { hear, launched } from "./launch.js";
import { ProcessTree, type TreeId, WATCHDOG_TITLE } from "./process-tree.js";
import { hostMs, isRunning, lockLimitOf, type ProcessId } from "./processes.js";
import { type NodeWord, removeSocket } from "./protocol.js";
import { rehearse, reportEnd } from "./report.js";

export interface WatchdogSetup {
  /** Its origin is the program. */
  readonly tree: TreeId;
  readonly leadsSession: boolean;
  /** What the program had started before it marked itself. */
  readonly earlier: readonly ProcessId[];
  /** Where the program's other threads look for the watchdog. Null: nowhere. */
  readonly socket: string | null;
}

const LOOK_MS_MAX = 100;

const { setup, channel } = launched();
const { tree: id, leadsSession, earlier, socket } = setup as WatchdogSetup;
const tree = new ProcessTree(id);
const words = new Map<string, NodeWord>();
const threads = new Set<Promise<void>>();
let hasRehearsed = false;

process.title = `${WATCHDOG_TITLE} ${id.origin.pid}`;
if (leadsSession) tree.adoptSession(id.origin.pid);
for (const each of earlier) tree.adopt(each);
if (socket !== null)
  createServer(listenTo)
    .on("error", () => {})
    .listen(socket);
listenTo(channel);
if (earlier.length > 0)
  for (const { pid } of await tree.processes()) if (lockLimitOf(pid) === "unlimited") tree.mark(pid);
tree.follow();

do {
  await Promise.all(threads);
  // A connection also ends with a worker thread, so only /proc proves that the process is gone.
  for (let ms = 1; threads.size === 0 && isRunning(id.origin); ms = Math.min(2 * ms, LOOK_MS_MAX))
    await sleep(ms);
} while (threads.size > 0);
if (socket !== null) removeSocket(socket);
// After the longest timeout, all that the program had has passed on without a report.
const uselessAtMs = hostMs() + limits.handleTimeoutMsMax;
if (words.size > 0 && (await tree.hasEnded(() => hostMs() >= uselessAtMs)))
  await Promise.allSettled([...words.values()].map((word) => reportEnd(word, 1)));
process.exit(0);

function listenTo(thread: Socket): void {
  const ended = hear(thread, (message) => {
    const word = message as NodeWord;
    if (word.coordinators.length === 0) words.delete(word.secret);
    else words.set(word.secret, word);
    if (!hasRehearsed) rehearse(word).catch(() => undefined);
    hasRehearsed = true;
  }).then(() => void threads.delete(ended));
  threads.add(ended);
}

// The watchdog of a program that uses the library. Its argument is the program's pid, and its input has a line for each session or
// key server. It has a session of its own, which no signal to the program's process group reaches.
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";
import type { NodeWord } from "./protocol.js";
import { rehearse, reportEnd } from "./report.js";

const LOOK_MS_MAX = 100;

const program = Number(process.argv[2]);
const words = new Map<string, NodeWord>();
let hasRehearsed = false;

process.title = `holdfast-watchdog ${program}`;
// A service manager signals all processes of a service, and the program may yet be killed after that.
for (const signal of ["SIGTERM", "SIGINT", "SIGHUP"] as const) process.on(signal, () => {});

for await (const line of createInterface({ input: process.stdin })) {
  // The program may have died in the middle of a line.
  const word = await Promise.resolve(line)
    .then((text) => JSON.parse(text) as NodeWord)
    .catch(() => null);
  if (word === null) continue;
  if (word.coordinators.length === 0) words.delete(word.secret);
  else words.set(word.secret, word);
  if (!hasRehearsed) rehearse(word).catch(() => undefined);
  hasRehearsed = true;
}
// The input also ends with a worker thread. Only a new parent proves that the process is gone.
for (
  let pauseMs = 1;
  words.size > 0 && process.ppid === program;
  pauseMs = Math.min(2 * pauseMs, LOOK_MS_MAX)
)
  await sleep(pauseMs);
await Promise.allSettled([...words.values()].map((word) => reportEnd(word, 1)));
process.exit(0);

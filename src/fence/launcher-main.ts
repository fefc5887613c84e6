/** The process of a `Launcher`. It ends with its node, and so does a fence that the node has begun. */
import type { Job, JobDone } from "./launcher.js";
import { endPrograms, runProgram } from "./program.js";

process.on("message", ({ id, command, timeoutMs }: Job) => {
  void runProgram(command, timeoutMs).then((outcome) => {
    if (process.connected) process.send?.({ id, outcome } satisfies JobDone);
  });
});

process.on("disconnect", () => {
  endPrograms();
  process.exit(0);
});

// Signals to the whole process group are meant for the node.
for (const signal of ["SIGINT", "SIGHUP"] as const) process.on(signal, () => undefined);

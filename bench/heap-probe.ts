/** Loaded into a node with `--expose-gc --import`. At SIGURG it collects the garbage, and prints what is left of the heap. */
import { isMainThread } from "node:worker_threads";

if (isMainThread)
  process.on("SIGURG", () => {
    for (const _ of [1, 2]) globalThis.gc?.();
    process.stdout.write(`heap at ${Date.now()}: ${process.memoryUsage().heapUsed}\n`);
  });

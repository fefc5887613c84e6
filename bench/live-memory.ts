import { existsSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { type Child, waitFor } from "./processes.js";

/** At SIGUSR2 a node collects its garbage, and writes down what is left in its heap and its buffers. */
const PRELOAD = `
const { renameSync, writeFileSync } = require("node:fs");
process.on("SIGUSR2", () => {
  require("node:v8").setFlagsFromString("--expose-gc");
  require("node:vm").runInNewContext("gc")();
  // Buffers are freed a moment after the collection.
  setTimeout(() => {
    const { heapUsed, external } = process.memoryUsage();
    const file = __dirname + "/memory-" + process.pid;
    writeFileSync(file + ".new", String(heapUsed + external));
    renameSync(file + ".new", file);
  }, 500);
});
`;

/** Measures the live memory of nodes. Their resident memory has hundreds of MB of garbage, which hides a small load. */
export class LiveMemory {
  constructor(private readonly directory: string) {}

  /** Nodes that `start` starts can be measured. */
  async preloaded<T>(start: () => Promise<T>): Promise<T> {
    const file = join(this.directory, "live-memory.cjs");
    writeFileSync(file, PRELOAD);
    const before = process.env["NODE_OPTIONS"] ?? "";
    process.env["NODE_OPTIONS"] = `${before} --require ${JSON.stringify(file)}`;
    try {
      return await start();
    } finally {
      process.env["NODE_OPTIONS"] = before;
    }
  }

  /** The sum of all. They collect one at a time, so that the cluster keeps its quorum. */
  async bytesOf(nodes: readonly Child[]): Promise<number> {
    let bytes = 0;
    for (const node of nodes) {
      const file = join(this.directory, `memory-${node.process.pid}`);
      node.process.kill("SIGUSR2");
      await waitFor(`the memory of ${node.name}`, nodes, 120_000, async () => existsSync(file) || null);
      bytes += Number(readFileSync(file, "utf8"));
      rmSync(file);
    }
    return bytes;
  }
}

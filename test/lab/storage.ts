import type { ChildProcess } from "node:child_process";
import { mkdirSync } from "node:fs";
import { join } from "node:path";
import type { Host } from "./host.js";

export type Servers = readonly [Host, ...Host[]];

/** A file system that the storage hosts serve and each node's host mounts. */
export interface Storage {
  /** Starts the servers and returns when hosts can mount. */
  start(...servers: Servers): Promise<void>;
  /** Begins to mount at `path`. Returns the process that serves the mount, if there is one. */
  mount(host: Host, path: string): Promise<ChildProcess | undefined>;
}

/** One directory of the machine, bind-mounted: all hosts share one page cache. */
export function localStorage(directory: string): Storage {
  const root = join(directory, "local");
  return {
    async start() {
      mkdirSync(root);
    },
    async mount(host, path) {
      await host.must(["mount", "--bind", root, path]);
      return undefined;
    },
  };
}

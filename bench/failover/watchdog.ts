import { type ChildProcess, spawn } from "node:child_process";
import { fileURLToPath } from "node:url";
import type { LocalNode } from "../../src/cli/local-cluster.js";
import { giveToService, serviceNode, serviceUser } from "../../test/service-user.js";

const BIN = fileURLToPath(new URL("../../../bin/holdfast-companion.js", import.meta.url));

/** Starts the watchdog of a node, as its service does; resolves when it waits for the node. */
export function watchdogOf(node: LocalNode): Promise<ChildProcess> {
  giveToService(node.data);
  const child = spawn(...serviceNode([BIN, node.data]), {
    ...serviceUser,
    stdio: ["ignore", "ignore", "pipe"],
  });
  return new Promise((resolve, reject) => {
    child.stderr.once("data", () => resolve(child));
    child.once("exit", (code) => reject(new Error(`the companion of ${node.name} ended with ${code}`)));
  });
}

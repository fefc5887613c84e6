import type { LocalCluster } from "./local-cluster-api.js";

/** The node is loaded only now, so the conformance suites need none of its packages. */
export async function startCluster(): Promise<LocalCluster> {
  return (await import("./local-node.js")).start();
}

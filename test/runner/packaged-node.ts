/**
 * Starting processes is most of what a cluster test costs. So the slow tier starts its nodes and commands with the Node.js of the
 * Debian package, which starts faster and has a compile cache. The tests themselves run on the Node.js that started the runner.
 */
import { spawnSync } from "node:child_process";
import { chmodSync, copyFileSync, mkdtempSync, rmSync } from "node:fs";
import { join } from "node:path";
import { bin } from "../integration/cluster.js";
import { cached } from "../lab/cache.js";
import { installNode, NEWEST_NODE } from "../package/npm.js";
import { serviceDirectory, servicePath, serviceTmpdir, serviceUser } from "../service-user.js";

/** Downloads that Node.js, unless an earlier run has; returns the program. */
export async function packagedNode(): Promise<string> {
  const directory = await cached(`node-${NEWEST_NODE}`, async (empty) => {
    copyFileSync(await installNode(empty, NEWEST_NODE), join(empty, "node"));
    rmSync(join(empty, "node_modules"), { recursive: true });
  });
  return join(directory, "node");
}

/** The variables by which `TestCluster` finds a copy that the service user can run, and the cache. None if there is no such Node.js. */
export async function packagedNodeEnvironment(): Promise<Record<string, string>> {
  const directory = mkdtempSync(join(serviceTmpdir(), "holdfast-node-"));
  const cache = serviceDirectory("holdfast-compiled-");
  process.once("exit", () =>
    [directory, cache].forEach((each) => rmSync(each, { recursive: true, force: true })),
  );
  try {
    const node = join(directory, "node");
    copyFileSync(await packagedNode(), node);
    for (const path of [directory, node]) chmodSync(path, 0o755);
    // Node.js writes its cache when a process exits, and most nodes of the tests are killed.
    const env = { NODE_COMPILE_CACHE: cache };
    spawnSync(node, [servicePath(bin), "node", "--check"], { ...serviceUser, env });
    return { HOLDFAST_TEST_NODE: node, HOLDFAST_TEST_COMPILE_CACHE: cache };
  } catch (error) {
    console.log(`Clusters run on Node.js ${process.version}: ${String(error).split("\n")[0]}`);
    return {};
  }
}

import type { LabNode } from "../lab/node.js";
import { isAlive, WITHIN_MS } from "../lab/processes.js";
import { until } from "../until.js";

export { fenced } from "../lab/fences.js";

/** Brings back a host that was evicted and runs again, after `thaw`: what `status` tells an operator to do. */
export async function mountAgain(node: LabNode): Promise<void> {
  // A GlusterFS mount that was rejected has unmounted itself.
  await node.unmount().catch(() => undefined);
  // So does each new one, also after a first success, until the leader has let the host in at all bricks.
  await until(`${node.name} has mounted again and is ready`, WITHIN_MS, async () => {
    if (!isAlive(node.mountProcess)) await node.remount().catch(() => node.mount());
    await node.untilReady(1_000);
    return true;
  });
}

import { once } from "node:events";
import { chmodSync, chownSync, writeFileSync } from "node:fs";
import { connect, createServer } from "node:net";
import { join } from "node:path";
import { pipeline } from "node:stream";
import { GLUSTER_VOLUME } from "../lab/gluster.js";
import type { Lab, LabOptions } from "../lab/lab.js";
import type { LabNode } from "../lab/node.js";
import { isAlive, WITHIN_MS } from "../lab/processes.js";
import { SERVICE_ID } from "../service-user.js";
import { until } from "../until.js";

export type FencedStorage = "ceph" | "gluster";

/** As docs/fencing.md has them. */
export const CEPH_FENCE_CAPS = ["mon", "allow r", "mds", "allow *"];

/** A relay to the storage host's glusterd, open to the service's group. It stands for a glusterd on each host. */
const glusterdSocket = (lab: Lab) => join(lab.directory, "glusterd.socket");

async function grantCeph(lab: Lab): Promise<void> {
  const command = ["ceph", "auth", "get-or-create", "client.holdfast-fence", ...CEPH_FENCE_CAPS];
  const keyring = lab.storageHost.path("/etc/ceph/ceph.client.holdfast-fence.keyring");
  writeFileSync(keyring, await lab.storageHost.must(command), { mode: 0o600 });
  chownSync(keyring, SERVICE_ID, SERVICE_ID);
}

async function grantGluster(lab: Lab): Promise<void> {
  const path = glusterdSocket(lab);
  const relay = createServer((client) => {
    const glusterd = connect(lab.storageHost.path("/run/glusterd.socket"));
    pipeline(client, glusterd, client, () => undefined);
  });
  await once(relay.listen(path).unref(), "listening");
  chownSync(path, 0, SERVICE_ID);
  chmodSync(path, 0o660);
}

/** Options for a lab with the storage's built-in fence, and what docs/fencing.md has an operator grant. Spread them into yours. */
export function fenced(storage: FencedStorage): Required<Pick<LabOptions, "storage" | "prepare" | "config">> {
  if (storage === "ceph") return { storage, prepare: grantCeph, config: () => ({ fence: { ceph: {} } }) };
  const command = (lab: Lab) => ["gluster", `--glusterd-sock=${glusterdSocket(lab)}`];
  return {
    storage,
    prepare: grantGluster,
    config: (_node, lab) => ({ fence: { gluster: { volume: GLUSTER_VOLUME, command: command(lab) } } }),
  };
}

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

import { chmodSync, chownSync, writeFileSync } from "node:fs";
import { CEPH_CAPS } from "../../src/fence/ceph-cli.js";
import { GLUSTERD_SOCKET } from "../../src/fence/glusterd.js";
import { SERVICE_ID } from "../service-user.js";
import { GLUSTER_VOLUME, joinPool, startGlusterd } from "./gluster.js";
import type { Lab, LabOptions } from "./lab.js";

export type FencedStorage = "ceph" | "gluster";

async function grantCeph(lab: Lab): Promise<void> {
  const command = ["ceph", "auth", "get-or-create", "client.holdfast-fence", ...CEPH_CAPS];
  const keyring = lab.client.path("/etc/ceph/ceph.client.holdfast-fence.keyring");
  writeFileSync(keyring, await lab.client.must(command), { mode: 0o600 });
  chownSync(keyring, SERVICE_ID, SERVICE_ID);
}

async function grantGluster(lab: Lab): Promise<void> {
  for (const node of lab.nodes)
    node.atBoot = async () => {
      await startGlusterd(lab.network, node.host);
      chownSync(node.host.path(GLUSTERD_SOCKET), 0, SERVICE_ID);
      chmodSync(node.host.path(GLUSTERD_SOCKET), 0o775);
    };
  await Promise.all(lab.nodes.map((node) => node.atBoot()));
  await joinPool(
    lab.storageHost,
    lab.nodes.map(({ host }) => host),
  );
}

/** Options for a lab with the storage's built-in fence, and what the manual and `install` prepare for it. Spread them into yours. */
export function fenced(storage: FencedStorage): Required<Pick<LabOptions, "storage" | "prepare" | "config">> {
  if (storage === "ceph") return { storage, prepare: grantCeph, config: () => ({ fence: { ceph: {} } }) };
  return {
    storage,
    prepare: grantGluster,
    config: () => ({ fence: { gluster: { volume: GLUSTER_VOLUME } } }),
  };
}

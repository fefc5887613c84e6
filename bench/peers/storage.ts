import { writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Lab } from "../../test/lab/lab.js";
import { SERVICE_ID } from "../../test/service-user.js";

/** The Ceph user of the peers' own clients: CTDB's cluster lock, and libcephfs. */
export const CEPH_USER = "peer";

export async function addCephUser({ storageHost }: Lab): Promise<void> {
  const caps = ["mon", "allow r", "mds", "allow rw", "osd", "allow rwx pool=data"];
  const keyring = await storageHost.must(["ceph", "auth", "get-or-create", `client.${CEPH_USER}`, ...caps]);
  writeFileSync(storageHost.path(`/etc/ceph/ceph.client.${CEPH_USER}.keyring`), keyring, { mode: 0o600 });
}

/** Makes directories below the mount point. They belong to the user that all servers work as. */
export async function makeDirectories(lab: Lab, ...directories: string[]): Promise<void> {
  const paths = directories.map((directory) => join(lab.mountPoint, directory));
  await lab.nodes[0].host.must(["install", "-d", `-o${SERVICE_ID}`, `-g${SERVICE_ID}`, ...paths]);
}

/** Where this process finds a file past all servers: on the mount of the first host, which no part lets die. */
export function onStorage(lab: Lab, ...path: string[]): string {
  return lab.nodes[0].host.path(join(lab.mountPoint, ...path).replaceAll("\\", "/"));
}

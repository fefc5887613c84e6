import { randomBytes, randomUUID } from "node:crypto";
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { until } from "../until.js";
import { ADDRESSES, NODE_NAMES } from "./addresses.js";
import type { Host } from "./host.js";
import type { Network } from "./network.js";
import { WITHIN_MS } from "./processes.js";
import type { Storage } from "./storage.js";

export const CEPH_FS = "lab";
/** Of the monitor and the MDS on each server. */
const IDS = ["a", "b", "c"];
const monitorAt = (address: string) => `[v2:${address}:3300,v1:${address}:6789]`;
const OSD_BYTES = 4 * 2 ** 30;

/** A placement group without replicas whose read lease has expired, as in a hang, may stay "laggy" for good (Ceph 16). */
const LONG_READ_LEASE = "osd pool default read lease ratio = 100";

/** What `ceph fs authorize lab client.NAME / rwp` grants. */
const MOUNT_CAPS = { mon: "allow r", mds: "allow rwps", osd: `allow rw tag cephfs data=${CEPH_FS}` };
const OSD_CAPS = { mon: "allow profile osd", osd: "allow *", mgr: "allow profile osd" };
const MDS_CAPS = { mon: "allow profile mds", osd: "allow rwx", mds: "allow", mgr: "allow profile mds" };

function capsFor(ids: readonly string[]): [entity: string, caps: Record<string, string>][] {
  return Object.entries({
    "mon.": { mon: "allow *" },
    "client.admin": { mon: "allow *", mds: "allow *", osd: "allow *", mgr: "allow *" },
    ...Object.fromEntries(ids.map((_, i) => [`osd.${i}`, OSD_CAPS])),
    ...Object.fromEntries(ids.map((id) => [`mds.${id}`, MDS_CAPS])),
    ...Object.fromEntries(NODE_NAMES.map((name) => [`client.${name}`, MOUNT_CAPS])),
  });
}

/** A cephx secret as Ceph encodes it: type 1 (AES), a creation time of zero, the length, the key. */
function secret(): string {
  const head = Buffer.alloc(12);
  head.writeUInt16LE(1, 0);
  head.writeUInt16LE(16, 10);
  return Buffer.concat([head, randomBytes(16)]).toString("base64");
}

/** Writes a keyring for each entity where Ceph looks for it, readable by root alone. Returns them as one. */
function writeKeyrings(etc: string, ids: readonly string[]): string {
  return capsFor(ids)
    .map(([entity, caps]) => {
      const lines = Object.entries(caps).map(([service, cap]) => `caps ${service} = "${cap}"\n`);
      const text = `[${entity}]\nkey = ${secret()}\n${lines.join("")}`;
      writeFileSync(join(etc, `ceph.${entity}.keyring`), text, { mode: 0o600 });
      return text;
    })
    .join("");
}

/** Where the OSDs keep their data: in memory, or in a sparse file. */
const OBJECT_STORES = {
  memstore: `memstore device bytes = ${OSD_BYTES}`,
  bluestore: `bluestore block size = ${OSD_BYTES}`,
};
export type ObjectStore = keyof typeof OBJECT_STORES;

function configuration(home: string, fsid: string, servers: readonly string[], store: ObjectStore): string {
  return `[global]
fsid = ${fsid}
mon host = ${servers.map(monitorAt).join(",")}
public network = 10.77.0.0/24
keyring = /etc/ceph/ceph.$name.keyring
auth allow insecure global id reclaim = false
run dir = /run
crash dir = /run
log file =
mon cluster log file = ${home}/cluster.log
osd pool default size = ${servers.length}
osd pool default pg autoscale mode = off
osd crush chooseleaf type = ${servers.length === 1 ? 0 : 1}
${servers.length === 1 ? LONG_READ_LEASE : ""}
[mon]
mon data = ${home}/mon-$id
mon data avail crit = 1
keyring = ${home}/mon-$id/keyring
[osd]
osd data = ${home}/osd-$id
osd objectstore = ${store}
${OBJECT_STORES[store]}
[mds]
mds data = ${home}/mds
`;
}

/**
 * CephFS with cephx and Ceph's default timeouts: a monitor, an OSD and an MDS at each of `addresses`. Each host mounts
 * with ceph-fuse as `client.NAME`. /etc/ceph is the lab's on every host, so `ceph` works there as root without options.
 */
export function cephStorage(
  network: Network,
  mountOptions: readonly string[] = [],
  addresses: readonly string[] = [ADDRESSES.storage],
  store: ObjectStore = "memstore",
): Storage {
  const home = join(network.directory, "ceph");
  const etc = join(home, "etc");
  const fsid = randomUUID();
  const ids = IDS.slice(0, addresses.length);
  for (const name of ["etc", "mds", ...ids.flatMap((id, i) => [`mon-${id}`, `osd-${i}`])])
    mkdirSync(join(home, name), { recursive: true });
  writeFileSync(join(etc, "ceph.conf"), configuration(home, fsid, addresses, store));
  writeFileSync(join(home, "keyring"), writeKeyrings(etc, ids), { mode: 0o600 });
  network.binds.push([etc, "/etc/ceph"]);
  return {
    async start(...servers) {
      const ceph = (...words: string[]) => servers[0].must(["ceph", ...words]);
      const daemons = servers.map((server, i) => ({ server, id: ids[i] ?? "", osd: String(i) }));
      const monmap = join(home, "monmap");
      const monitors = daemons.flatMap(({ server, id }) => ["--addv", id, monitorAt(server.address)]);
      await servers[0].must(["monmaptool", "--create", "--fsid", fsid, ...monitors, monmap]);
      for (const { server, id } of daemons) {
        await server.must([
          "ceph-mon",
          "--mkfs",
          "-i",
          id,
          "--monmap",
          monmap,
          "--keyring",
          `${home}/keyring`,
        ]);
        server.daemon("mon", ["ceph-mon", "-d", "-i", id]);
      }
      for (const { server, id, osd } of daemons) {
        const uuid = randomUUID();
        await Promise.all([
          ceph("osd", "new", uuid),
          server.must(["ceph-osd", "-i", osd, "--mkfs", "--osd-uuid", uuid, "--no-mon-config"]),
        ]);
        server.daemon("osd", ["ceph-osd", "-d", "-i", osd]);
        server.daemon("mds", ["ceph-mds", "-d", "-i", id]);
      }
      await Promise.all(["metadata", "data"].map((pool) => ceph("osd", "pool", "create", pool, "4")));
      await ceph("fs", "new", CEPH_FS, "metadata", "data");
      await until("the MDS is active", WITHIN_MS, async () =>
        (await ceph("mds", "stat")).includes("up:active"),
      );
    },
    async mount(host, path) {
      const command = ["ceph-fuse", "-f", "--log-to-stderr=true", "--id", host.name, ...mountOptions, path];
      return host.daemon("mount", command);
    },
  };
}

/** After a boot of the server with this index. Its OSD needs `bluestore`. */
export function startCephDaemons(server: Host, index: number): void {
  for (const [kind, id = ""] of Object.entries({ mon: IDS[index], osd: String(index), mds: IDS[index] }))
    server.daemon(kind, [`ceph-${kind}`, "-d", "-i", id]);
}

/** In a guest: the guest kernel's CephFS client on each host, for servers that `cephStorage` runs outside the guest. */
export function cephKernelStorage(network: Network, mountOptions: readonly string[] = []): Storage {
  return {
    async start(server) {
      // The storage host outside has the same address.
      await server.cable("down");
      await network.plugIntoGuest();
    },
    async mount(host, path) {
      await host.must([
        "mount",
        "-t",
        "ceph",
        ":/",
        path,
        "-o",
        [`name=${host.name}`, ...mountOptions].join(","),
      ]);
      return undefined;
    },
  };
}

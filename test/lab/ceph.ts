import { randomBytes, randomUUID } from "node:crypto";
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { until } from "../until.js";
import { ADDRESSES, NODE_NAMES } from "./addresses.js";
import type { Network } from "./network.js";
import { WITHIN_MS } from "./processes.js";
import type { Storage } from "./storage.js";

export const CEPH_FS = "lab";
const MONITOR = `[v2:${ADDRESSES.storage}:3300,v1:${ADDRESSES.storage}:6789]`;
const OSD_MEMORY_BYTES = 4 * 2 ** 30;

/** What `ceph fs authorize lab client.NAME / rwp` grants. */
const MOUNT_CAPS = { mon: "allow r", mds: "allow rwps", osd: `allow rw tag cephfs data=${CEPH_FS}` };
const CAPS: Record<string, Record<string, string>> = {
  "mon.": { mon: "allow *" },
  "client.admin": { mon: "allow *", mds: "allow *", osd: "allow *", mgr: "allow *" },
  "osd.0": { mon: "allow profile osd", osd: "allow *", mgr: "allow profile osd" },
  "mds.a": { mon: "allow profile mds", osd: "allow rwx", mds: "allow", mgr: "allow profile mds" },
  ...Object.fromEntries(NODE_NAMES.map((name) => [`client.${name}`, MOUNT_CAPS])),
};

/** A cephx secret as Ceph encodes it: type 1 (AES), a creation time of zero, the length, the key. */
function secret(): string {
  const head = Buffer.alloc(12);
  head.writeUInt16LE(1, 0);
  head.writeUInt16LE(16, 10);
  return Buffer.concat([head, randomBytes(16)]).toString("base64");
}

/** Writes a keyring for each entity where Ceph looks for it, readable by root alone. Returns them as one. */
function writeKeyrings(etc: string): string {
  return Object.entries(CAPS)
    .map(([entity, caps]) => {
      const lines = Object.entries(caps).map(([service, cap]) => `caps ${service} = "${cap}"\n`);
      const text = `[${entity}]\nkey = ${secret()}\n${lines.join("")}`;
      writeFileSync(join(etc, `ceph.${entity}.keyring`), text, { mode: 0o600 });
      return text;
    })
    .join("");
}

function configuration(home: string, fsid: string): string {
  return `[global]
fsid = ${fsid}
mon host = ${MONITOR}
public network = 10.77.0.0/24
keyring = /etc/ceph/ceph.$name.keyring
auth allow insecure global id reclaim = false
run dir = /run
crash dir = /run
log file =
mon cluster log file = ${home}/cluster.log
osd pool default size = 1
osd pool default pg autoscale mode = off
osd crush chooseleaf type = 0
# A placement group without replicas whose read lease has expired, as in a hang, may stay "laggy" for good (Ceph 16).
osd pool default read lease ratio = 100
[mon]
mon data = ${home}/mon
mon data avail crit = 1
keyring = ${home}/mon/keyring
[osd]
osd data = ${home}/osd
osd objectstore = memstore
memstore device bytes = ${OSD_MEMORY_BYTES}
[mds]
mds data = ${home}/mds
`;
}

/**
 * CephFS with cephx: a monitor, an OSD in memory and an MDS, with Ceph's default timeouts. Each host mounts with ceph-fuse
 * as `client.NAME`. /etc/ceph is the lab's on every host, so `ceph` works there as root without options.
 */
export function cephStorage(network: Network, mountOptions: readonly string[] = []): Storage {
  const home = join(network.directory, "ceph");
  const etc = join(home, "etc");
  const fsid = randomUUID();
  for (const name of ["etc", "mon", "osd", "mds"]) mkdirSync(join(home, name), { recursive: true });
  writeFileSync(join(etc, "ceph.conf"), configuration(home, fsid));
  writeFileSync(join(home, "keyring"), writeKeyrings(etc), { mode: 0o600 });
  network.binds.push([etc, "/etc/ceph"]);
  return {
    async start(server) {
      const monmap = join(home, "monmap");
      await server.must(["monmaptool", "--create", "--fsid", fsid, "--addv", "a", MONITOR, monmap]);
      await server.must([
        "ceph-mon",
        "--mkfs",
        "-i",
        "a",
        "--monmap",
        monmap,
        "--keyring",
        `${home}/keyring`,
      ]);
      server.daemon("mon", ["ceph-mon", "-d", "-i", "a"]);
      const osd = randomUUID();
      const ceph = (...words: string[]) => server.must(["ceph", ...words]);
      await Promise.all([
        ceph("osd", "new", osd),
        server.must(["ceph-osd", "-i", "0", "--mkfs", "--osd-uuid", osd, "--no-mon-config"]),
      ]);
      server.daemon("osd", ["ceph-osd", "-d", "-i", "0"]);
      server.daemon("mds", ["ceph-mds", "-d", "-i", "a"]);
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

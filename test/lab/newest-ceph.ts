import { mkdirSync, writeFileSync } from "node:fs";
import { machine } from "node:os";
import { join } from "node:path";
import { cached } from "./cache.js";
import type { Network } from "./network.js";
import { unpackFromSid } from "./sid.js";

const PACKAGES = ["ceph-mon", "ceph-osd", "ceph-mds", "ceph-fuse"];

/**
 * Writes scripts into the hosts' /usr/local, `prefix`, that run the Ceph of Debian's sid, each program with sid's own libraries. An MDS that is started this
 * way cannot restart itself after it was failed.
 */
export async function installNewestCeph(network: Network, prefix: string): Promise<void> {
  // The hosts have an empty /var/cache.
  const root = "/usr/local/ceph";
  mkdirSync(join(prefix, "ceph"));
  network.binds.push([await cached("ceph-sid", (directory) => unpackFromSid(directory, PACKAGES)), root]);
  const lib = `${root}/usr/lib/${machine()}-linux-gnu`;
  const run = `exec ${lib}/ld-linux-*.so.? --library-path ${lib}:${lib}/ceph:${root}/usr/lib ${root}/usr/bin`;
  const plugins = `--plugin-dir=${lib}/ceph --erasure-code-dir=${lib}/ceph/erasure-code --osd-class-dir=${lib}/rados-classes`;
  const commands = {
    ...Object.fromEntries(PACKAGES.map((name) => [name, `${run}/${name} ${plugins}`])),
    "ceph-conf": `${run}/ceph-conf`,
    ceph: `PYTHONHOME=${root}/usr ${run}/python3 ${root}/usr/bin/ceph`,
    // A new cluster would reject the lab's AES keys.
    monmaptool: `${run}/monmaptool --auth-allowed-ciphers aes,aes256k`,
  };
  for (const [name, command] of Object.entries(commands))
    writeFileSync(join(prefix, "bin", name), `#!/bin/sh\n${command} "$@"\n`, { mode: 0o755 });
}

import { writeFileSync } from "node:fs";
import { machine } from "node:os";
import { join } from "node:path";
import { cached } from "./cache.js";
import { unpackFromSid } from "./sid.js";

const PACKAGES = ["ceph-mon", "ceph-osd", "ceph-mds", "ceph-fuse"];

/**
 * Writes scripts into `bin` that run the Ceph of Debian's sid, each program with sid's own libraries. An MDS that is started this
 * way cannot restart itself after it was failed.
 */
export async function installNewestCeph(bin: string): Promise<void> {
  const root = await cached("ceph-sid", (directory) => unpackFromSid(directory, PACKAGES));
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
    writeFileSync(join(bin, name), `#!/bin/sh\n${command} "$@"\n`, { mode: 0o755 });
}

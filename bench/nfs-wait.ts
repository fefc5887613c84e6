/**
 * How long an NFS server makes other hosts wait for a file that a dead host had open for writing. No Holdfast node runs: this
 * is the storage's part of a failover. As root: `node dist/bench/nfs-wait.js [uml|qemu] [RUNS]`.
 */
import { writeFileSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { guestPrograms } from "../test/lab/guest/guest.js";
import { runInside, startGuestSite } from "../test/lab/guest/inside.js";
import { Lab } from "../test/lab/lab.js";
import { missingPrograms, STORAGE_PROGRAMS } from "../test/lab/needs.js";
import { end, firstLine, IN_GUEST } from "../test/lab/processes.js";

interface Variant {
  readonly name: string;
  /** Files in /proc/fs/nfsd. */
  readonly settings?: Record<string, string>;
  /** Expires the dead client at the server right after its death. */
  readonly expires?: boolean;
}

const WITH_DELEGATIONS: readonly Variant[] = [
  { name: "defaults (lease 90 s)" },
  { name: "nfsv4leasetime 15", settings: { nfsv4leasetime: "15" } },
  { name: "expire to clients/N/ctl", expires: true },
];
const WITHOUT_DELEGATIONS: Variant = { name: "fs.leases-enable 0" };

const HOLD = 'exec 3<>"$1"; echo first >&3; sync "$1"; echo holds; exec sleep infinity';
const CLIENT = `$(dirname $(grep -l 'address: "10.77.0.1:' /proc/fs/nfsd/clients/*/info))`;

/** n1 opens an existing file for reading and writing, writes and dies. n2 then opens it, writes and calls fsync. */
async function measure(lab: Lab, variant: Variant, file: string): Promise<string> {
  const [dead, survivor] = lab.nodes;
  const onServer = (script: string) => lab.storageHost.must(["sh", "-c", script]);
  await dead.host.must(["touch", file]);
  const holder = dead.host.spawn(["sh", "-c", HOLD, "hold", file]);
  await firstLine(holder);
  const states = await onServer(`cat ${CLIENT}/states`);
  const delegation = /type: deleg, access: (\w+)/.exec(states)?.[1] ?? "none";
  await dead.die();
  const began = performance.now();
  if (variant.expires === true) await onServer(`echo expire >${CLIENT}/ctl`);
  await survivor.host.must(["dd", `of=${file}`, "conv=notrunc,fsync"], { input: "second" });
  const seconds = (performance.now() - began) / 1000;
  await dead.thaw();
  await end(holder, "SIGKILL");
  return `${seconds.toFixed(1)} s (delegation: ${delegation})`;
}

async function report(variant: Variant, runs: number): Promise<void> {
  const lab = await Lab.create({ storage: "nfs", volumeOptions: variant.settings ?? {} });
  const waits: string[] = [];
  while (waits.length < runs)
    waits.push(await measure(lab, variant, `${lab.mountPoint}/demo/${waits.length}`));
  console.log(`${variant.name.padEnd(26)} ${waits.join(", ")}`);
}

const [kernel = "uml", runs = "3"] = process.argv.slice(2);
if ((kernel !== "uml" && kernel !== "qemu") || !/^[1-9]\d*$/.test(runs)) {
  console.error("usage: nfs-wait.js [uml|qemu] [RUNS]");
  process.exit(2);
}
if (IN_GUEST) {
  for (const variant of WITH_DELEGATIONS) await report(variant, Number(runs));
  writeFileSync("/proc/sys/fs/leases-enable", "0");
  await report(WITHOUT_DELEGATIONS, Number(runs));
  process.exit(0);
}
const why = missingPrograms({ ...guestPrograms(kernel), ...STORAGE_PROGRAMS.nfs });
if (why !== null) {
  console.error(why);
  process.exit(2);
}
const site = await startGuestSite(kernel);
console.log(`Linux ${(await site.guest.must(["uname", "-r"])).trim()}, NFS 4.2`);
process.exitCode = (await runInside(site, fileURLToPath(import.meta.url), [kernel, runs])) ?? 1;
await site.network.close();

import { existsSync } from "node:fs";
import { open, readFile } from "node:fs/promises";
import { type Mount, mountWith } from "../vfs/shares/mounts.js";
import { parseAddress } from "../wire/address.js";
import type { NodeConfig } from "./config.js";
import type { Finding } from "./preflight/share.js";
import { cephFence } from "../fence/ceph.js";
import { layoutLines } from "../fence/colocation.js";
import { glusterFence } from "../fence/gluster.js";
import { configuredMountPoints, pointsInUse, readMountTable, remountProblem } from "../fence/mount-point.js";
import { otherMountWarnings } from "../fence/other-mounts.js";
import { type Run, runProgram } from "../fence/program.js";
import type { StorageFence } from "../fence/storage-fence.js";

/** The built-in fence of a configuration; null: it has none. */
export function storageFenceOf(config: NodeConfig, run: Run): StorageFence | null {
  const { ceph, gluster, commandTimeoutMs } = config.fence;
  if (ceph !== undefined) return cephFence(ceph, run, commandTimeoutMs);
  if (gluster === undefined) return null;
  const address = gluster.address ?? parseAddress(config.advertise.grpc)?.host ?? "";
  return glusterFence(gluster, address, run, commandTimeoutMs);
}

/** Whether this host should mount its storage again by itself. That needs systemd, which a container lacks. */
export function wantsRemounts({ fence, roles }: NodeConfig): boolean {
  const isWanted = (fence.ceph ?? fence.gluster) !== undefined && fence.remount !== false;
  return isWanted && roles.includes("file-node") && existsSync("/run/systemd/system");
}

/** For `check host`. */
export async function checkRemount(config: NodeConfig): Promise<Finding[]> {
  if (!wantsRemounts(config)) return [];
  const paths = config.shares.map(({ path }) => path);
  const points = pointsInUse(await configuredMountPoints(), paths);
  const problems = new Set<string>();
  for (const point of points.length > 0 ? points : [""])
    problems.add(await remountProblem(runProgram, point));
  problems.delete("");
  const warnings = [...problems, ...otherMountWarnings(await readMountTable(), points, paths)];
  const works: Finding = { check: "remount", result: "ok", text: "systemd can mount the storage again" };
  return [
    ...(problems.size === 0 ? [works] : []),
    ...warnings.map((text): Finding => ({ check: "remount", result: "warn", text })),
  ];
}

/** The addresses or names of the cluster's hosts. */
export function hostsOf({ cluster }: NodeConfig): string[] {
  return cluster.members.flatMap(({ grpc }) => parseAddress(grpc)?.host ?? []);
}

/** The mount that a directory is on; null where the system does not tell. */
export async function mountOf(path: string): Promise<Mount | null> {
  const directory = await open(path, "r");
  try {
    const told = (file: string) => readFile(`/proc/self/${file}`, "utf8").catch(() => "");
    const id = /^mnt_id:\s*(\d+)/m.exec(await told(`fdinfo/${directory.fd}`))?.[1];
    return id === undefined ? null : mountWith(await told("mountinfo"), id);
  } finally {
    await directory.close();
  }
}

/** For `check host`: whether the built-in fence could evict this host's mounts, and this host those of others. Evicts nothing. */
export async function checkFence(config: NodeConfig): Promise<Finding[]> {
  const fence = storageFenceOf(config, runProgram);
  if (fence === null) return [];
  const check = `fence.${fence.kind}`;
  try {
    const identities = new Set<string>();
    for (const { path } of config.shares) identities.add(await fence.identify(path, await mountOf(path)));
    const [notes, warnings] = [new Set<string>(), new Set<string>()];
    for (const identity of identities) {
      for (const warning of await fence.check(identity)) warnings.add(warning);
      const layout = await layoutLines(fence.layout(identity, hostsOf(config), true));
      for (const note of layout.notes) notes.add(note);
      for (const warning of layout.warnings) warnings.add(warning);
    }
    return [
      {
        check,
        result: "ok",
        text: `can evict; the storage knows this host as ${[...identities].join(", ")}`,
      },
      ...[...notes].map((text): Finding => ({ check, result: "ok", text })),
      ...[...warnings].map((text): Finding => ({ check, result: "warn", text })),
    ];
  } catch (error) {
    return [{ check, result: "fail", text: (error as Error).message }];
  }
}

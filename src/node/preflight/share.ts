import { readFile } from "node:fs/promises";
import { ensureEffectsDirectory } from "../../vfs/names.js";
import { EFFECTS_DIRECTORY } from "../../vfs/paths.js";
import { readIdentities } from "../../vfs/shares/identity.js";
import { type Mount, mayCache, mountAdvice, mountProblem, mountWith } from "../../vfs/shares/mounts.js";
import { watchOthers } from "../../vfs/shares/watch-others.js";
import { protectionDoubt } from "../../vfs/shares/protection.js";
import { sambaAclRejection } from "../../vfs/shares/samba-acls.js";
import { tryStorage } from "../../vfs/shares/trial.js";
import { PosixVfs } from "../../vfs/posix-vfs.js";
import { liveScheduler } from "../../runtime/live-scheduler.js";
import type { NodeConfig } from "../config.js";
import { glusterCaches } from "./gluster-caches.js";
import { checkContent } from "./share-content.js";

/** The result of one check. `warn`: it works, but needs attention. */
export interface Finding {
  readonly check: string;
  readonly result: "ok" | "warn" | "fail";
  readonly text: string;
  /** The warning is normal until the other hosts have been checked too. */
  readonly awaitsOthers?: true;
}

/** Each host leaves a probe file with its node's name: a host that sees the others' files has the same share. */
const PROBE_PREFIX = "checked-";

/** By mount: what the watch of the other nodes has found. */
type Watches = Map<string, Awaited<ReturnType<typeof watchOthers>>>;

/** Running nodes probe the first share of each mount by name, so that one is checked first. The findings are in the file's order. */
export async function checkShares(config: NodeConfig): Promise<Finding[]> {
  const watches: Watches = new Map();
  const findings = new Map<string, Finding[]>();
  for (const share of config.shares.toSorted((a, b) => (a.name < b.name ? -1 : 1)))
    findings.set(share.name, await checkShare(config, share, watches));
  return config.shares.flatMap(({ name }) => findings.get(name) ?? []);
}

/** Checks that a share exists, supports the required operations, and is the same as on the other hosts. */
export async function checkShare(
  config: NodeConfig,
  share: NodeConfig["shares"][number],
  watches: Watches = new Map(),
): Promise<Finding[]> {
  const check = `share ${share.name}`;
  const found = (result: Finding["result"], text: string): Finding => ({ check, result, text });
  let vfs: PosixVfs;
  try {
    vfs = await PosixVfs.open(share.path);
  } catch (error) {
    return [found("fail", `${share.path}: ${(error as Error).message}`)];
  }
  try {
    const fitness = await tryStorage(vfs, config.name);
    if (fitness === "full") return [found("fail", `${share.path} has no free space`)];
    if (!fitness.fit) return [found("fail", `${share.path}: ${fitness.why}`)];
    const { mountId } = await vfs.place();
    const mount = mountWith(await readFile("/proc/self/mountinfo", "utf8").catch(() => ""), mountId);
    const findings = [found(...(await coherence(vfs, mount, config, share, watches)))];
    const others = await meet(vfs, config);
    const [owner] = (await readIdentities(vfs)).filter(
      ({ clusterName }) => clusterName !== config.cluster.id,
    );
    if (owner !== undefined) findings.push(found("fail", `it belongs to cluster ${owner.clusterName}`));
    if (others.missing.length === 0) findings.push(found("ok", "all members have the same share"));
    else
      findings.push({
        ...found(
          "warn",
          `no probe file of ${others.missing.join(" and ")} is visible here: run this on their hosts too; if you have, it is not the same share`,
        ),
        awaitsOthers: true,
      });
    const acls = (await sambaAclRejection(share.path, share)) || (await protectionDoubt(share));
    if (acls !== "") findings.push(found("fail", acls));
    return [...findings, ...(await checkContent(check, share.path))];
  } catch (error) {
    return [found("fail", `${share.path}: ${(error as Error).message}`)];
  } finally {
    await vfs.close();
  }
}

/** One host cannot test this alone: it needs a node that runs on another. */
async function coherence(
  vfs: PosixVfs,
  mount: Mount | null,
  { name, cluster }: NodeConfig,
  share: NodeConfig["shares"][number],
  watches: Watches,
): Promise<[Finding["result"], string]> {
  const others = cluster.members.map((member) => member.name).filter((each) => each !== name);
  const bad = share.acceptIncoherent || others.length === 0 ? "warn" : "fail";
  const caches = mount === null ? "" : mountProblem(mount) || (await glusterCaches(mount));
  if (caches !== "") return [bad, caches];
  const point = mount?.point ?? "";
  const { timely, late } =
    watches.get(point) ?? (await watchTwice(vfs, mount !== null && mayCache(mount) ? others : []));
  watches.set(point, { timely, late });
  if (late.length > 0)
    return [
      bad,
      `changes by ${late.join(", ")} become visible late here, so writes can be lost: ${mountAdvice(mount)}`,
    ];
  const fit = `${share.path} supports all required operations`;
  if (timely.length > 0) return ["ok", `${fit}, and shows the writes of ${timely.join(", ")} immediately`];
  const isUntested = others.length > 0 && mount !== null && mayCache(mount);
  return ["ok", isUntested ? `${fit}; coherence is tested once another node runs` : fit];
}

/** A cache that expires just as a count changes passes one watch. */
async function watchTwice(vfs: PosixVfs, names: readonly string[]): ReturnType<typeof watchOthers> {
  const first = await watchOthers(vfs, names, liveScheduler);
  return first.late.length > 0 ? first : watchOthers(vfs, first.timely, liveScheduler);
}

async function meet(vfs: PosixVfs, { name, cluster }: NodeConfig): Promise<{ readonly missing: string[] }> {
  await ensureEffectsDirectory(vfs);
  const own = `${EFFECTS_DIRECTORY}/${PROBE_PREFIX}${name}`;
  if ((await vfs.stat(own)) === null) await (await vfs.create(own)).close();
  const { names } = await vfs.list(EFFECTS_DIRECTORY, PROBE_PREFIX, 100);
  const met = new Set(names.map((each) => each.slice(PROBE_PREFIX.length)));
  return { missing: cluster.members.map((member) => member.name).filter((each) => !met.has(each)) };
}

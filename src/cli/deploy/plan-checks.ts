/** What `init` and `deploy` find wrong or doubtful in a plan, before they write a bundle. */
import { posix } from "node:path";
import type { NodeConfig } from "../../node/config.js";
import { AccountCheck } from "../../node/principals.js";
import { exportWarnings } from "../../node/shares/nfs-exports.js";
import { withoutOverlaps } from "../../node/shares/overlap.js";
import { isWithin } from "../../runtime/is-within.js";
import { HoldfastError } from "../../wire/errors.js";
import { shown } from "../local-directory.js";
import { usageError } from "../usage-error.js";
import { ETC } from "./bundle.js";
import type { ClusterDirectory } from "./cluster-directory.js";
import { type Plan, withFlags } from "./plan.js";

/** The configuration of each host. Throws what a node would reject; `flags` are as for `withFlags`. */
export async function checkedConfigs(
  directory: ClusterDirectory,
  plan: Plan,
  flags: Parameters<typeof withFlags>[0] = [],
): Promise<NodeConfig[]> {
  const configs = await withFlags(flags, () =>
    Promise.all(plan.hosts.map((host) => directory.check(plan, host))),
  ).catch((error: unknown) => {
    if (!(error instanceof HoldfastError) || !directory.exists) throw error;
    // The operator edits the plan, and never a node's configuration.
    const message = error.message.replace(/^configuration:/, () => `${shown(directory.planFile)}:`);
    throw new HoldfastError(error.code, message, error.extras);
  });
  const outside = configs[0]?.shares.find(({ path }) => !isWithin(plan.mount, path));
  if (outside !== undefined)
    throw usageError(
      `share ${outside.name} is not below ${plan.mount}`,
      "name the storage's mount point with --mount",
    );
  return configs;
}

/** Whole lines. Some compare the plan with the bundles, so ask before those are written again. */
export function planWarnings(
  directory: ClusterDirectory,
  plan: Plan,
  configs: readonly NodeConfig[],
): string[] {
  const { shares = [], fence } = configs[0] ?? {};
  const absent = [...directory.carriedFiles(plan)].flatMap(([name, content]) => (content ? [] : name));
  const lacksFence = (fence?.ceph ?? fence?.gluster ?? fence?.command) === undefined;
  const warnings = [
    ...directory
      .sectionsTurned("off", plan)
      .map(
        (section) =>
          `this change turns ${section} off: the bundles had it, and cluster.yaml no longer gives it`,
      ),
    ...absent.map(
      (name) => `${name} is not beside cluster.yaml, so each host needs it as ${posix.join(ETC, name)}`,
    ),
    ...withoutOverlaps(shares).withheld.map(({ why }) => why),
    // Only cluster.yaml can have these, and they must not prevent a renewal of the certificates.
    ...configs
      .slice(0, 1)
      .flatMap((config) => [
        ...new AccountCheck(config, null).warnings(config),
        ...exportWarnings(config, null),
      ]),
    ...(plan.hosts.length < 3 ? ["with fewer than three hosts, the failure of one stops the cluster"] : []),
    ...(plan.storage !== "none" && plan.hosts.length > 1 && lacksFence
      ? [
          "without a fence, a dead host's files stay blocked, and its late writes can land. See docs/operating/fencing.md",
        ]
      : []),
  ];
  const notes = directory
    .sectionsTurned("on", plan)
    .map(
      (section) => `this change turns ${section} on. To keep it off, write "${section}: null" below settings`,
    );
  return [...notes.map((text) => `note: ${text}`), ...warnings.map((text) => `warning: ${text}`)];
}

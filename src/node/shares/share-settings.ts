import { sleep } from "../../runtime/wait.js";
import { createHash } from "node:crypto";
import { hasExposure } from "../../access/exposure.js";
import { type Identity, PrincipalList } from "../../auth/identity.js";
import type { AclMode, ShareRight } from "../../filenode/api.js";
import type { Replica } from "../../replica/api.js";
import type { Runtime } from "../../runtime/index.js";
import { withoutDefaults } from "../../wire/export-entries.js";
import type { v1 } from "../../wire/index.js";
import type { NodeConfig } from "../config.js";
import { fieldsWith } from "../schema/share.js";
import { type Condition, shareCondition } from "../../wire/conditions.js";

type Share = NodeConfig["shares"][number];

/** What the cluster grants on a share, by a node's configuration. */
export function settingsOf({
  name,
  leases,
  handleTimeoutMs,
  continuouslyAvailable = true,
}: Share): v1.IShareRecord {
  return {
    name,
    continuouslyAvailable,
    scaleOut: leases === "read",
    leaseMask: 7,
    handleTimeoutMs: handleTimeoutMs ?? 0,
  };
}

const AGAIN_MS = 1_000;

/** What share settings stand on. */
export interface SettingsParts {
  readonly config: Pick<NodeConfig, "name" | "shares">;
  readonly runtime: Pick<Runtime, "scheduler" | "log">;
  readonly replica: Pick<Replica, "propose" | "state">;
}

/**
 * Brings the cluster's record of this node's shares in line with its configuration, once at its start: so the node that starts
 * last decides. It waits until the cluster is founded.
 */
export async function defineShares(
  { config, runtime, replica }: SettingsParts,
  stopped: () => boolean,
): Promise<void> {
  for (const share of config.shares)
    while (!stopped()) {
      if (replica.state.cluster().uid !== "") {
        const settings = settingsOf(share);
        if (isInForce(replica, settings)) break;
        const { error } = await replica.propose({ defineShare: { share: settings } });
        if (!error) {
          runtime.log.info(
            { ...settings },
            "the settings of the share are those of this node's configuration",
          );
          break;
        }
      }
      await sleep(runtime.scheduler, AGAIN_MS);
    }
}

/** Shares of which another node's configuration says something else. */
export function settingDoubts({ config, replica }: Pick<SettingsParts, "config" | "replica">): Condition[] {
  if (replica.state.cluster().uid === "") return [];
  return config.shares
    .filter((share) => !isInForce(replica, settingsOf(share)))
    .map(({ name }) =>
      shareCondition(
        "SHARE_SETTINGS_CONFLICT",
        name,
        `${fieldsWith("lastStart")
          .join(", ")
          .replace(/,(?= \w+$)/, " or")} differ on another node, which started later: ` +
          "make the configurations the same and restart the nodes",
      ),
    );
}

function isInForce(replica: Pick<Replica, "state">, wanted: v1.IShareRecord): boolean {
  const present = replica.state.cluster().shares.find(({ name }) => name === wanted.name);
  // The settings that an operator has stored in the cluster win over every file.
  if (present?.definition) return true;
  return (
    present !== undefined &&
    present.continuouslyAvailable === wanted.continuouslyAvailable &&
    present.scaleOut === wanted.scaleOut &&
    present.leaseMask === wanted.leaseMask &&
    (present.handleTimeoutMs ?? 0) === wanted.handleTimeoutMs
  );
}

/** Who may do what with the shares of a configuration; undefined: everybody may do everything. */
export function rightsOf(
  shares: readonly Pick<Share, "name" | "users" | "writers">[],
  closed: readonly string[] = [],
): ((identity: Identity, share: string) => ShareRight) | undefined {
  if (
    closed.length === 0 &&
    shares.every(({ users, writers }) => users === undefined && writers === undefined)
  )
    return undefined;
  const rules = new Map(
    shares.map(({ name, users, writers }) => [name, { users: listOf(users), writers: listOf(writers) }]),
  );
  return (identity, share) => {
    if (closed.includes(share)) return "none";
    if (identity.isOperator) return "write";
    const { users, writers } = rules.get(share) ?? {};
    if (users && !users.includes(identity)) return "none";
    return !writers || writers.includes(identity) ? "write" : "read";
  };
}

export function aclModeOf(share: Share | undefined): AclMode {
  if (share?.modes) return "modes";
  if (!share?.acls) return "off";
  return share.accessBasedEnumeration ? "access-based" : "on";
}

export function newFileModeOf(share: Share | undefined): number | undefined {
  return share?.newFileMode === undefined ? undefined : Number.parseInt(share.newFileMode, 8);
}

/** Tells whether two nodes would judge alike; empty where everybody may do everything. */
export function rightsDigest(shares: readonly Share[]): string {
  if (
    rightsOf(shares) === undefined &&
    !shares.some((share) => share.acls || share.modes || hasExposure(share))
  )
    return "";
  const sorted = (names: readonly string[] | undefined) => names && [...new Set(names)].sort();
  const rules = [...shares]
    .sort((a, b) => (a.name < b.name ? -1 : 1))
    .map((share) => [
      share.name,
      sorted(share.users),
      sorted(share.writers),
      ...(share.acls ? [aclModeOf(share)] : []),
      ...(share.modes ? ["modes"] : []),
      ...(share.newFileMode ? [share.newFileMode] : []),
      ...(hasExposure(share) ? [[sorted(share.networks), !!share.encrypt, !!share.hidden]] : []),
      // In their order: the first that matches counts.
      ...(share.nfs ?? []).map(withoutDefaults),
    ]);
  return createHash("sha256").update(JSON.stringify(rules)).digest("hex").slice(0, 16);
}

function listOf(entries: readonly string[] | undefined): PrincipalList | undefined {
  return entries && new PrincipalList(entries);
}

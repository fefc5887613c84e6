/** Decides what `deploy` does on which host, and in which order. It only computes. */
import type { NodeConfig } from "../../../node/config.js";
import { usageError } from "../../usage-error.js";
import { ETC, FENCE_KEYRING, TLS } from "../bundle.js";
import type { InstallPreview } from "../install.js";
import { CONFIG } from "../installed-files.js";
import { compareReleases } from "../older-nodes.js";
import type { Plan, PlannedHost } from "../plan.js";
import { unfit } from "../this-host.js";
import type { DebianPackage, Facts } from "./survey.js";

export type Step =
  | { readonly kind: "programs"; readonly packages: readonly string[] }
  | { readonly kind: "package" | "cephConf" | "cephKey" | "fstab" | "mount" | "fenceKey" }
  | { readonly kind: "certificate" | "install" | "restart" | "registerLease" }
  | { readonly kind: "peers"; readonly conf: string }
  | { readonly kind: "stopKeepalived"; readonly hosts: readonly string[] };

/** A host as `cluster.yaml` wants it, and as it is. */
export interface Target {
  readonly host: PlannedHost;
  readonly config: NodeConfig;
  readonly facts: Facts;
  /** What its node says; absent if that does not respond. */
  readonly node?: {
    readonly isLeader: boolean;
    readonly isLearner: boolean;
    readonly isHealthy: boolean;
    readonly needsRestart: boolean;
  };
  /** The cluster has no record of its node's lease, and the plan shortens a lease. */
  readonly mustRegisterLease: boolean;
  readonly hasOtherCa: boolean;
  /** Its present keepalived.conf with the plan's peers. */
  readonly withPeers: string;
  readonly bundleHasFenceKey: boolean;
  readonly needsCertificate: boolean;
  /** With its new keepalived.conf, it would not hear hosts that have the old one. */
  readonly changesVrrp: boolean;
  /** From a dry run of `install`; absent while the host lacks something that `install` needs. */
  readonly preview?: InstallPreview;
}

/** The steps on one host, between two looks at the cluster's health. */
export interface Visit {
  readonly target: Target;
  readonly steps: readonly Step[];
  /** It begins only while the other hosts are healthy, and ends when this one is too. */
  readonly isRolling: boolean;
}

const step = (
  kind: Exclude<Step["kind"], "programs" | "stopKeepalived" | "peers">,
  isNeeded = true,
): Step[] => (isNeeded ? [{ kind }] : []);

/** Ceph's mount helper hands the mount point to a shell, unquoted. */
const PLAIN_PATH = /^[\w./@+-]+$/;

/** What a host needs before `install` can run there, but for the package. */
export function preparation(plan: Plan, { host, config, facts, bundleHasFenceKey }: Target): Step[] {
  const { ceph } = config.fence;
  const isAway = plan.storage !== "none" && plan.storage !== "local" && !facts.isMounted;
  const addsMount = isAway && !facts.isInFstab;
  if (addsMount && plan.storage !== "ceph" && plan.storage !== "other")
    throw unfit(
      `${host.name} has no line for ${plan.mount} in /etc/fstab`,
      `add it as in docs/operating/${plan.storage === "gluster" ? "glusterfs" : "storage"}.md: deploy writes that line only for CephFS`,
    );
  const addsCeph = addsMount && plan.storage === "ceph";
  if (addsCeph && !PLAIN_PATH.test(plan.mount))
    throw usageError(
      `ceph-fuse cannot mount ${plan.mount} from /etc/fstab`,
      "give mount in cluster.yaml only letters, digits and . _ - + @, or mount the storage yourself",
    );
  const needs: Record<DebianPackage, boolean> = {
    keepalived: plan.virtualIp !== undefined,
    curl: plan.virtualIp !== undefined,
    nftables: plan.virtualIp !== undefined || config.nfs !== undefined,
    iproute2: ceph?.markDown === true,
    "ceph-common": ceph !== undefined,
    "ceph-fuse": addsCeph,
  };
  const packages = facts.missing.filter((name) => needs[name as DebianPackage]);
  if (packages.length > 0 && facts.architecture === "")
    throw unfit(`${host.name} lacks ${packages.join(", ")}, and has no apt`, "install these programs there");
  const lacksFenceKey =
    ceph?.keyring === `${ETC}/${FENCE_KEYRING}` && !facts.hasFenceKey && !bundleHasFenceKey;
  return [
    ...(packages.length > 0 ? [{ kind: "programs", packages } as const] : []),
    ...step("cephConf", addsCeph && !facts.hasCephConf),
    ...step("cephKey", addsCeph && !facts.hasCephKey),
    ...step("fstab", addsCeph),
    ...step("mount", addsCeph || (isAway && facts.isInFstab)),
    ...step("fenceKey", lacksFenceKey),
  ];
}

/**
 * All visits, in their order:
 * 1. Members whose nodes are stopped or not installed. Starting them takes nothing from the cluster.
 * 2. Hosts that join, since a restart may need their votes. The others get them as VRRP peers first, or they would take the
 *    virtual IP too. If the others need new VRRP settings to hear them, they join last.
 * 3. The upgrade of the running nodes. It comes before any new setting, which an older node may not know.
 * 4. The bundles of the running nodes.
 */
export function visitsOf(plan: Plan, targets: readonly Target[], build: string): Visit[] {
  for (const target of targets) checkProgram(target, build);
  const isNew = ({ host, facts }: Target) => host.join === true && facts.user === "";
  const stopped = targets.filter(({ facts }) => !facts.isRunning);
  const joining = stopped.filter(isNew);
  const joinsLast = joining.length > 0 && targets.some(({ changesVrrp }) => changesVrrp);
  // A learner may get its vote, and a node that is unhealthy may need this very change. The leader goes last, so that leadership moves once.
  const rank = ({ node }: Target) =>
    node?.isLearner ? -1 : node?.isHealthy !== true ? 0 : node.isLeader ? 2 : 1;
  const running = targets.filter(({ facts }) => facts.isRunning).sort((a, b) => rank(a) - rank(b));
  const start = (target: Target): Visit => ({
    target,
    steps: [
      ...step("package", target.facts.build !== build),
      ...preparation(plan, target),
      ...bundleSteps(target),
    ],
    isRolling: false,
  });
  const configure = (target: Target): Visit => {
    const { facts, node, preview } = target;
    const restarts = facts.build === build && node?.needsRestart === true && preview?.restartsNode === false;
    // A node whose certificate has expired is unhealthy until it has the new one, and takes that up without a restart.
    const onlyRenews = preview?.files.every((path) => path === `${ETC}/${TLS.cert}`) && !preview.restartsNode;
    // No node is healthy while hosts have yet to join, and none responds under another CA.
    const isBlind = joinsLast || targets.some(({ hasOtherCa }) => hasOtherCa);
    return {
      target,
      steps: [...preparation(plan, target), ...bundleSteps(target), ...step("restart", restarts)],
      isRolling: restarts || !(onlyRenews || (isBlind && preview?.restartsNode === false)),
    };
  };
  const rolling = (kind: "package" | "registerLease", isNeeded: (target: Target) => boolean) =>
    running.map((target) => ({ target, steps: step(kind, isNeeded(target)), isRolling: true }));
  const peers = (target: Target): Visit => {
    const isNeeded = joining.length > 0 && target.withPeers !== target.facts.keepalivedConf;
    return { target, steps: isNeeded ? [{ kind: "peers", conf: target.withPeers }] : [], isRolling: false };
  };
  const visits = [
    ...stopped.filter((target) => !isNew(target)).map(start),
    ...(joinsLast ? [] : [...running.map(peers), ...joining.map(start)]),
    ...rolling("package", ({ facts }) => facts.build !== build),
    ...rolling("registerLease", ({ mustRegisterLease }) => mustRegisterLease),
    ...running.map(configure),
    ...(joinsLast ? joining.map(start) : []),
  ];
  return withOneKeepalived(visits.filter(({ steps }) => steps.length > 0));
}

/** Whether a visit may take a running node down. */
export function stopsNode({ target, steps }: Visit): boolean {
  const stops = ({ kind }: Step) =>
    kind === "install"
      ? target.preview?.restartsNode !== false
      : ["package", "restart", "registerLease"].includes(kind);
  return target.facts.isRunning && steps.some(stops);
}

function bundleSteps({ needsCertificate, preview }: Target): Step[] {
  return [
    ...step("certificate", needsCertificate),
    ...step("install", needsCertificate || preview?.changes.length !== 0),
  ];
}

/** Hosts with old and new VRRP settings would each take the virtual IP. So the first to change keeps it, and `install` starts the others again. */
function withOneKeepalived(visits: readonly Visit[]): Visit[] {
  const [first, ...others] = visits.filter(
    ({ target, steps }) => target.changesVrrp && steps.some(({ kind }) => kind === "install"),
  );
  if (others.length === 0) return [...visits];
  const stop: Step = { kind: "stopKeepalived", hosts: others.map(({ target }) => target.host.name) };
  return visits.map((visit) =>
    visit === first
      ? { ...visit, steps: visit.steps.flatMap((each) => (each.kind === "install" ? [stop, each] : each)) }
      : visit,
  );
}

/** Throws unless the host has this build, or apt can bring it. */
function checkProgram({ host, facts }: Target, build: string): void {
  if (facts.build === build) return;
  if (compareReleases(facts.build, build) > 0)
    throw unfit(
      `${host.name} has Holdfast ${facts.build}, and this program is the older ${build}`,
      "install the hosts' version here. To downgrade them, see docs/operating/upgrades.md",
    );
  if (facts.build !== "" && !facts.isPackaged)
    throw unfit(
      `${host.name} has Holdfast ${facts.build}, and not from the Debian package`,
      `bring it to ${build} by hand, as in docs/operating/upgrades.md`,
    );
  // The new package restarts a node before the new bundle arrives.
  if (facts.isRunning && facts.configProblem !== "")
    throw unfit(
      `${host.name} would not start with Holdfast ${build}: ${facts.configProblem}`,
      `correct ${CONFIG} on each host that has this, and run holdfast deploy with --overwrite`,
    );
  if (facts.blockers.length > 0)
    throw unfit(
      `on ${host.name}, ${facts.blockers[0]} runs from the package, which blocks its upgrade`,
      "let it end, and run holdfast deploy again",
    );
  if (facts.architecture === "")
    throw unfit(
      `${host.name} has no apt`,
      `install Holdfast ${build} there, as in docs/reference/installation.md`,
    );
}

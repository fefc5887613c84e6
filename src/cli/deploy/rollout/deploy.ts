/** `holdfast deploy`: looks at all hosts, shows what it will do, asks, and then takes one host at a time. */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { isDeepStrictEqual } from "node:util";
import { askAny } from "../../../admin/ask.js";
import type { StatusRow } from "../../../admin/status.js";
import type { NodeConfig } from "../../../node/config.js";
import { build } from "../../../runtime/version.js";
import { printable } from "../../../wire/format.js";
import { consent } from "../../ask.js";
import { type CliContext, usageError } from "../../context.js";
import { EXIT } from "../../exit-codes.js";
import { shown } from "../../local-directory.js";
import { FENCE_KEYRING } from "../bundle.js";
import { ClusterDirectory } from "../cluster-directory.js";
import { type Identified, identify, type IdentityOptions } from "../identity.js";
import { hearEachOther, KEEPALIVED_CONF, withPeersOf } from "../keepalived.js";
import { rejectOlderNodes } from "../older-nodes.js";
import { checkedConfigs, planWarnings } from "../plan-checks.js";
import { type Plan, type PlannedHost, virtualAddresses } from "../plan.js";
import { unfit } from "../this-host.js";
import { LOOK_MS, statusOf } from "../upgrade.js";
import { type Action, Actions, sayFor, type StepOptions } from "./actions.js";
import { CephAdmin } from "./ceph-admin.js";
import { Exclusion } from "./exclusion.js";
import {
  checkHosts,
  hasMoved,
  hasOtherCa,
  type HostCheckOptions,
  namesOf,
  type Surveyed,
} from "./host-checks.js";
import { excusing, roll } from "./roll.js";
import { JOURNAL_OF_TROUBLE } from "./scripts.js";
import { type HostShell, localShell, ScriptFailure, sshShell } from "./shell.js";
import { membersAt, survey } from "./survey.js";
import { preparation, stopsNode, type Target, type Visit, visitsOf } from "./visits.js";

/** Options of `holdfast deploy`. */
export interface DeployOptions extends StepOptions, IdentityOptions, HostCheckOptions {
  readonly dir?: string;
  readonly host?: readonly string[];
  readonly sshUser: string;
  readonly cephAdmin?: string;
  readonly waitMs: number;
  readonly force?: boolean;
  readonly dryRun?: boolean;
  readonly yes?: boolean;
}

/** None may pass for an option of `ssh`, or end a field of /etc/fstab. */
const WORDS = [
  ["sshUser", "--ssh-user", /^\w[\w.-]*$/, "admin"],
  ["cephAdmin", "--ceph-admin", /^(\w[\w.-]*@)?[\w:][\w.:-]*$/, "root@mon1"],
  ["cephFs", "--ceph-fs", /^\w[\w.-]*$/, "cephfs"],
] as const;

export async function deploy(context: CliContext, options: DeployOptions): Promise<number> {
  for (const [field, flag, form, example] of WORDS)
    if (!form.test(options[field] ?? example))
      throw usageError(
        `${flag} ${JSON.stringify(options[field])} is no name`,
        `write it like ${flag} ${example}`,
      );
  try {
    return await deployCluster(context, ClusterDirectory.find(options.dir), options);
  } catch (error) {
    if (!(error instanceof ScriptFailure)) throw error;
    sayFor(context, error.machine, error.said);
    throw unfit(
      `deploy has stopped at ${error.machine}: it could not ${error.task}`,
      "fix what the lines above say, and run holdfast deploy again: it skips what is done. --host NAME leaves the other hosts alone",
    );
  }
}

/** One run: the cluster as its directory describes it, and the ways to reach it. */
interface Run {
  readonly context: CliContext;
  readonly directory: ClusterDirectory;
  readonly plan: Plan;
  readonly options: DeployOptions;
  readonly shellOf: (name: string) => HostShell;
}

async function deployCluster(
  given: CliContext,
  directory: ClusterDirectory,
  options: DeployOptions,
  plan = directory.read(),
): Promise<number> {
  const configs = await checkedConfigs(directory, plan);
  const hosts = chosenHosts(plan, options.host);
  for (const warning of planWarnings(directory, plan, configs)) given.say(warning);
  const context = directory.connect(given, plan);
  const shellOf = (name: string): HostShell => {
    const host = plan.hosts.find((each) => each.name === name);
    return sshShell(name, `${options.sshUser}@${host?.dnsName ?? host?.address}`);
  };
  const run = { context, directory, plan, options, shellOf };
  const actions = new Actions(context, directory, plan, shellOf, options);

  // One after the other, since ssh may ask about each host's key.
  const surveyed: Surveyed[] = [];
  for (const host of hosts) {
    const config = configs[plan.hosts.indexOf(host)] as NodeConfig;
    surveyed.push({ host, config, facts: await survey(shellOf(host.name), plan, host, config.data) });
  }
  const rows = await statusOf(context);
  rejectOlderNodes(runningNodes(surveyed, rows));
  const { uid, members } = await identify(context, directory, plan, rows, options);
  const foreign = surveyed.find(({ facts }) => facts.isRunning && hasOtherCa(facts, directory));
  const listed = foreign && options.replaceCa ? await membersAt(shellOf(foreign.host.name)) : [];
  checkHosts(directory, plan, surveyed, uid !== "", options, listed);
  const isNew = options.newCluster && uid === "" && !surveyed.some(({ facts }) => facts.hasData);
  // A host that has joined the former cluster would wait to be added to the new one, and the others for it.
  if (isNew && plan.hosts.some(({ join }) => join)) {
    const initial = plan.hosts.map((host) => ({ ...host, join: false }));
    return deployCluster(given, directory, options, { ...plan, hosts: initial });
  }
  const unregistered = await unregisteredLeases(context, surveyed, rows);
  const targets: Target[] = [];
  for (const each of surveyed) {
    const target = targetOf(directory, plan, each, rows, unregistered);
    const canPreview =
      each.facts.build === build &&
      preparation(plan, target).length === 0 &&
      directory.hasCertificate(each.host);
    targets.push(canPreview ? { ...target, preview: await actions.preview(target) } : target);
  }
  if (hosts.length < plan.hosts.length && targets.some(({ changesVrrp }) => changesVrrp))
    throw usageError("new VRRP settings must reach all hosts together", "leave --host out");
  const visits = visitsOf(plan, targets, build);
  const admin = await cephAdminFor(
    visits,
    hosts.map(({ name }) => shellOf(name)),
    options.cephAdmin,
  );
  const planned = new Map(
    visits.map((visit) => [visit, visit.steps.map((step) => actions.of(visit.target, step, admin))]),
  );

  if (visits.length === 0) {
    if (!options.dryRun && uid !== "") {
      directory.remember(uid);
      directory.saveContext(plan);
    }
    const unhealthy = targets.filter(({ node }) => !node?.isHealthy).map(({ host }) => host);
    if (unhealthy.length > 0)
      context.say(`warning: not healthy: ${namesOf(unhealthy)}. Next: holdfast status`);
    context.out(`${namesOf(hosts)}: as ${shown(directory.planFile)} says. Nothing to change.`);
    return EXIT.ok;
  }
  const isSmall = plan.hosts.length < 3 && votersOf(members).length < 3;
  context.out(planText(directory, targets, planned, admin, isSmall));
  if (targets.some((target) => target.hasOtherCa && target.facts.isRunning) && visits.some(stopsNode))
    throw unfit(
      "under another CA, deploy cannot see whether a node may restart",
      hosts.every((host) => directory.hasCertificate(host))
        ? "use the hosts' own build, and edit cluster.yaml until the plan restarts no node"
        : "run holdfast init --refresh, so that each host has a bundle to compare, and then deploy again",
    );
  const edited = targets.filter(({ preview }) => preview?.needsOverwrite && !options.overwrite);
  if (options.dryRun) {
    context.out(`Nothing was changed.${edited.length > 0 ? " This needs --overwrite." : ""}`);
    return EXIT.ok;
  }
  if (edited.length > 0)
    throw unfit(
      `files on ${namesOf(edited.map(({ host }) => host))} were not written by install, as the plan shows`,
      "put what must stay below settings in cluster.yaml, and add --overwrite, which keeps each file as FILE.old",
    );
  await consent("Make these changes?", options.yes ?? false);

  const exclusion = new Exclusion();
  const interrupted = () => {
    context.say("deploy was interrupted. A step that has begun on a host goes on. Next: run it again");
    process.kill(process.pid, "SIGINT");
  };
  process.once("SIGINT", interrupted);
  try {
    await lockHosts(run, exclusion, surveyed, rows);
    if (uid !== "" || isNew) directory.remember(uid);
    directory.save(plan);
    for (const warning of hosts.flatMap((host) => directory.updateBundle(plan, host))) context.say(warning);
    // With the operator's certificate that was renewed just now.
    await apply({ ...run, context: directory.connect(given, plan) }, planned, exclusion, uid !== "");
  } finally {
    process.off("SIGINT", interrupted);
    exclusion.release();
  }
  const next =
    virtualAddresses(plan).length > 1 && !configs[0]?.balanceVirtualIps ? "addresses balance" : "status";
  context.out(`${namesOf(hosts)}: as ${shown(directory.planFile)} says. Next: holdfast ${next}`);
  return EXIT.ok;
}

/** Locks the hosts that change, and those whose nodes respond: a run with another `--host` counts on the same votes. */
async function lockHosts(
  { context, plan, shellOf }: Run,
  exclusion: Exclusion,
  surveyed: readonly Surveyed[],
  rows: readonly StatusRow[],
): Promise<void> {
  for (const { name } of plan.hosts)
    if (surveyed.some(({ host }) => host.name === name)) await exclusion.lock(shellOf(name));
    else if (rows.some(({ node, error }) => node === name && error === null))
      await exclusion.lock(shellOf(name)).catch((error: unknown) => {
        if (!(error instanceof ScriptFailure)) throw error;
        context.say(`warning: ${name} cannot be locked against other runs over SSH`);
      });
  for (const { host, config, facts } of surveyed) {
    const now = await survey(shellOf(host.name), plan, host, config.data);
    const isSame = isDeepStrictEqual([now.build, now.ca, now.config], [facts.build, facts.ca, facts.config]);
    if (!isSame || (now.isRunning && !facts.isRunning))
      throw unfit(`${host.name} has changed since the plan was made`, "run holdfast deploy again");
  }
}

async function apply(
  { context, directory, plan, options, shellOf }: Run,
  planned: ReadonlyMap<Visit, readonly Action[]>,
  exclusion: Exclusion,
  wasIdentified: boolean,
): Promise<void> {
  const recognize = async () => {
    const cluster = await identify(context, directory, plan, await statusOf(context), options);
    if (cluster.uid !== "") directory.remember(cluster.uid);
    return cluster;
  };
  // The nodes may have rejected an operator's certificate that had expired.
  if (!wasIdentified) await recognize();
  let last = "";
  const roller = {
    status: () => statusOf(context),
    voters: async () => votersOf((await recognize()).members),
    async visit(visit: Visit) {
      last = visit.target.host.name;
      for (const action of planned.get(visit) ?? []) {
        exclusion.assertHeld();
        context.out(`${last}: ${printable(action.text)}`);
        await action.apply();
      }
    },
    say: (text: string) => context.out(text),
    pause: () => sleep(LOOK_MS),
  };
  const [looksMax, force] = [options.waitMs / LOOK_MS, options.force ?? false];
  try {
    await roll(roller, [...planned.keys()], { build, looksMax, force, isSmall: plan.hosts.length < 3 });
  } catch (error) {
    if (last !== "" && !(error instanceof ScriptFailure))
      sayFor(context, last, (await shellOf(last).run(JOURNAL_OF_TROUBLE)).stdout);
    throw error;
  }
  await recognize();
}

/** The nodes that respond, also on hosts that `--host` leaves out, and those that run without a response. */
function runningNodes(surveyed: readonly Surveyed[], rows: readonly StatusRow[]) {
  const responding = rows.filter(({ error }) => error === null);
  const silent = surveyed
    .filter(({ host, facts }) => facts.isRunning && !responding.some(({ node }) => node === host.name))
    .map(({ host, facts }) => ({ node: host.name, build: facts.build, level: null }));
  return [...responding, ...silent];
}

const votersOf = (members: Identified["members"]): string[] =>
  members.flatMap(({ name, learner }) => (learner ? [] : (name ?? "")));

/**
 * The nodes that would lose their lease to the plan's shorter one. A node that has registered below cluster version 14 has no lease
 * in its record, and gets none that is longer than the setting of the other nodes.
 */
async function unregisteredLeases(
  context: CliContext,
  surveyed: readonly Surveyed[],
  rows: readonly StatusRow[],
): Promise<string[]> {
  const shortens = ({ config, facts }: Surveyed) =>
    config.options.leaseMs < (facts.config?.options.leaseMs ?? 0);
  const responding = rows.filter(({ error }) => error === null);
  if (!surveyed.some(shortens) || responding.length === 0) return [];
  const endpoints = responding.map(({ address }) => address);
  const { nodes } = await askAny({ ...context, endpoints }, "ListNodes", { stale: true });
  const names = responding
    .map(({ node }) => node)
    .filter((node) => nodes.some(({ name, leaseMs }) => name === node && !leaseMs));
  const left = names.find((name) => !surveyed.some(({ host }) => host.name === name));
  if (left !== undefined)
    throw unfit(
      `${left} has to restart before any node gets a shorter lease`,
      "leave --host out, or restart it",
    );
  return names;
}

function chosenHosts({ hosts }: Plan, names: readonly string[] | undefined): PlannedHost[] {
  const all = hosts.map(({ name }) => name);
  const unknown = names?.find((name) => !all.includes(name));
  if (unknown !== undefined)
    throw usageError(`cluster.yaml has no host ${unknown}`, `give --host one of ${all.join(", ")}`);
  return hosts.filter(({ name }) => names?.includes(name) ?? true);
}

function targetOf(
  directory: ClusterDirectory,
  plan: Plan,
  { host, config, facts }: Surveyed,
  rows: readonly StatusRow[],
  unregistered: readonly string[],
): Target {
  const row = rows.find(({ node }) => node === host.name);
  // A cluster with a leader knows all its members, also those that are down.
  if (row === undefined && rows.some(({ role }) => role === "leader"))
    throw unfit(
      `${host.name} is in cluster.yaml, and is no member of the running cluster`,
      `take it out of the file. To add it, then run holdfast add-host ${host.name}=${host.address}`,
    );
  const responds = row?.error === null;
  if (responds && !facts.isRunning)
    throw row.address === config.member.grpc
      ? unfit(
          `${host.name} runs, but not as the service that install makes`,
          "name the other hosts with --host",
        )
      : hasMoved({ host, config }, row.address);
  const keepalivedConf = directory.bundleContent(plan, host).get(KEEPALIVED_CONF);
  return {
    host,
    config,
    facts,
    ...(responds && {
      node: {
        isLeader: row.role === "leader",
        isLearner: row.role === "learner",
        isHealthy: excusing(row).health === "ok",
        needsRestart:
          row.build !== facts.build || row.conditions.some(({ code }) => code === "RESTART_NEEDED"),
      },
    }),
    mustRegisterLease: unregistered.includes(host.name),
    hasOtherCa: hasOtherCa(facts, directory),
    withPeers: withPeersOf(facts.keepalivedConf, String(keepalivedConf ?? "")),
    bundleHasFenceKey: existsSync(join(directory.bundleOf(host), FENCE_KEYRING)),
    needsCertificate: directory.needsCertificate(plan, host),
    changesVrrp:
      plan.hosts.length > 1 &&
      keepalivedConf !== undefined &&
      !hearEachOther(facts.keepalivedConf, String(keepalivedConf)),
  };
}

/** A host's own Ceph comes first: this machine may administer another one. */
async function cephAdminFor(
  visits: readonly Visit[],
  hosts: readonly HostShell[],
  login: string | undefined,
): Promise<CephAdmin | undefined> {
  const kinds = visits.flatMap(({ steps }) => steps.map(({ kind }) => kind));
  if (!kinds.some((kind) => kind === "cephConf" || kind === "cephKey" || kind === "fenceKey"))
    return undefined;
  if (login !== undefined) return CephAdmin.find([sshShell(login, login)], true);
  return CephAdmin.find([...hosts, localShell], false);
}

function planText(
  directory: ClusterDirectory,
  targets: readonly Target[],
  planned: ReadonlyMap<Visit, readonly Action[]>,
  admin: CephAdmin | undefined,
  hasFewVoters: boolean,
): string {
  const visits = [...planned.keys()];
  const unchanged = targets.filter((target) => !visits.some((visit) => visit.target === target));
  const isRolling = visits.some((visit) => visit.isRolling);
  // Hosts that follow each other with the same steps share their lines.
  const groups: { hosts: string[]; steps: string[] }[] = [];
  for (const [{ target }, actions] of planned) {
    const steps = actions.flatMap(({ text, details = [] }) => [
      `  ${text}`,
      ...details.map((line) => `      ${line}`),
    ]);
    if (!isDeepStrictEqual(groups.at(-1)?.steps, steps)) groups.push({ hosts: [], steps });
    groups.at(-1)?.hosts.push(`${target.host.name} (${target.host.address})`);
  }
  const lines = [
    `The plan for ${shown(directory.planFile)}, with Holdfast ${build}:`,
    ...groups.flatMap(({ hosts, steps }) => [`On ${hosts.join(", then ")}:`, ...steps]),
    ...(unchanged.length > 0 ? [`No change on ${namesOf(unchanged.map(({ host }) => host))}.`] : []),
    ...(targets.some((target) => target.hasOtherCa)
      ? ["Every operator and program with a certificate of the hosts' present CA is shut out."]
      : []),
    ...(admin ? [`Ceph's admin key is used on ${admin.shell.name}, and stays there.`] : []),
    ...(isRolling ? ["A running host changes only while the others are healthy."] : []),
    ...(visits.some(stopsNode) && hasFewVoters
      ? ["With fewer than three voters, each restart interrupts the clients."]
      : []),
  ];
  return lines.map(printable).join("\n");
}

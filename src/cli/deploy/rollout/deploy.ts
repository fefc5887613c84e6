/** `holdfast deploy`: looks at all hosts, shows what it will do, asks, and then takes one host at a time. */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { isDeepStrictEqual } from "node:util";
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
import { hearEachOther, KEEPALIVED_CONF } from "../keepalived.js";
import { checkedConfigs, planWarnings } from "../plan-checks.js";
import { type Plan, type PlannedHost, virtualAddresses } from "../plan.js";
import { unfit } from "../this-host.js";
import { LOOK_MS, statusOf } from "../upgrade.js";
import { type Action, Actions, sayFor, type StepOptions } from "./actions.js";
import { CephAdmin } from "./ceph-admin.js";
import { excusing, roll } from "./roll.js";
import { type HostShell, localShell, ScriptFailure, sshShell } from "./shell.js";
import { type Facts, survey } from "./survey.js";
import { preparation, type Target, type Visit, visitsOf } from "./visits.js";

/** Options of `holdfast deploy`. */
export interface DeployOptions extends StepOptions {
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
      "fix what the lines above say, and run holdfast deploy again: it skips what is done",
    );
  }
}

async function deployCluster(
  given: CliContext,
  directory: ClusterDirectory,
  options: DeployOptions,
): Promise<number> {
  const plan = directory.read();
  const configs = await checkedConfigs(directory, plan);
  const hosts = chosenHosts(plan, options.host);
  for (const warning of planWarnings(directory, plan, configs)) given.say(warning);
  const context = directory.connect(given, plan);
  const shellOf = (name: string): HostShell => {
    const host = plan.hosts.find((each) => each.name === name);
    return sshShell(name, `${options.sshUser}@${host?.dnsName ?? host?.address}`);
  };
  const actions = new Actions(context, directory, plan, shellOf, options);

  // One after the other, since ssh may ask about each host's key.
  const surveyed: [PlannedHost, Facts][] = [];
  for (const host of hosts) surveyed.push([host, await survey(shellOf(host.name), plan, host)]);
  const rows = await statusOf(context);
  const targets: Target[] = [];
  for (const [host, facts] of surveyed) {
    const target = targetOf(
      directory,
      plan,
      host,
      configs[plan.hosts.indexOf(host)] as NodeConfig,
      facts,
      rows,
    );
    const canPreview =
      facts.build === build && preparation(plan, target).length === 0 && directory.hasCertificate(host);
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
    const unhealthy = targets.filter(({ node }) => !node?.isHealthy).map(({ host }) => host);
    if (unhealthy.length > 0)
      context.say(`warning: not healthy: ${namesOf(unhealthy)}. Next: holdfast status`);
    context.out(`${namesOf(hosts)}: as ${shown(directory.planFile)} says. Nothing to change.`);
    return EXIT.ok;
  }
  context.out(planText(directory, targets, planned, admin, rows));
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

  directory.save(plan);
  for (const warning of hosts.flatMap((host) => directory.updateBundle(plan, host))) context.say(warning);
  // With the operator's certificate that was renewed just now.
  const cluster = directory.connect(given, plan);
  const roller = {
    status: () => statusOf(cluster),
    async visit(visit: Visit) {
      for (const action of planned.get(visit) ?? []) {
        context.out(`${visit.target.host.name}: ${printable(action.text)}`);
        await action.apply();
      }
    },
    say: (text: string) => context.out(text),
    pause: () => sleep(LOOK_MS),
  };
  const leases = new Map(
    surveyed.flatMap(([{ name }, { leaseMs }]) => (leaseMs === null ? [] : [[name, leaseMs]])),
  );
  await roll(roller, visits, {
    build,
    looksMax: options.waitMs / LOOK_MS,
    force: options.force ?? false,
    leases,
  });
  const next =
    virtualAddresses(plan).length > 1 && !configs[0]?.balanceVirtualIps ? "addresses balance" : "status";
  context.out(`${namesOf(hosts)}: as ${shown(directory.planFile)} says. Next: holdfast ${next}`);
  return EXIT.ok;
}

const namesOf = (hosts: readonly PlannedHost[]) => hosts.map(({ name }) => name).join(", ");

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
  host: PlannedHost,
  config: NodeConfig,
  facts: Facts,
  rows: readonly StatusRow[],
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
    throw unfit(
      `${host.name} runs, but not as the service that install makes`,
      "name the other hosts with --host",
    );
  const keepalivedConf = directory.bundleContent(plan, host).get(KEEPALIVED_CONF);
  return {
    host,
    config,
    facts,
    ...(responds && {
      node: {
        isLeader: row.role === "leader",
        isHealthy: excusing(row).health === "ok",
        needsRestart:
          row.build !== facts.build || row.conditions.some(({ code }) => code === "RESTART_NEEDED"),
      },
    }),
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
  rows: readonly StatusRow[],
): string {
  const visits = [...planned.keys()];
  const unchanged = targets.filter((target) => !visits.some((visit) => visit.target === target));
  const isRolling = visits.some((visit) => visit.isRolling);
  const hasFewVoters = rows.filter(({ role }) => role !== "learner").length < 3;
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
    ...(admin ? [`Ceph's admin key is used on ${admin.shell.name}, and stays there.`] : []),
    ...(isRolling ? ["A running host changes only while the others are healthy."] : []),
    ...(isRolling && hasFewVoters
      ? ["With fewer than three voters, each restart interrupts the clients."]
      : []),
  ];
  return lines.map(printable).join("\n");
}

import { existsSync, readFileSync } from "node:fs";
import { join, relative, resolve } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { stringify } from "yaml";
import { askOne } from "../../admin/ask.js";
import { MONITORS_UNIT } from "../../fence/monitor-connections.js";
import { checkConfig, type NodeConfig } from "../../node/config.js";
import type { Finding } from "../../node/preflight/share.js";
import { readYamlFile } from "../../node/yaml-file.js";
import { isWithin } from "../../runtime/is-within.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import { promoteMember } from "../commands/change-members.js";
import { HOST_CONTEXT } from "../context-file.js";
import { type CliContext, usageError } from "../context.js";
import { isForPrograms, printDocument } from "../document.js";
import { EXIT } from "../exit-codes.js";
import { inOurWords } from "../node-config.js";
import { backupFiles, backupTimer } from "./backup-timer.js";
import { ETC, FENCE_KEYRING, JOURNAL, MONITORS_UNITS, namedFiles, TLS, UNITS } from "./bundle.js";
import { monitorFiles } from "./ceph-setup.js";
import {
  type Account,
  applyAll,
  asUser,
  type Change,
  directory,
  isActive,
  service,
  serviceAccount,
  systemctl,
} from "./changes.js";
import { connectWith } from "./cluster-directory.js";
import { fenceSetup } from "./fence-setup.js";
import { securityNotes } from "./host-security.js";
import { WHICH_CLUSTER } from "./identity.js";
import { checkBeforeInstall, PROGRAM } from "./install-checks.js";
import {
  CONFIG,
  contentOf,
  fileChanges,
  type InstalledFile,
  KEEPALIVED,
  KEEPALIVED_UNIT,
  RULE,
  unitFile,
  VRRP_RULES,
  WRITTEN_BY_INSTALL,
} from "./installed-files.js";
import { completeKeepalived, KEEPALIVED_CONF, vrrpPeers, vrrpWarnings } from "./keepalived.js";
import { mountOrderFiles } from "./mount-order.js";
import { NFS_RULE, NFS_UNIT } from "./nfs-rule.js";
import { checked, type Site, siteSchema } from "./plan.js";
import { remountFiles, remountService, warnOfRemounts } from "./remount-unit.js";
import { needsRestart } from "./restart.js";
import { openShares, shareDirectories } from "./share-directories.js";
import { storageSettings } from "./storage-settings.js";
import { template } from "./template.js";
import { attempt, interfaceFor, requirePorts, unfit } from "./this-host.js";
import { keepOriginalKeepalived } from "./uninstall-keepalived.js";
import { turnOff, unitFor } from "./units.js";
import { loadVrrpRules, vrrpRuleFiles } from "./vrrp-rules.js";

/** Options of `holdfast install`. */
export interface InstallOptions {
  readonly user: string;
  readonly dryRun?: boolean;
  readonly overwrite?: boolean;
  readonly replaceCa?: boolean;
  readonly tuneStorage?: boolean;
  readonly remountUnit?: boolean;
}

/** What `install --dry-run -o json` prints. `deploy` makes its plan of it. */
export interface InstallPreview {
  readonly changes: readonly string[];
  /** The paths of those that are written. */
  readonly files: readonly string[];
  readonly differences: readonly string[];
  readonly restartsNode: boolean;
  readonly needsOverwrite: boolean;
}

interface Bundle {
  readonly path: string;
  /** As it will be in /etc. */
  readonly config: NodeConfig;
  readonly site: Site;
  read(name: string): Buffer;
}

const [NODE_UNIT, WATCHDOG_UNIT] = UNITS;
const START_WITHIN_MS = 300_000;
const POLL_MS = 500;
/** A node that systemd has restarted so often while `install` waits will not come up. */
const RESTARTS_MAX = 3;
const NEEDRESTART = "/etc/needrestart/conf.d";
const AGAIN = "fix that, and run holdfast install again";

/** `holdfast install`: works out all changes first, so that a host that is not fit stays untouched. */
export async function install(context: CliContext, path: string, options: InstallOptions): Promise<number> {
  const bundle = await readBundle(resolve(path));
  const { config, site } = bundle;
  if (!/^[\w.][\w.@-]*$/.test(options.user))
    throw usageError(`--user ${options.user} is no user name`, "write --user holdfast");
  checkBeforeInstall(config, site);
  const presentCa = contentOf(join(ETC, TLS.ca));
  if (presentCa && String(presentCa).trim() !== String(bundle.read(TLS.ca)).trim() && !options.replaceCa)
    throw unfit(
      "this host belongs to another cluster: its CA is not that of the bundle",
      `install a bundle from that cluster's directory. If that is lost, see ${WHICH_CLUSTER}`,
    );
  const { account, changes: ofAccount } = serviceAccount(options.user, site.uid);
  const ofShares = shareDirectories(config, site, account);
  const isRunning = isActive(NODE_UNIT);
  if (!isRunning) await requirePorts(config, "change ports in cluster.yaml and run holdfast init --refresh");
  const ofFence = await fenceSetup(bundle, account);
  const settings = await storageSettings(config, bundle.path, options.tuneStorage ?? false);
  const files = fileChanges(filesOf(bundle, account));
  const { writes } = files;
  const isPreview = options.dryRun === true && isForPrograms(context);
  if (!isPreview) for (const line of files.differences) context.out(line);
  if (files.refusal !== undefined && !options.overwrite && !options.dryRun) throw files.refusal;
  const isStale =
    writes(unitFile(NODE_UNIT)) ||
    (writes(CONFIG) && needsRestart(contentOf(CONFIG), bundle.read("node.yaml")));
  const isLooping = isRunning && restartsOfNode() > 0 && (await roleOf(context, config)) === "";
  const mustPromote = config.cluster.join && (!isRunning || (await roleOf(context, config)) === "learner");
  // A restart would move the virtual IP.
  const ofKeepalived =
    site.virtualIp === undefined
      ? []
      : [...service(KEEPALIVED_UNIT, writes(KEEPALIVED), "reload"), ...loadVrrpRules(writes(VRRP_RULES))];
  // The plan gives a node new addresses as soon as it has registered with them.
  const isKeepalivedFirst = isRunning && Array.isArray(site.virtualIp);
  const changes = [
    ...ofAccount,
    ...directory(ETC, 0o755),
    ...directory(config.data, 0o750, account),
    ...ofShares,
    ...(writes(KEEPALIVED) ? keepOriginalKeepalived() : []),
    ...files.changes,
    ...ofFence,
    ...settings.changes,
    ...(files.writesUnits ? [systemctl("daemon-reload")] : []),
    ...(config.nfs ? service(NFS_UNIT, writes(RULE, unitFile(NFS_UNIT)), "reload") : turnOff(NFS_UNIT)),
    ...(config.fence.ceph?.markDown
      ? service(MONITORS_UNIT, writes(unitFile(MONITORS_UNIT)))
      : turnOff(MONITORS_UNIT)),
    ...remountService(config, writes),
    // It needs the node's ports.
    ...(isRunning ? [] : [checkHost(context, account)]),
    ...(isKeepalivedFirst ? ofKeepalived : []),
    ...service(WATCHDOG_UNIT, writes(unitFile(WATCHDOG_UNIT))),
    ...service(NODE_UNIT, isStale).map((change) => withJournal(context, change)),
    ...(isRunning && !isStale && !isLooping ? [] : [awaitNode(context, config)]),
    ...(mustPromote ? [promote(context, config)] : []),
    ...(isKeepalivedFirst ? [] : ofKeepalived),
    ...backupTimer(config, site, account, writes),
  ];
  // Before the start, which may need them.
  const peers = site.virtualIp === undefined ? null : vrrpPeers(keepalivedOf(bundle), config);
  if (peers !== null) for (const warning of vrrpWarnings(keepalivedOf(bundle))) context.say(warning);
  for (const note of [...securityNotes(config, peers), ...openShares(config, account), ...settings.notes])
    context.say(note);
  if (isPreview) {
    const preview: InstallPreview = {
      changes: changes.map(({ text }) => text),
      files: files.written,
      differences: files.differences,
      restartsNode: isRunning && isStale,
      needsOverwrite: files.refusal !== undefined,
    };
    printDocument(context, { kind: "InstallPreview", ...preview });
    return EXIT.ok;
  }
  // What is created here must be readable for the service user, whatever root's umask.
  process.umask(0o022);
  await applyAll(context, changes, options.dryRun ?? false, AGAIN);
  // For a node that does not run, `check host` has said it.
  if (isRunning && !options.dryRun) await warnOfRemounts(context, config);
  if (changes.length === 0) context.out(`${config.name} is installed and runs: nothing to change`);
  else if (options.dryRun)
    context.out(`Nothing was changed.${files.refusal ? " This needs --overwrite." : ""}`);
  else context.out(`${config.name} runs. A new cluster serves once all its hosts do. Next: holdfast status`);
  return EXIT.ok;
}

async function readBundle(path: string): Promise<Bundle> {
  const next = "name a bundle: a host's directory from holdfast init or add-host";
  const site = checked(siteSchema, readYamlFile(join(path, "site.yaml"), next), `correct ${path}/site.yaml`);
  const config = await inOurWords(async () => checkConfig(readYamlFile(join(path, "node.yaml"), next), ETC));
  const read = (name: string) => {
    try {
      return readFileSync(join(path, name));
    } catch (error) {
      throw usageError(`the bundle is incomplete: ${(error as Error).message}`, "copy it again");
    }
  };
  return { path, config, site, read };
}

function keepalivedOf(bundle: Bundle): string {
  return completeKeepalived(String(bundle.read(KEEPALIVED_CONF)), interfaceFor);
}

function filesOf(bundle: Bundle, account: Account): InstalledFile[] {
  const { config, site } = bundle;
  const { ceph } = config.fence;
  const has = (name: string) => existsSync(join(bundle.path, name));
  const copy = (name: string) => ({ path: join(ETC, name), content: bundle.read(name), mode: 0o644 });
  const secret = (name: string) => ({ ...copy(name), mode: 0o600, owner: account });
  const text = (path: string, content: string) => ({ path, content, mode: 0o644, isShown: true });
  const textOf = (name: string) => String(bundle.read(name));
  const carried = namedFiles(config)
    .filter((path) => isWithin(ETC, path))
    .map((path) => relative(ETC, path))
    .filter((name) => !Object.values<string>(TLS).includes(name));
  // A member's certificate is an operator's too.
  const endpoints = config.cluster.members.map(({ grpc }) => grpc);
  return [
    { ...copy(TLS.ca), isReplaceable: true },
    secret(TLS.key),
    copy(TLS.cert),
    // Before the configuration that names them.
    ...[FENCE_KEYRING, ...carried].filter(has).map(secret),
    ...(ceph ? monitorFiles(ceph, bundle.path).map((each) => text(...each)) : []),
    // A fence command may have a password. The node reads this file through its group, and cannot change it.
    { ...text(CONFIG, textOf("node.yaml")), mode: 0o640, owner: { name: "root", uid: 0, gid: account.gid } },
    { ...text(HOST_CONTEXT, stringify({ endpoints, tls: TLS })), mode: 0o600 },
    ...UNITS.map((unit) => text(unitFile(unit), unitFor(textOf(unit), account))),
    // These come from the program, as does the script that they run.
    ...(ceph?.markDown
      ? MONITORS_UNITS.map((unit) => text(unitFile(unit), unitFor(template(unit), account)))
      : []),
    ...remountFiles(config, site.mount, account),
    ...mountOrderFiles(config),
    ...backupFiles(config, site, account),
    // After an unattended upgrade, needrestart would restart the nodes of all hosts at about the same time.
    ...(existsSync(NEEDRESTART)
      ? [
          text(
            `${NEEDRESTART}/holdfast.conf`,
            `${WRITTEN_BY_INSTALL}$nrconf{override_rc}{qr(^holdfast)} = 0;\n`,
          ),
        ]
      : []),
    ...(config.nfs === undefined
      ? []
      : [text(RULE, textOf(NFS_RULE)), text(unitFile(NFS_UNIT), textOf(NFS_UNIT))]),
    ...(site.virtualIp === undefined
      ? []
      : [text(KEEPALIVED, keepalivedOf(bundle)), ...vrrpRuleFiles(keepalivedOf(bundle))]),
  ];
}

function checkHost(context: CliContext, account: Account): Change {
  const { name } = account;
  const apply = () => {
    const command = [
      process.execPath,
      join(PROGRAM, "bin", "holdfast.js"),
      "check",
      "host",
      "--config",
      CONFIG,
    ];
    const { stdout, why } = attempt(asUser(account, [...command, "-o", "json"]));
    if (stdout === "") throw unfit(`check host did not run as ${name}: ${why}`, AGAIN);
    const { items } = JSON.parse(stdout) as { items: Finding[] };
    const failed = items.find(({ result }) => result === "fail");
    if (failed !== undefined) throw unfit(`${failed.check}: ${failed.text}`, AGAIN);
    // The ports were tried as root. Once the nodes run, they find out by themselves whether they have the same shares.
    for (const { check, result, text, awaitsOthers } of items)
      if (result === "warn" && !check.startsWith("port") && !awaitsOthers)
        context.say(`warning: ${check}: ${text}`);
  };
  return { text: `check the host as ${name}`, apply };
}

/** Empty while the node does not respond. */
async function roleOf(context: CliContext, { advertise }: NodeConfig): Promise<string> {
  try {
    connectWith(context, HOST_CONTEXT);
    return (await askOne(advertise.grpc, "GetStatus", {}, context.timeoutMs)).role;
  } catch {
    return "";
  }
}

const restartsOfNode = (): number =>
  Number(attempt(["systemctl", "show", "--value", "--property=NRestarts", NODE_UNIT]).stdout);

/** The change prints the end of the node's journal if it fails. */
function withJournal(context: CliContext, change: Change): Change {
  const apply = async () => {
    try {
      await change.apply();
    } catch (error) {
      const journal = attempt(JOURNAL).stdout;
      if (journal !== "") context.say(journal);
      throw error;
    }
  };
  return { text: change.text, apply };
}

function awaitNode(context: CliContext, config: NodeConfig): Change {
  const apply = async () => {
    const [endMs, before] = [Date.now() + START_WITHIN_MS, restartsOfNode()];
    for (; (await roleOf(context, config)) === ""; await sleep(POLL_MS)) {
      const isLooping = restartsOfNode() - before >= RESTARTS_MAX;
      if (!isLooping && Date.now() <= endMs && !attempt(["systemctl", "is-failed", "--quiet", NODE_UNIT]).ok)
        continue;
      throw unfit(
        `${config.name} ${isLooping ? "keeps restarting" : "does not start"}`,
        "journalctl -u holdfast",
      );
    }
  };
  return withJournal(context, { text: `wait until ${config.name} responds`, apply });
}

function promote(context: CliContext, { name }: NodeConfig): Change {
  const apply = async () => {
    const cluster = { ...connectWith(context, HOST_CONTEXT), out() {} };
    // The leader rejects it until the node has caught up.
    for (const endMs = Date.now() + START_WITHIN_MS; ; await sleep(POLL_MS)) {
      const error = await promoteMember(cluster, name).then(
        () => null,
        (thrown: unknown) => HoldfastError.from(thrown),
      );
      if (error === null || error.code === ErrorCode.NO_CHANGE) return;
      if (Date.now() > endMs) throw unfit(`${name} runs, but has no vote: ${error.message}`, AGAIN);
    }
  };
  return { text: `give ${name} a vote once it has caught up`, apply };
}

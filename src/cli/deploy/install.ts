import { existsSync, readFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { stringify } from "yaml";
import { askOne } from "../../admin/ask.js";
import { checkConfig, type NodeConfig } from "../../node/config.js";
import type { Finding } from "../../node/preflight/share.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import { promoteMember } from "../commands/change-members.js";
import { HOST_CONTEXT } from "../context-file.js";
import { type CliContext, usageError } from "../context.js";
import { EXIT } from "../exit-codes.js";
import { inOurWords } from "../node-config.js";
import { ETC, FENCE_KEYRING, TLS, UNITS } from "./bundle.js";
import {
  type Account,
  type Change,
  directory,
  file,
  isActive,
  service,
  serviceAccount,
  systemctl,
} from "./changes.js";
import { connectWith } from "./cluster-directory.js";
import { fenceSetup } from "./fence-setup.js";
import { checkBeforeInstall, PROGRAM } from "./install-checks.js";
import { completeKeepalived, KEEPALIVED_CONF } from "./keepalived.js";
import { checked, readYaml, type Site, siteSchema } from "./plan.js";
import { unitWord, withLine } from "./template.js";
import { attempt, interfaceFor, requirePorts, unfit } from "./this-host.js";

/** Options of `holdfast install`. */
export interface InstallOptions {
  readonly user: string;
  readonly dryRun?: boolean;
  readonly overwrite?: boolean;
}

interface Bundle {
  readonly path: string;
  /** As it will be in /etc. */
  readonly config: NodeConfig;
  readonly site: Site;
  read(name: string): string;
}

const [NODE_UNIT, WATCHDOG_UNIT] = UNITS;
const CONFIG = `${ETC}/node.yaml`;
const KEEPALIVED = "/etc/keepalived/keepalived.conf";
const unitFile = (unit: string) => `/etc/systemd/system/${unit}`;
const START_WITHIN_MS = 300_000;
const POLL_MS = 500;
const AGAIN = "fix that, and run holdfast install again";

/** `holdfast install`: works out all changes first, so that a host that is not fit stays untouched. */
export async function install(context: CliContext, path: string, options: InstallOptions): Promise<number> {
  const bundle = await readBundle(resolve(path));
  const { config, site } = bundle;
  if (!/^[\w.][\w.@-]*$/.test(options.user))
    throw usageError(`--user ${options.user} is no user name`, "write --user holdfast");
  await checkBeforeInstall(config, site);
  const isRunning = isActive(NODE_UNIT);
  if (!isRunning) await requirePorts(config, "change ports in cluster.yaml and run holdfast init --refresh");
  const { account, changes: ofAccount } = serviceAccount(options.user, site.uid);
  const files = filesOf(bundle, account);
  const writes = (...paths: string[]) => files.some((change) => paths.includes(change.path ?? ""));
  const differing = files.flatMap((change) => (change.overwrites ? [change.path] : []));
  if (differing.length > 0 && !options.overwrite && !options.dryRun)
    throw unfit(
      `not as in the bundle: ${differing.join(", ")}`,
      "add --overwrite, which keeps each file as FILE.old",
    );
  const isStale = writes(CONFIG, unitFile(NODE_UNIT));
  const mustPromote = config.cluster.join && (!isRunning || (await roleOf(context, config)) === "learner");
  const changes = [
    ...ofAccount,
    ...directory(ETC, 0o755),
    ...directory(config.data, 0o750, account),
    ...config.shares.flatMap((share) => directory(share.path, 0o755, account)),
    ...files,
    ...fenceSetup(bundle.path, config, account),
    ...(writes(...UNITS.map(unitFile)) ? [systemctl("daemon-reload")] : []),
    // It needs the node's ports.
    ...(isRunning ? [] : [checkHost(context, account)]),
    ...service(WATCHDOG_UNIT, writes(unitFile(WATCHDOG_UNIT))),
    ...service(NODE_UNIT, isStale),
    ...(isRunning && !isStale ? [] : [awaitNode(context, config)]),
    ...(mustPromote ? [promote(context, config)] : []),
    // A restart would move the virtual IP.
    ...(site.virtualIp === undefined ? [] : service("keepalived.service", writes(KEEPALIVED), "reload")),
  ];
  // What is created here must be readable for the service user, whatever root's umask.
  process.umask(0o022);
  for (const change of changes) {
    context.out(options.dryRun ? `would ${change.text}` : change.text);
    try {
      if (!options.dryRun) await change.apply();
    } catch (error) {
      throw error instanceof HoldfastError ? error : unfit((error as Error).message, AGAIN);
    }
  }
  if (changes.length === 0) context.out(`${config.name} is installed and runs: nothing to change`);
  else if (options.dryRun)
    context.out(`Nothing was changed.${differing.length > 0 ? " This needs --overwrite." : ""}`);
  else context.out(`${config.name} runs. A new cluster serves once all its hosts do. Next: holdfast status`);
  return EXIT.ok;
}

async function readBundle(path: string): Promise<Bundle> {
  const next = "name a bundle: a host's directory from holdfast init or add-host";
  const site = checked(siteSchema, readYaml(join(path, "site.yaml"), next), `correct ${path}/site.yaml`);
  const config = await inOurWords(async () => checkConfig(readYaml(join(path, "node.yaml"), next), ETC));
  const read = (name: string) => {
    try {
      return readFileSync(join(path, name), "utf8");
    } catch (error) {
      throw usageError(`the bundle is incomplete: ${(error as Error).message}`, "copy it again");
    }
  };
  return { path, config, site, read };
}

function filesOf(bundle: Bundle, account: Account): Change[] {
  const { config, site } = bundle;
  const copy = (name: string, mode: number, owner?: Account) =>
    file(join(ETC, name), bundle.read(name), mode, owner);
  // A member's certificate is an operator's too.
  const endpoints = config.cluster.members.map(({ grpc }) => grpc);
  const changes = [
    ...copy(TLS.ca, 0o644),
    ...copy(TLS.key, 0o600, account),
    ...copy(TLS.cert, 0o644),
    ...copy("node.yaml", 0o644),
    ...(existsSync(join(bundle.path, FENCE_KEYRING)) ? copy(FENCE_KEYRING, 0o600, account) : []),
    ...file(HOST_CONTEXT, stringify({ endpoints, tls: TLS }), 0o600),
    ...UNITS.flatMap((unit) => file(unitFile(unit), unitFor(bundle.read(unit), account), 0o644)),
  ];
  if (site.virtualIp === undefined) return changes;
  const text = completeKeepalived(bundle.read(KEEPALIVED_CONF), interfaceFor);
  return [...changes, ...file(KEEPALIVED, text, 0o644)];
}

/** Fills in what only the host knows: where Node.js and Holdfast are, and the account. */
function unitFor(template: string, { name, gid }: Account): string {
  const text = template
    .replace("ExecStart=/usr/bin/node", () => `ExecStart=${unitWord(process.execPath)}`)
    .replace(/ \/opt\/holdfast(\S+)/, (_, rest: string) => ` ${unitWord(PROGRAM + rest)}`)
    .replace("file:///opt/holdfast", () => `file://${encodeURI(PROGRAM).replaceAll("%", "%%")}`);
  return withLine(withLine(text, "User=", name), "Group=", String(gid));
}

function checkHost(context: CliContext, { name, uid, gid }: Account): Change {
  const apply = () => {
    const command = [
      process.execPath,
      join(PROGRAM, "bin", "holdfast.js"),
      "check",
      "host",
      "--config",
      CONFIG,
    ];
    const { stdout, why } = attempt([...command, "-o", "json"], { uid, gid });
    if (stdout === "") throw unfit(`check host did not run as ${name}: ${why}`, AGAIN);
    const { items } = JSON.parse(stdout) as { items: Finding[] };
    const failed = items.find(({ result }) => result === "fail");
    if (failed !== undefined) throw unfit(`${failed.check}: ${failed.text}`, AGAIN);
    // The ports were tried as root.
    for (const { check, result, text } of items)
      if (result === "warn" && !check.startsWith("port")) context.say(`warning: ${check}: ${text}`);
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

function awaitNode(context: CliContext, config: NodeConfig): Change {
  const apply = async () => {
    for (
      const endMs = Date.now() + START_WITHIN_MS;
      (await roleOf(context, config)) === "";
      await sleep(POLL_MS)
    )
      if (Date.now() > endMs || attempt(["systemctl", "is-failed", "--quiet", NODE_UNIT]).ok)
        throw unfit(`${config.name} does not start`, "journalctl -u holdfast");
  };
  return { text: `wait until ${config.name} responds`, apply };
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

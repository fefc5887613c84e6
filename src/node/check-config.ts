import { accessSync, constants, existsSync, readFileSync, realpathSync, statSync } from "node:fs";
import { dirname, resolve } from "node:path";
import { ClusterAccounts } from "../auth/accounts.js";
import { type ReadUsers, readUsersFileSync } from "../auth/users/read-file.js";
import { plainName } from "../auth/users/users-file.js";
import { Certificate } from "../protocols/webdav/certificate.js";
import { realClock, realScheduler } from "../runtime/index.js";
import { nullLog } from "../runtime/null.js";
import { shareKey } from "../wire/share-key.js";
import { errnoOf } from "../wire/errno.js";
import { HoldfastError } from "../wire/errors.js";
import { Certificates } from "./certificates.js";
import { changedSettings } from "./changed-settings.js";
import { type ConfigSources, loadConfig, type NodeConfig } from "./config.js";
import { dataDirectoryProblem, storeProblem } from "./data-directory.js";
import { AccountCheck } from "./principals.js";
import { definitionsFile } from "./shares/definitions-copy.js";
import { idleShareSettings, reloadedShares, unappliedShareSettings } from "./shares/unapplied.js";
import { hostIdsWarnings } from "./host-ids.js";
import { type ExportUsers, exportWarnings } from "./shares/nfs-exports.js";
import { withoutOverlaps } from "./shares/overlap.js";
import { startedConfigFile } from "./started-config.js";
import { STDOUT } from "../runtime/log-sink.js";
import { NODE_EXIT, NodeExitError } from "../runtime/exit-codes.js";
import { lineOf } from "../wire/conditions.js";

/**
 * What `holdfast node --check` says of a configuration, in lines: read as a start would read it, with its certificates, its users
 * and the directories of its shares, but nothing is started or written. Warnings come last. Throws NodeExitError with the first thing that is wrong.
 */
export function checkedConfig(sources: ConfigSources): readonly string[] {
  const config = loadConfig(sources);
  const certificates = config.tls === undefined ? null : new Certificates(config.tls, nullLog);
  for (const { name, path } of config.shares) {
    const problem = directoryProblem(path);
    if (problem === null) continue;
    throw new NodeExitError(
      NODE_EXIT.usage,
      `share ${name}: ${problem}`,
      "mount the storage there, or correct the path",
    );
  }
  const users = readFiles(config);
  const members = config.cluster.members.map((member) => member.name).join(", ");
  const lines = [`the configuration is valid: ${config.name} of cluster ${config.cluster.id} (${members})`];
  const aliases = new Map(config.shares.map(({ path }) => [path, [realpathSync(path)]]));
  const { served, withheld } = withoutOverlaps(config.shares, aliases);
  if (served.length > 0)
    lines.push(`it serves ${served.map(({ name, path }) => `${name} from ${path}`).join(", ")}`);
  if (certificates !== null)
    lines.push(
      certificates.problem() || `its certificates expire in ${Math.floor(certificates.daysLeft())} days`,
    );
  // Only a warning: the node may run as another user than this check.
  const data = dataDirectoryProblem(config.data) ?? storeProblem(config.data, config.store);
  const started = startedConfig(config.data, sources) ?? config;
  const warnings = [
    ...(data === null ? [] : [`data directory ${config.data}: ${data}`]),
    ...withheld.map(({ why }) => why),
    ...namedAlike(config),
    ...unappliedShares(config, started),
    ...changedSettings(started, config).map(lineOf),
    ...idleShareSettings(config.shares).map(lineOf),
    ...auditProblem(config),
    ...(users?.latin1
      ? [
          `users file ${config.users} is not UTF-8 and is read as Latin-1: check the names with holdfast users list`,
        ]
      : []),
    ...new AccountCheck(
      config,
      users && { members: users.users.values(), source: "the users file" },
    ).warnings(config),
    ...hostIdsWarnings(config).map(lineOf),
    ...exportWarnings(config, users && exportUsers(config, users)),
    ...openToAnybody(config),
  ];
  return [...lines, ...warnings.map((warning) => `warning: ${warning}`)];
}

/** What the running node has started with, but with the flags and variables of `sources`. Null: that is not known of this file. */
function startedConfig(data: string, sources: ConfigSources): NodeConfig | null {
  try {
    const { file, content } = JSON.parse(readFileSync(startedConfigFile(data), "utf8")) as {
      file: string;
      content: string;
    };
    return file === resolve(sources.file ?? "") ? loadConfig(sources, Buffer.from(content, "base64")) : null;
  } catch {
    return null;
  }
}

/** By the definitions that the node has last seen. */
function unappliedShares(config: NodeConfig, started: NodeConfig): string[] {
  const file = definitionsFile(config.data);
  try {
    // A data directory that this user cannot enter has its own warning.
    const text = existsSync(file) ? readFileSync(file, "utf8") : "[]";
    const records = JSON.parse(text) as { name: string; definition: string }[];
    return unappliedShareSettings(
      config.shares,
      reloadedShares(started.shares, config.shares),
      records,
      config,
    ).map(lineOf);
  } catch (error) {
    return [
      `the cluster stores settings of shares that may hide this file's, and ${file} cannot be read: ${(error as Error).message}`,
    ];
  }
}

function exportUsers({ cluster }: NodeConfig, { users }: ReadUsers): ExportUsers {
  const accounts = new ClusterAccounts({ clusterId: cluster.id, members: () => users.values() });
  return {
    find: (name) => users.get(plainName(name)) ?? null,
    identityOf: (principal) => accounts.identityOf(principal),
    source: "the users file",
  };
}

function directoryProblem(path: string): string | null {
  try {
    if (statSync(path).isDirectory()) return null;
  } catch (error) {
    const errno = errnoOf(error);
    if (errno !== "ENOENT" && errno !== "ENOTDIR") return `${path} cannot be reached: ${errno}`;
  }
  return `there is no directory ${path}`;
}

function namedAlike({ shares }: NodeConfig): string[] {
  return shares.flatMap(({ name }, i) => {
    const twin = shares.slice(0, i).find((other) => shareKey(other.name) === shareKey(name))?.name;
    return twin === undefined
      ? []
      : [`shares ${twin} and ${name} differ only in case: a client that changes the case gets ${twin}`];
  });
}

/** Whether this user could append to the audit log, as far as that shows without making it. */
function auditProblem({ audit, data }: NodeConfig): string[] {
  if (audit === undefined || audit.file === STDOUT) return [];
  const { file } = audit;
  // A start makes the data directory first.
  if (dirname(file) === data && !existsSync(data)) return [];
  try {
    const there = statSync(file, { throwIfNoEntry: false });
    if (there?.isDirectory()) return [`audit.file ${file} is a directory`];
    // Node 24 takes ENOTDIR for a missing entry. The dot brings that error back.
    if (there === undefined) accessSync(`${dirname(file)}/.`, constants.W_OK | constants.X_OK);
    else accessSync(file, constants.W_OK);
    return [];
  } catch (error) {
    return [`audit.file ${file} cannot be opened: ${(error as Error).message}`];
  }
}

/** Reads the certificate of WebDAV and the users file. */
function readFiles({ dav, users }: NodeConfig): ReadUsers | null {
  try {
    const { certificate, key } = dav ?? {};
    if (certificate && key)
      new Certificate(
        { certificate, key },
        { clock: realClock, scheduler: realScheduler, log: nullLog },
      ).stop();
    return users === undefined ? null : readUsersFileSync(users);
  } catch (error) {
    if (!(error instanceof HoldfastError)) throw error;
    throw new NodeExitError(NODE_EXIT.usage, error.message, error.extras.next ?? "correct the file", error);
  }
}

/** Passwords guard SMB, WebDAV and the console. Only `tls` guards gRPC, where an operator reaches every file. */
function openToAnybody({ users, smb, dav, console, tls, shares, listen }: NodeConfig): string[] {
  const can = `can administer the cluster${shares.length === 0 ? "" : " and use every file of every share"}`;
  if (tls !== undefined)
    return tls.operators === undefined
      ? [`every certificate of the CA is an operator's, and ${can}. Set tls.operators`]
      : [];
  if ((users ?? smb ?? dav ?? console) === undefined) return [];
  return [`gRPC is unauthenticated: any client that reaches ${listen.grpc} ${can}. Set tls`];
}

import { dirname, resolve } from "node:path";
import type { z } from "zod";
import { isLoopback, isUnspecified, parseAddress } from "../wire/address.js";
import { HoldfastError } from "../wire/errors.js";
import { nearest } from "../wire/nearest.js";
import { configSchema } from "./config-schema.js";
import { NODE_EXIT, NodeExitError } from "../runtime/exit-codes.js";
import { crossCheckOptions, defaultLeaseMarginMs, optionsSchema } from "./options.js";
import { warnOfRepeat } from "./repeat-warning.js";
import { findPath } from "./paths.js";
import { principalOf, withPrincipals } from "./principals.js";
import { problemOf } from "./schema/problems.js";
import { respelled } from "./schema/spellings.js";
import { readYamlFile } from "./yaml-file.js";

type ParsedConfig = z.infer<typeof configSchema>;

/** A configuration that was checked: paths absolute, addresses filled in. */
export interface NodeConfig extends Omit<ParsedConfig, "listen" | "advertise"> {
  readonly listen: { readonly grpc: string; readonly http: string };
  readonly advertise: { readonly grpc: string; readonly http: string };
  /** This node among `cluster.members`. A joiner is added there, with the id 0 until it has learnt its own. */
  readonly member: ParsedConfig["cluster"]["members"][number];
}

/** Whether this node is one of `cluster.joiners`. */
export function isJoiner({ name, cluster }: Pick<NodeConfig, "name" | "cluster">): boolean {
  return cluster.joiners?.some((each) => each.name === name) ?? false;
}

/** Where a configuration comes from; later ones win: file, then environment, then flags. */
export interface ConfigSources {
  readonly file?: string;
  readonly env: Readonly<Record<string, string | undefined>>;
  /** From `--set path=value`. */
  readonly settings: readonly string[];
}

const NEXT = "see docs/reference/configuration.md for every field, deploy/n1.yaml for an example";

function reject(what: string, next = NEXT): never {
  throw new NodeExitError(NODE_EXIT.usage, what, next);
}

/**
 * Reads and checks a node's configuration. Throws NodeExitError with one clear line. A node that serves passes the file's
 * `content`: to read it here would block.
 */
export function loadConfig(sources: ConfigSources, content?: Buffer): NodeConfig {
  const raw = sources.file === undefined ? {} : readYaml(sources.file, content);
  const labels = new Map<string, string>();
  const overrides = [
    ...Object.entries(sources.env).flatMap(([key, value]) => overrideOfVariable(key, value) ?? []),
    ...overridesOfFlags(sources.settings),
  ];
  for (const { path, text, label } of overrides) {
    setPath(raw, path, text);
    labels.set(path, label);
  }
  if (sources.file === undefined && Object.keys(raw).length === 0)
    reject(
      "a node requires a configuration",
      "holdfast node --config FILE, with deploy/n1.yaml as an example",
    );
  return checkConfig(
    raw,
    sources.file === undefined ? process.cwd() : dirname(resolve(sources.file)),
    labels,
  );
}

function readYaml(file: string, content?: Buffer): Record<string, unknown> {
  try {
    return readYamlFile(file, "give its path with --config; deploy/n1.yaml is an example", content);
  } catch (error) {
    if (!(error instanceof HoldfastError)) throw error;
    return reject(`configuration file ${error.message}`, error.extras.next);
  }
}

/** A field that the environment or a flag sets. */
interface Override {
  readonly path: string;
  readonly text: string;
  /** What an error calls it. */
  readonly label: string;
}

/** HOLDFAST_NODE_DATA=/x sets `data`, HOLDFAST_NODE_OPTIONS_LEASEMS sets `options.leaseMs`: any leaf of the schema. */
function overrideOfVariable(key: string, value: string | undefined): Override | null {
  const prefix = "HOLDFAST_NODE_";
  if (!key.startsWith(prefix) || value === undefined || isOfService(key, value)) return null;
  const variableOf = (path: string) => prefix + path.replaceAll(".", "_").toUpperCase();
  const path = settablePaths().find((each) => variableOf(each) === key);
  if (path === undefined) {
    reject(
      `environment variable ${key} names no setting`,
      settingsLike(key.slice(prefix.length), variableOf),
    );
  }
  const unquoted = /^(["'])(.*)\1$/s.exec(value)?.[2];
  if (unquoted !== undefined)
    reject(
      `environment variable ${key} is ${value}: the quotes are part of the value`,
      `write ${key}=${unquoted}`,
    );
  return { path, text: value, label: `environment variable ${key}` };
}

/**
 * Kubernetes tells containers of each service by variables that begin with its name: of one named holdfast-node, by
 * HOLDFAST_NODE_SERVICE_HOST, HOLDFAST_NODE_PORT=tcp://..., HOLDFAST_NODE_PORT_7401_TCP_ADDR and more. They are no settings.
 */
function isOfService(key: string, value: string): boolean {
  return (
    /_SERVICE_(HOST|PORT)(_[A-Z0-9_]+)?$/.test(key) ||
    /_PORT_\d+_(TCP|UDP|SCTP)(_(PROTO|PORT|ADDR))?$/.test(key) ||
    (key.endsWith("_PORT") && /^(tcp|udp|sctp):\/\//.test(value))
  );
}

/** Lists that are given twice add up. */
function overridesOfFlags(settings: readonly string[]): Override[] {
  const texts = new Map<string, string>();
  for (const setting of settings) {
    const [, path, space, given = ""] = /^\s*([^=]*[^=\s])(\s*)=(.*)$/s.exec(setting) ?? [];
    if (path === undefined)
      reject(`--set ${setting}: expected path=value`, "for example --set options.leaseMs=2s");
    if (!settablePaths().includes(path))
      reject(`--set ${setting}: there is no setting ${path}`, settingsLike(path));
    const [text, before] = [space ? given.trim() : given, texts.get(path)];
    const isList = path === "dav.trustedProxies" || path === "dav.corsOrigins";
    if (before !== undefined && before !== text && !isList) warnOfRepeat(`--set ${path}`, text);
    texts.set(path, before !== undefined && isList ? `${before},${text}` : text);
  }
  return [...texts].map(([path, text]) => ({ path, text, label: `--set ${path}` }));
}

/** The next step after an unknown setting: the one that was meant, or those of its section. */
function settingsLike(unknown: string, spelled = (path: string) => path): string {
  const last = (path: string) => path.replace(/.*\./, "");
  const meant =
    nearest(
      unknown,
      settablePaths().filter((path) => path.includes(".") || !/[._[]/.test(unknown)),
    ) ??
    settablePaths().find((path) => last(path).toLowerCase() === unknown.toLowerCase().replaceAll("_", ""));
  if (meant !== undefined) return `write ${spelled(meant)}, if that was meant`;
  const [section = ""] = unknown.toLowerCase().split(/[._[]/);
  const like = settablePaths().filter((path) => path.startsWith(`${section}.`));
  if (section === "options") return "docs/reference/configuration.md lists the options";
  if (like.length > 0) return `use one of ${like.join(", ")}, or the configuration file`;
  return "set it in the configuration file; docs/reference/configuration.md lists the fields";
}

/** The fields that the environment and `--set` can give. */
export function settablePaths(): string[] {
  return [
    "name",
    "data",
    "store",
    "audit.file",
    "deferCommits",
    "insecure",
    "logLevel",
    "logTo",
    "users",
    "smb.listen",
    "nfs.listen",
    "dav.listen",
    "dav.certificate",
    "dav.key",
    "dav.pathPrefix",
    "dav.trustedProxies",
    "dav.corsOrigins",
    "cluster.id",
    "listen.grpc",
    "listen.http",
    "advertise.grpc",
    "advertise.http",
    "tls.cert",
    "tls.key",
    "tls.ca",
    ...Object.keys(optionsSchema.shape).map((option) => `options.${option}`),
  ];
}

function setPath(raw: Record<string, unknown>, path: string, text: string): void {
  const parts = path.split(".");
  const last = parts.pop() as string;
  let directory = raw;
  for (const part of parts) {
    const next = directory[part];
    if (typeof next !== "object" || next === null) directory[part] = {};
    directory = directory[part] as Record<string, unknown>;
  }
  directory[last] = text;
}

function respelledConfig(given: unknown): unknown {
  try {
    return respelled(configSchema, given);
  } catch (error) {
    if (!(error instanceof HoldfastError)) throw error;
    return reject(`configuration: shares: ${error.message}`, error.extras.next);
  }
}

/** Checks a configuration that was read; relative paths count from `directory`. `labels` name the flags and variables behind fields. */
export function checkConfig(
  given: unknown,
  directory: string,
  labels: ReadonlyMap<string, string> = new Map(),
): NodeConfig {
  const raw = respelledConfig(given);
  const parsed = configSchema.safeParse(raw);
  if (!parsed.success)
    return reject(
      `configuration: ${problemOf(configSchema, raw, parsed.error.issues, { examples: EXAMPLES, labels })}`,
    );
  const config = parsed.data;
  if ((raw as { options?: { leaseMarginMs?: number } }).options?.leaseMarginMs === undefined)
    config.options.leaseMarginMs = defaultLeaseMarginMs(config.options.leaseMs);
  const crossed = crossCheckOptions(config.options);
  if (crossed !== null)
    reject(
      `configuration: ${crossed.path}: ${crossed.message}`,
      "change one of the two options, or remove those that you have set",
    );
  checkDav(config);
  checkConsole(config);
  checkNfs(config);
  checkMembers(config);
  checkShares(config, config.domain !== undefined);
  if (config.domain?.administrators !== undefined)
    config.domain.administrators = withPrincipals(config.domain.administrators, true);
  const joiner = config.cluster.joiners?.find((each) => each.name === config.name);
  if (joiner !== undefined) {
    config.cluster.members.push({ ...joiner, raftId: 0 });
    config.cluster.join = true;
  }
  const member = config.cluster.members.find((each) => each.name === config.name);
  if (!config.roles.includes("coordinator")) {
    reject(
      "configuration: roles has no coordinator: a node that only serves files cannot be started by this version",
      "set roles: [coordinator, file-node], and let it join as a learner: holdfast members add --learner",
    );
  }
  if (member === undefined) {
    reject(
      `configuration: name is ${config.name}, which is not in cluster.members (${config.cluster.members.map((each) => each.name).join(", ")})`,
      "correct name, or add this node to cluster.members",
    );
  }
  const listen = {
    grpc: config.listen.grpc ?? member.grpc,
    http: config.listen.http ?? member.http,
  };
  if (config.tls?.keyGroups !== undefined && config.tls.operators === undefined)
    reject(
      "configuration: tls.keyGroups is set without tls.operators, so every certificate is an operator's and reads all keys",
      "list the operators' certificates in tls.operators",
    );
  if (config.tls === undefined && !config.insecure) {
    for (const [field, value] of Object.entries(listen)) {
      if (!isLoopback(value)) {
        reject(
          `configuration: listen.${field} is ${value}, beyond loopback, without tls`,
          "set tls.cert, tls.key and tls.ca, or insecure: true if the network is trusted",
        );
      }
    }
  }
  checkLogins({ ...config, listen });
  const absolute = (path: string, field: string) => {
    const found = findPath(path, directory);
    return "path" in found
      ? found.path
      : reject(`configuration: ${field} is ${JSON.stringify(path)}: ${found.why}`, found.next);
  };
  config.data = absolute(config.data, "data");
  for (const share of config.shares) share.path = absolute(share.path, `path of share ${share.name}`);
  config.shareRoots = config.shareRoots.map((root) => absolute(root, "shareRoots"));
  const { users, dav, tls, audit } = config;
  if (audit !== undefined) audit.file = absolute(audit.file, "audit.file");
  if (users !== undefined) config.users = absolute(users, "users");
  if (config.domain?.keytab !== undefined)
    config.domain.keytab = absolute(config.domain.keytab, "domain.keytab");
  if (dav?.certificate !== undefined) dav.certificate = absolute(dav.certificate, "dav.certificate");
  if (dav?.key !== undefined) dav.key = absolute(dav.key, "dav.key");
  if (tls !== undefined)
    for (const field of ["cert", "key", "ca"] as const) tls[field] = absolute(tls[field], `tls.${field}`);
  const advertise = {
    grpc: config.advertise.grpc ?? member.grpc,
    http: config.advertise.http ?? member.http,
  };
  return { ...config, listen, advertise, member };
}

/**
 * The gRPC address at which other hosts reach this cluster without TLS; undefined: there is none. Any client there can read the
 * state and write the log, as an operator or as a member, so such a cluster can neither keep hashes nor believe them.
 */
export function unguardedAddress({
  tls,
  listen,
  cluster,
}: Pick<NodeConfig, "tls" | "listen" | "cluster">): string | undefined {
  if (tls !== undefined) return undefined;
  const nodes = [...cluster.members, ...(cluster.joiners ?? [])];
  return [listen.grpc, ...nodes.map(({ grpc }) => grpc)].find((address) => !isLoopback(address));
}

function checkLogins(config: ParsedConfig & Pick<NodeConfig, "listen">): void {
  const forLocalUsers =
    config.domain === undefined ? (["smb", "dav", "console"] as const) : (["console"] as const);
  const section = forLocalUsers.find((field) => config[field] !== undefined);
  if (section === undefined || config.users !== undefined || unguardedAddress(config) === undefined) return;
  reject(
    `configuration: ${section} is set without users or tls: no user could log in, since beyond loopback only a cluster with tls stores users`,
    "set tls.cert, tls.key and tls.ca, or name a users file: users: FILE",
  );
}

function checkDav({ dav, insecure }: ParsedConfig): void {
  if (dav === undefined) return;
  if ((dav.certificate === undefined) !== (dav.key === undefined))
    reject("configuration: dav has only one of certificate and key", "set both, or neither on loopback");
  if (dav.certificate === undefined && !insecure && !isLoopback(dav.listen))
    reject(
      `configuration: dav.listen is ${dav.listen}, beyond loopback, without a certificate: passwords would be sent in clear text`,
      "set dav.certificate and dav.key, or insecure: true behind a proxy with TLS",
    );
}

function checkConsole({ console, tls, insecure }: ParsedConfig): void {
  if (console === undefined) return;
  if (tls === undefined && !insecure && !isLoopback(console.listen))
    reject(
      `configuration: console.listen is ${console.listen}, beyond loopback, without tls: passwords would be sent in clear text`,
      "set tls.cert, tls.key and tls.ca, or insecure: true if the network is trusted",
    );
}

/** A filehandle is a file's id, and a copy has another. */
export function checkNfs({ nfs, shares, fence }: Pick<ParsedConfig, "nfs" | "shares" | "fence">): void {
  if (fence.copyOnTakeover && (nfs !== undefined || shares.some((share) => share.nfs?.length)))
    reject(
      "configuration: nfs cannot be used with fence.copyOnTakeover: a failover would make filehandles stale",
      "use another fence (docs/operating/fencing.md), or remove nfs",
    );
}

function checkModes({ name, acls, modes, nfs = [] }: ParsedConfig["shares"][number]): void {
  const where = `configuration: shares: ${name}`;
  if (acls && modes) reject(`${where}: modes cannot be used with acls`, "remove one of the two");
  for (const entry of nfs) {
    if (entry.as === undefined && !modes)
      reject(
        `${where}: the NFS export to ${entry.from} has no account, so the share needs modes: true (--modes)`,
        "set that to check each user by uid, or name one account for all with as: user:NAME",
      );
    const idle = (["squash", "anonUid", "anonGid"] as const).find((field) => entry[field] !== undefined);
    if (entry.as !== undefined && idle !== undefined)
      reject(
        `${where}: the NFS export to ${entry.from} cannot have both as and ${idle}`,
        "remove one of the two",
      );
  }
}

function checkExports({ name, nfs, encrypt, continuouslyAvailable }: ParsedConfig["shares"][number]): void {
  if (!nfs?.length) return;
  const cannot = (what: string) =>
    reject(`configuration: shares: ${name}: nfs cannot be used with ${what}`, "remove one of the two");
  if (encrypt) cannot("encrypt: NFS is not encrypted");
  if (continuouslyAvailable === false) cannot("continuouslyAvailable: false: NFS needs persistent handles");
}

function checkMembers(config: ParsedConfig): void {
  const { members, joiners = [] } = config.cluster;
  const all: { name: string; grpc: string; raftId?: number }[] = [...members, ...joiners];
  for (const { name, grpc } of all)
    if (all.length > 1 && isUnspecified(parseAddress(grpc)?.host ?? ""))
      reject(
        `configuration: cluster.members: ${name} has the address ${grpc}, which no other host can dial`,
        "give the address by which the others reach it; to listen on all addresses set listen.grpc",
      );
  for (const field of ["name", "raftId", "grpc"] as const) {
    const seen = new Set<unknown>();
    for (const member of all) {
      const value = member[field];
      if (value === undefined) continue;
      const many = field === "grpc" && String(value).endsWith(":0");
      if (seen.has(value) && !many) {
        reject(`configuration: cluster.members: ${field} ${value} appears twice`, "give each member its own");
      }
      seen.add(value);
    }
  }
}

/** Checks the rules between shares, and adds the canonical spelling of each principal. */
export function checkShares(config: Pick<ParsedConfig, "shares">, hasDomain = false): void {
  const names = new Set<string>();
  for (const share of config.shares) {
    const { name } = share;
    // `Docs` beside `docs` is accepted, as earlier releases did: the exact name wins.
    if (names.has(name))
      reject(`configuration: shares: ${name} appears twice`, "give each share its own name");
    names.add(name);
    checkModes(share);
    checkExports(share);
    for (const field of ["users", "writers"] as const) {
      const entries = share[field];
      if (entries) share[field] = withPrincipals(entries, hasDomain);
    }
    // As if there were no domain: what an earlier release accepted has to start.
    const users = share.users && withPrincipals(share.users, false);
    const { writers } = share;
    // Who is in a group cannot be known here.
    const isGroup = (entry: string) => entry.startsWith("group:");
    const stranger =
      users === undefined || users.some(isGroup)
        ? undefined
        : writers?.find((writer) => !isGroup(writer) && !users.includes(principalOf(writer, false)));
    if (stranger !== undefined)
      reject(
        `configuration: shares: ${name}: ${stranger} is among its writers, but not among its users`,
        "list every user of the share in users",
      );
  }
}

const MEMBER = '{ name: n1, raftId: 1, grpc: "10.77.0.1:7401", http: "10.77.0.1:7501" }';
const EXAMPLES = new Map([
  ["name", "n1"],
  ["data", "/var/lib/holdfast"],
  ["cluster", `{ id: prod, members: [${MEMBER}] }`],
  ["cluster.members", `[${MEMBER}]`],
  ["shares", "[{ name: demo, path: /srv/holdfast/demo }]"],
  ["shares.users", "[user:anna, user:ben]"],
  ["shares.nfs", "[{ from: 192.0.2.0/24, as: user:anna }]"],
  ["nfs", '{ listen: "0.0.0.0:2049" }'],
  ["fence.command", '[/usr/local/bin/power-off, "{node}"]'],
]);

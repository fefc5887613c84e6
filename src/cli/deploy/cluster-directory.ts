import { X509Certificate } from "node:crypto";
import {
  chmodSync,
  copyFileSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { isIP } from "node:net";
import { dirname, isAbsolute, join, resolve } from "node:path";
import { isDeepStrictEqual } from "node:util";
import { isMap, isScalar, stringify } from "yaml";
import { useTls } from "../../admin/endpoint.js";
import { checkConfig, type NodeConfig } from "../../node/config.js";
import { isMapping } from "../../node/schema/structure.js";
import { readYamlDocument, readYamlFile } from "../../node/yaml-file.js";
import { isWithin } from "../../runtime/is-within.js";
import { Authority } from "../certs/authority.js";
import { type CliContext, makeContext, usageError } from "../context.js";
import { inOurWords } from "../node-config.js";
import { bundleFiles, configOf, FENCE_KEYRING, namedFiles, TLS } from "./bundle.js";
import { Checksums } from "./checksums.js";
import { difference } from "./difference.js";
import { hearEachOther, KEEPALIVED_CONF } from "./keepalived.js";
import { NFS_RULE, NFS_UNIT } from "./nfs-rule.js";
import { ADMIN, checkPlan, endpointsOf, type Plan, type PlannedHost, virtualAddresses } from "./plan.js";
import { updateDocument } from "./plan-text.js";
import { findDirectory, textOf, UID_FILE } from "./which-directory.js";

const CA_DAYS = 3_650;
const DAYS = 397;
/** `deploy` renews a certificate that has less time left. */
const RENEW_WITHIN_MS = 90 * 86_400_000;
const PRIVATE = 0o600;
const NAME_IT = "name the directory that holdfast init or serve wrote, with --dir";

/** The operator's directory for one cluster: its plan, its CA, a context file, and a bundle for each host. */
export class ClusterDirectory {
  readonly path: string;
  readonly planFile: string;
  readonly contextFile: string;
  readonly certs: string;

  constructor(path: string) {
    this.path = resolve(path);
    this.planFile = join(this.path, "cluster.yaml");
    this.contextFile = join(this.path, "context.yaml");
    this.certs = join(this.path, "certs");
  }

  /** `path` is what `--dir` says. */
  static find(path: string | undefined): ClusterDirectory {
    return new ClusterDirectory(path ?? findDirectory("name it with --dir"));
  }

  /** The uid of the cluster that this directory has last reached; empty before the first. */
  get clusterUid(): string {
    return textOf(join(this.path, UID_FILE));
  }

  remember(uid: string): void {
    if (uid !== this.clusterUid) writeFileSync(join(this.path, UID_FILE), `${uid}\n`);
  }

  /** The CA's certificate. */
  get ca(): string {
    return textOf(join(this.certs, "ca.crt"));
  }

  get exists(): boolean {
    return existsSync(this.planFile);
  }

  bundleOf({ name }: Pick<PlannedHost, "name">): string {
    return join(this.path, name);
  }

  read(): Plan {
    const document = readYamlDocument(this.planFile, NAME_IT);
    // YAML reads a key whose lines are all commented out as null too. Only a written null turns a section off.
    const isBlank = (node: unknown) => isScalar(node) && node.value === null && node.source === "";
    const settings = document.get("settings", true);
    if (isBlank(settings)) document.set("settings", document.createNode({}));
    else if (isMap(settings)) settings.items = settings.items.filter(({ value }) => !isBlank(value));
    return checkPlan(document.toJS(), `correct ${this.planFile}`);
  }

  /** The sections that the plan would take out of a host's bundle, or the listeners that it would add. */
  sectionsTurned(how: "off" | "on", plan: Plan): string[] {
    const turned = plan.hosts.flatMap((host) => {
      const after = configOf(plan, host);
      try {
        const before = readYamlFile(join(this.bundleOf(host), "node.yaml"), NAME_IT);
        if (how === "on")
          return ["smb", "nfs", "dav", "console"].filter((key) => key in after && !isMapping(before[key]));
        return Object.keys(before).filter((key) => isMapping(before[key]) && !(key in after));
      } catch {
        // There is no bundle yet, or none that a node could have read.
        return [];
      }
    });
    return [...new Set(turned)].filter((key) => key !== "options" && key !== "labels");
  }

  /** The configuration that a host would get. Throws what its node would reject. */
  check(plan: Plan, host: PlannedHost): Promise<NodeConfig> {
    return inOurWords(async () => checkConfig(configOf(plan, host), this.bundleOf(host)));
  }

  /** Makes the directory, with a CA unless `certs` holds one. `flag` names another directory. */
  create(flag: string): void {
    const next = `choose another directory with ${flag}`;
    let others: string[];
    try {
      mkdirSync(this.path, { recursive: true, mode: 0o700 });
      others = readdirSync(this.path).filter((name) => name !== "certs" && !name.startsWith("."));
      if (others.length === 0) writeFileSync(join(this.path, ".gitignore"), "*\n");
    } catch (error) {
      throw usageError(`${this.path} cannot be written: ${(error as Error).message}`, next);
    }
    if (others.length > 0) throw usageError(`${this.path} is not empty: it holds ${others[0]}`, next);
    if (!existsSync(join(this.certs, "ca.crt"))) new Authority(this.certs).create(CA_DAYS);
  }

  /** Writes the context file, with a renewed operator certificate, and then the plan. Comments in the plan stay. */
  save(plan: Plan): void {
    new Authority(this.certs).issue(ADMIN, [], DAYS);
    this.saveContext(plan);
    if (!this.exists)
      return writePrivately(this.planFile, `# After a change: holdfast deploy\n${stringify(plan)}`);
    const before = this.read();
    if (isDeepStrictEqual(before, plan)) return chmodSync(this.planFile, PRIVATE);
    const document = readYamlDocument(this.planFile, NAME_IT);
    updateDocument(document, before, plan);
    writePrivately(this.planFile, String(document));
  }

  /** A file that is as it should be is not written, so the directory may be read-only. */
  saveContext(plan: Plan): void {
    const tls = { ca: "certs/ca.crt", cert: `certs/${ADMIN}.crt`, key: `certs/${ADMIN}.key` };
    const text = stringify({ endpoints: endpointsOf(plan), tls });
    if (textOf(this.contextFile) !== text.trim()) writeFileSync(this.contextFile, text);
  }

  /** The files that `settings` names relative to cluster.yaml, by name; undefined for one that is not there. */
  carriedFiles({ settings }: Plan): Map<string, Buffer | undefined> {
    const isOwn = (name: string) => Object.values<string>(TLS).includes(name);
    const isHere = (name: string) =>
      !isAbsolute(name) && !name.startsWith("~") && isWithin(this.path, join(this.path, name));
    const read = (file: string) => {
      try {
        return existsSync(file) ? readFileSync(file) : undefined;
      } catch (error) {
        throw usageError(
          `${file} cannot be read: ${(error as Error).message}`,
          `correct that, or ${this.planFile}`,
        );
      }
    };
    const names = namedFiles(settings).filter((name) => isHere(name) && !isOwn(name));
    return new Map(names.map((name) => [name, read(join(this.path, name))]));
  }

  /** Writes a host's bundle, with a renewed certificate. Returns a warning for each file that was edited there. */
  writeBundle(plan: Plan, host: PlannedHost, data?: string): string[] {
    const warnings = this.updateBundle(plan, host, data);
    this.certify(plan, host);
    return warnings;
  }

  /** The same, but the certificate stays. */
  updateBundle(plan: Plan, host: PlannedHost, data?: string): string[] {
    const bundle = this.bundleOf(host);
    const carried = this.carriedFiles(plan);
    mkdirSync(join(bundle, "tls"), { recursive: true, mode: 0o700 });
    const files = bundleFiles(plan, host, data);
    for (const name of [KEEPALIVED_CONF, NFS_RULE, NFS_UNIT])
      if (!files.has(name)) rmSync(join(bundle, name), { force: true });
    const warnings = this.#write(bundle, files);
    for (const [name, content] of carried) {
      if (content === undefined) continue;
      mkdirSync(dirname(join(bundle, name)), { recursive: true });
      writeFileSync(join(bundle, name), content, { mode: 0o600 });
    }
    return warnings;
  }

  /** The files of a host's bundle as the plan gives them, by name. Nothing is written. */
  bundleContent(plan: Plan, host: PlannedHost): Map<string, string | Buffer> {
    const files = new Map<string, string | Buffer>(bundleFiles(plan, host));
    const take = (name: string, file: string) => existsSync(file) && files.set(name, readFileSync(file));
    for (const [name, source] of tlsSources(host)) take(name, join(this.certs, source));
    // The operator may have put these into the bundle.
    take(FENCE_KEYRING, join(this.bundleOf(host), FENCE_KEYRING));
    for (const [name, content] of this.carriedFiles(plan))
      if (content === undefined) take(name, join(this.bundleOf(host), name));
      else files.set(name, content);
    return files;
  }

  #write(bundle: string, files: ReadonlyMap<string, string>): string[] {
    const checksums = new Checksums(join(bundle, ".checksums"));
    const warnings: string[] = [];
    for (const [name, text] of files) {
      const file = join(bundle, name);
      const present = existsSync(file) ? readFileSync(file, "utf8") : text;
      if (present !== text && checksums.originOf(name, present) === "edited") {
        writePrivately(`${file}.old`, present);
        const warning = `warning: ${file} was edited by hand, and is kept as ${name}.old. Next: put what must stay into cluster.yaml, and refresh`;
        warnings.push([warning, ...difference(present, text)].join("\n"));
      }
      writePrivately(file, text);
    }
    checksums.save(files);
    return warnings;
  }

  /** Gives a host's bundle the plan's VRRP peers and nothing else, so that installing it restarts no node. Warns as `writeBundle` does. */
  writePeers(plan: Plan, host: PlannedHost): string[] {
    const files = [...bundleFiles(plan, host)].filter(([name]) => name === KEEPALIVED_CONF);
    return this.#write(this.bundleOf(host), new Map(files));
  }

  /** True if hosts with the present bundles and hosts with the plan's would each take the virtual IP. */
  changesVrrp(plan: Plan): boolean {
    return plan.hosts.some((host) => {
      const file = join(this.bundleOf(host), KEEPALIVED_CONF);
      const text = bundleFiles(plan, host).get(KEEPALIVED_CONF);
      return text !== undefined && existsSync(file) && !hearEachOther(readFileSync(file, "utf8"), text);
    });
  }

  certify(plan: Plan, host: PlannedHost): void {
    new Authority(this.certs).issue(host.name, certifiedNames(plan, host), DAYS);
    for (const [name, source] of tlsSources(host))
      copyFileSync(join(this.certs, source), join(this.bundleOf(host), name));
  }

  hasCertificate({ name }: PlannedHost): boolean {
    return existsSync(join(this.certs, `${name}.crt`));
  }

  /** True if the host has no certificate, or one that expires soon or lacks a name of the plan. */
  needsCertificate(plan: Plan, host: PlannedHost): boolean {
    if (!this.hasCertificate(host)) return true;
    const certificate = new X509Certificate(readFileSync(join(this.certs, `${host.name}.crt`)));
    const has = (name: string) =>
      isIP(name) ? certificate.checkIP(name) : certificate.checkHost(name, { subject: "never" });
    return (
      Date.parse(certificate.validTo) - Date.now() < RENEW_WITHIN_MS || !certifiedNames(plan, host).every(has)
    );
  }

  /** Makes this process an operator of the cluster. The hosts of a `plan` may be newer than the context file. */
  connect(context: CliContext, plan?: Plan): CliContext {
    return { ...connectWith(context, this.contextFile), ...(plan && { endpoints: endpointsOf(plan) }) };
  }
}

/** In every host's certificate, for gRPC clients that verify all nodes against one name. No name server has to know it. */
const SHARED_NAME = "nodes.holdfast.internal";

function certifiedNames(plan: Plan, host: PlannedHost): string[] {
  const names = [
    ...(plan.dnsNames ?? []),
    host.dnsName,
    host.address,
    ...virtualAddresses(plan),
    SHARED_NAME,
  ];
  return [...new Set(names.filter((name) => name !== undefined))];
}

/** Each file of a bundle's TLS, with its source in `certs`. */
const tlsSources = ({ name }: PlannedHost) =>
  [
    [TLS.ca, "ca.crt"],
    [TLS.cert, `${name}.crt`],
    [TLS.key, `${name}.key`],
  ] as const;

/** Plans and bundles may hold the password of a fence command, and their directory may be open to others. */
function writePrivately(file: string, text: string): void {
  if (existsSync(file)) chmodSync(file, PRIVATE);
  writeFileSync(file, text, { mode: PRIVATE });
}

/** From here on, this process talks to the cluster of a context file, whatever flags and variables say. */
export function connectWith(context: CliContext, contextFile: string): CliContext {
  const { endpoints, tls } = makeContext({}, {}, contextFile);
  useTls(tls);
  return { ...context, endpoints, tls };
}

import {
  copyFileSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { join, resolve } from "node:path";
import { stringify } from "yaml";
import { useTls } from "../../admin/endpoint.js";
import { checkConfig, type NodeConfig } from "../../node/config.js";
import { Authority } from "../certs/authority.js";
import { type CliContext, makeContext, usageError } from "../context.js";
import { inOurWords } from "../node-config.js";
import { bundleFiles, configOf, TLS } from "./bundle.js";
import { hearEachOther, KEEPALIVED_CONF } from "./keepalived.js";
import {
  ADMIN,
  checkPlan,
  endpointsOf,
  type Plan,
  type PlannedHost,
  readYaml,
  virtualAddress,
} from "./plan.js";

const CA_DAYS = 3_650;
const DAYS = 397;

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

  get exists(): boolean {
    return existsSync(this.planFile);
  }

  bundleOf({ name }: Pick<PlannedHost, "name">): string {
    return join(this.path, name);
  }

  read(): Plan {
    const raw = readYaml(this.planFile, "name the directory that holdfast init or serve wrote, with --dir");
    return checkPlan(raw, `correct ${this.planFile}`);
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

  /** Writes the context file, with a renewed operator certificate, and then the plan. */
  save(plan: Plan): void {
    new Authority(this.certs).issue(ADMIN, [], DAYS);
    const tls = { ca: "certs/ca.crt", cert: `certs/${ADMIN}.crt`, key: `certs/${ADMIN}.key` };
    writeFileSync(this.contextFile, stringify({ endpoints: endpointsOf(plan), tls }));
    writeFileSync(this.planFile, `# After a change: holdfast init --refresh\n${stringify(plan)}`);
  }

  /** Writes a host's bundle, with a renewed certificate. */
  writeBundle(plan: Plan, host: PlannedHost, data?: string): void {
    const bundle = this.bundleOf(host);
    mkdirSync(join(bundle, "tls"), { recursive: true, mode: 0o700 });
    rmSync(join(bundle, KEEPALIVED_CONF), { force: true });
    for (const [name, text] of bundleFiles(plan, host, data)) writeFileSync(join(bundle, name), text);
    this.certify(plan, host);
  }

  /** Gives a host's bundle the plan's VRRP peers and nothing else, so that installing it restarts no node. False: it has no such file. */
  writePeers(plan: Plan, host: PlannedHost): boolean {
    const file = join(this.bundleOf(host), KEEPALIVED_CONF);
    const text = bundleFiles(plan, host).get(KEEPALIVED_CONF);
    if (text === undefined || !existsSync(file)) return false;
    writeFileSync(file, text);
    return true;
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
    const virtual = virtualAddress(plan);
    new Authority(this.certs).issue(host.name, [host.address, ...(virtual ? [virtual] : [])], DAYS);
    const sources = { ca: "ca.crt", cert: `${host.name}.crt`, key: `${host.name}.key` };
    for (const field of ["ca", "cert", "key"] as const)
      copyFileSync(join(this.certs, sources[field]), join(this.bundleOf(host), TLS[field]));
  }

  /** Makes this process an operator of the cluster. */
  connect(context: CliContext): CliContext {
    return connectWith(context, this.contextFile);
  }
}

/** From here on, this process talks to the cluster of a context file, whatever flags and variables say. */
export function connectWith(context: CliContext, contextFile: string): CliContext {
  const { endpoints, tls } = makeContext({}, {}, contextFile);
  useTls(tls);
  return { ...context, endpoints, tls };
}

import assert from "node:assert/strict";
import { copyFileSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { basename, join } from "node:path";
import { parse } from "yaml";
import type { Host, RunOptions } from "../lab/host.js";
import type { Network } from "../lab/network.js";
import { outputOf, type Result } from "../lab/processes.js";
import { writeBaseSystem } from "./base-image.js";
import { root, succeed } from "./npm.js";

interface Service {
  readonly image: string;
  readonly entrypoint?: string[];
  readonly environment?: Record<string, string>;
  readonly volumes: string[];
  readonly networks?: { cluster?: { ipv4_address: string } };
  readonly network_mode?: string;
  readonly sysctls?: Record<string, number>;
  readonly read_only?: boolean;
  readonly cap_drop?: string[];
  readonly security_opt?: string[];
}

/** Keys of a service that say when Compose builds, starts and stops it. Here the test does that. */
const LIFECYCLE = [
  "build",
  "pull_policy",
  "depends_on",
  "restart",
  "stop_grace_period",
  "profiles",
  "healthcheck",
];
/** Root in a sandbox may have no systemd, and no right to raise limits. crun rejects cgroups in hybrid mode. */
export const PODMAN_SETTINGS = `[containers]
cgroups = "no-conmon"
default_ulimits = []
log_driver = "k8s-file"
[engine]
runtime = "runc"
cgroup_manager = "cgroupfs"
events_logger = "none"
`;
/** What deploy/Dockerfile would fetch with apt. */
export const BASE_PACKAGES = ["passwd", "procps", "libatomic1", "libgssapi-krb5-2"];
/** Whatever its settings, podman writes here. */
const SCRATCH = ["/var/lib", "/var/cache", "/dev/shm", "/etc/cni"];
const BUILD_WITHIN_MS = 600_000;

/** Runs the services of a Compose file in deploy with podman, inside a lab: each in the network namespace of a host of its own. */
export class Compose {
  private readonly hosts = new Map<string, Host>();
  private readonly services: Record<string, Service>;

  private constructor(
    private readonly network: Network,
    private readonly engine: Host,
    file: string,
  ) {
    this.services = parse(readFileSync(join(root, "deploy", file), "utf8"), { merge: true }).services;
  }

  static async on(network: Network): Promise<Compose> {
    const engine = await network.add("engine", "10.77.0.254");
    writeFileSync(join(network.directory, "containers.conf"), PODMAN_SETTINGS);
    await engine.must([
      "sh",
      "-ec",
      'for d; do [ ! -d "$d" ] || mount -t tmpfs none "$d"; done',
      "sh",
      ...SCRATCH,
    ]);
    return new Compose(network, engine, "compose.yaml").withHosts(130);
  }

  /** Removes all containers and volumes, and returns the services of another file, with the same images. */
  async replaceBy(file: string): Promise<Compose> {
    await this.must("rm", "--all", "--force", "--time=0");
    await this.must("volume", "rm", "--all");
    return new Compose(this.network, this.engine, file).withHosts(160);
  }

  /** `first`: the last byte of the first address that no service has chosen. */
  private async withHosts(first: number): Promise<this> {
    for (const [name, { networks }] of Object.entries(this.services)) {
      const number = first + this.hosts.size;
      const address = networks?.cluster?.ipv4_address ?? `10.77.0.${number}`;
      this.hosts.set(name, await this.network.add(`h${number}`, address));
    }
    return this;
  }

  podman(args: readonly string[], options: RunOptions = {}): Promise<Result> {
    const { directory } = this.network;
    const env = { CONTAINERS_CONF: join(directory, "containers.conf"), DISABLE_HC_SYSTEMD: "true" };
    return this.engine.run(["podman", `--root=${join(directory, "containers")}`, ...args], {
      env,
      ...options,
    });
  }

  async must(...args: string[]): Promise<string> {
    return outputOf(["podman", ...args], await this.podman(args)).trim();
  }

  /** Builds deploy/Dockerfile. The lab has no route out, so the base has what apt would fetch. */
  async build(deb: string): Promise<void> {
    const [base, context] = ["base.tar", "context"].map((name) => join(this.network.directory, name)) as [
      string,
      string,
    ];
    await writeBaseSystem(base, BASE_PACKAGES);
    await this.must("import", base, "localhost/base");
    mkdirSync(context);
    copyFileSync(deb, join(context, basename(deb)));
    copyFileSync(join(root, ".dockerignore"), join(context, ".dockerignore"));
    const build = ["build", "--isolation=chroot", "--layers=false", "--format=docker", "--pull-never"];
    const args = [
      ...build,
      "--build-arg=BASE=localhost/base",
      "-f",
      this.deployed("Dockerfile"),
      "-t",
      "holdfast",
      context,
    ];
    outputOf(args, await this.podman(args, { timeoutMs: BUILD_WITHIN_MS }));
  }

  /** As `docker compose up --detach SERVICE`. */
  async up(name: string): Promise<void> {
    await this.must("run", "--detach", `--name=${name}`, ...this.argumentsOf(name));
  }

  /** As `docker compose run --rm SERVICE`. */
  run(name: string, args: readonly string[] = [], input = ""): Promise<Result> {
    return this.podman(["run", "--rm", "--interactive", ...this.argumentsOf(name), ...args], { input });
  }

  logs(name: string): Promise<Result> {
    return this.podman(["logs", name]);
  }

  host(name: string): Host {
    return this.hosts.get(name) ?? assert.fail(`there is no service ${name}`);
  }

  /** Ends the lab with all containers, and removes their cgroups, which belong to no namespace. */
  async close(): Promise<void> {
    await this.network.close();
    const own = ["-type", "d", "-path", `*/${basename(this.network.directory)}*`];
    await succeed("/", "find", "/sys/fs/cgroup/", "-ignore_readdir_race", ...own, "-delete");
  }

  private deployed(name: string): string {
    return join(this.network.checkout, "deploy", name);
  }

  private argumentsOf(name: string): string[] {
    const {
      image,
      entrypoint,
      environment = {},
      volumes,
      sysctls = {},
      ...rest
    } = this.services[name] as Service;
    const { networks: _, network_mode, read_only, cap_drop = [], security_opt = [], ...others } = rest;
    assert.deepEqual(
      Object.keys(others).filter((key) => !LIFECYCLE.includes(key)),
      [],
      `keys of ${name} that no test runs`,
    );
    // The host's pid as the lab sees it.
    const pid = /^NSpid:.*\s(\d+)$/m.exec(readFileSync(`/proc/${this.host(name).pid}/status`, "utf8"))?.[1];
    return [
      "--pull=never",
      // Relative, so below the cgroup of the test.
      `--cgroup-parent=${basename(this.network.directory)}`,
      `--network=${network_mode ?? `ns:/proc/${pid}/ns/net`}`,
      // In place of Compose's DNS.
      ...[...this.hosts].map(([service, { address }]) => `--add-host=${service}:${address}`),
      // Docker adds no tmpfs either.
      ...(read_only ? ["--read-only", "--read-only-tmpfs=false"] : []),
      ...cap_drop.map((each) => `--cap-drop=${each}`),
      ...security_opt.map((each) => `--security-opt=${each}`),
      ...Object.entries(sysctls).map(([key, value]) => `--sysctl=${key}=${value}`),
      ...Object.entries(environment).map(([key, value]) => `--env=${key}=${value}`),
      ...volumes.map((each) => `--volume=${each.startsWith("./") ? this.deployed(each) : each}`),
      ...(entrypoint
        ? [`--entrypoint=${JSON.stringify(entrypoint.map((word) => word.replaceAll("$$", "$")))}`]
        : []),
      image,
    ];
  }
}

import { randomBytes } from "node:crypto";
import { chownSync, mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { stringify } from "yaml";
import { hashPassword, ntHash } from "../../src/auth/users/passwords.js";
import { withAccount } from "../../src/auth/users/users-file.js";
import { configOf } from "../../src/cli/deploy/bundle.js";
import { nfsRule } from "../../src/cli/deploy/nfs-rule.js";
import type { PlannedHost } from "../../src/cli/deploy/plan.js";
import { PASSWORD } from "../../src/testing/smb/talker.js";
import { SERVICE_ID } from "../service-user.js";
import { until } from "../until.js";
import {
  ADDRESSES,
  CLIENT_VIRTUAL_IPS,
  MORE_STORAGE,
  NFS_PORT,
  NODE_NAMES,
  PORTS,
  VIRTUAL_IP,
} from "./addresses.js";
import { cephKernelStorage, cephStorage } from "./ceph.js";
import { glusterStorage } from "./gluster.js";
import type { Host } from "./host.js";
import { hasVirtualIp, isSeenReady } from "./keepalived.js";
import { joinNetwork } from "./namespaces.js";
import { missingPrograms, STORAGE_PROGRAMS, type StorageKind, VIRTUAL_IP_PROGRAMS } from "./needs.js";
import { Network, type NetworkOptions } from "./network.js";
import { nfsStorage } from "./nfs.js";
import { LabNode } from "./node.js";
import { labPlan } from "./plan.js";
import { IN_GUEST, type Result, WITHIN_MS } from "./processes.js";
import { localStorage, type Servers, type Storage } from "./storage.js";

export { PASSWORD };
export const USERS = ["anna", "ben"] as const;

/** Three nodes, the storage and the clients share one slow CPU in a guest, where the default lease of a second would lapse. */
const GUEST_TIMING = {
  leaseMs: 10_000,
  leaseMarginMs: 1_000,
  leaseHeartbeatMs: 1_000,
  tickMs: 100,
  proposalTimeoutMs: 20_000,
  connectionSilenceMsMax: 60_000,
  readyTimeoutMs: 20_000,
};

export type { StorageKind };

export interface LabOptions extends NetworkOptions {
  /** `ceph` is mounted with ceph-fuse, but in a guest with the kernel's client. */
  readonly storage: StorageKind;
  /** Ceph only: its daemons run on the nodes' hosts. */
  readonly isColocated?: boolean;
  /** Runs keepalived on each node's host. */
  readonly virtualIp?: boolean;
  /** Its addresses, if there are several. */
  readonly virtualIps?: string[];
  /** Exports every continuously available share over NFS to the lab's network, as anna. */
  readonly servesNfs?: boolean;
  /** Each is a directory of its name on the storage, unless it has a `path`. Default: one share, `demo`. */
  readonly shares?: readonly ({ readonly name: string } & Record<string, unknown>)[];
  /** Top-level keys of a node's configuration. They replace the lab's own. */
  readonly config?: (node: LabNode, lab: Lab) => object;
  /** Replace the defaults. Ceph: arguments of ceph-fuse. Gluster and NFS: options of the mount. */
  readonly mountOptions?: readonly string[];
  /** Gluster: replace the default options of the volume. NFS: values of files in /proc/fs/nfsd. */
  readonly volumeOptions?: Readonly<Record<string, string>>;
  /** Where a node keeps its data, if not in the lab's directory. */
  readonly dataDirectory?: (name: string) => string;
  /** Runs when the storage is mounted and before the nodes are configured. */
  readonly prepare?: (lab: Lab) => Promise<void> | void;
}

/** Why such a lab cannot run on this machine; null if it can. `more`: further programs with their packages. */
export function missing(
  { storage, virtualIp, servesNfs }: LabOptions,
  more: Record<string, string> = {},
): string | null {
  if (storage === "nfs" && !IN_GUEST) return "a lab on NFS runs in a guest; see describeInGuest";
  return missingPrograms({
    ...STORAGE_PROGRAMS[storage],
    ...(virtualIp === true ? VIRTUAL_IP_PROGRAMS : {}),
    ...(servesNfs === true ? { nft: "nftables" } : {}),
    ...more,
  });
}

function storageOf(
  network: Network,
  { storage, isColocated, mountOptions, volumeOptions }: LabOptions,
): Storage {
  if (isColocated)
    return cephStorage(
      network,
      mountOptions,
      NODE_NAMES.map((name) => ADDRESSES[name]),
    );
  if (storage === "ceph") return (IN_GUEST ? cephKernelStorage : cephStorage)(network, mountOptions);
  if (storage === "gluster") return glusterStorage(network, mountOptions, volumeOptions);
  if (storage === "nfs") return nfsStorage(network.directory, mountOptions, volumeOptions);
  return localStorage(network.directory);
}

const moreStorage = ({ storage }: LabOptions) => (storage === "gluster" ? MORE_STORAGE : {});

/**
 * Three hosts with a mount and a node each, a storage host and a client host. This process joins the client host's network,
 * so clients in it reach the nodes directly; with several labs in one process, it is in that of the latest.
 */
export class Lab {
  readonly directory: string;
  /** Where each node's host has its own mount of the storage. */
  readonly mountPoint: string;
  readonly nodes: readonly [LabNode, LabNode, LabNode];
  readonly client: Host;
  readonly storageHost: Host;
  /** That one and, for GlusterFS, two more. */
  readonly storageHosts: Servers;
  /** For the next `configure`, and the next start of keepalived. */
  virtualIps: string[];

  private constructor(
    readonly network: Network,
    private readonly storage: Storage,
    readonly options: LabOptions,
  ) {
    this.virtualIps = options.virtualIps ?? (options.hasClientNetwork ? CLIENT_VIRTUAL_IPS : [VIRTUAL_IP]);
    this.directory = network.directory;
    this.mountPoint = join(network.directory, "mnt");
    this.client = network.host("client");
    this.storageHost = network.host("storage");
    const more = Object.keys(moreStorage(options)).map((name) => network.host(name));
    this.storageHosts = [this.storageHost, ...more];
    const node = (name: string) =>
      new LabNode(network, network.host(name), {
        storage,
        mountPoint: this.mountPoint,
        data: options.dataDirectory?.(name) ?? join(network.directory, name, "data"),
        virtualIps: () => this.virtualIps,
        hasKeepalived: options.virtualIp === true,
      });
    this.nodes = [node("n1"), node("n2"), node("n3")];
  }

  /** Starts storage and nodes, and waits until all nodes are ready. */
  static async start(options: LabOptions): Promise<Lab> {
    const lab = await Lab.create(options);
    try {
      for (const node of lab.nodes) node.startServices();
      await lab.untilReady();
      return lab;
    } catch (error) {
      const logs = lab.logs();
      await lab.close();
      throw new Error(`${(error as Error).message}\n${logs}`, { cause: error });
    }
  }

  /** Starts and mounts the storage and configures the nodes, but does not start them. */
  static async create(options: LabOptions): Promise<Lab> {
    const why = missing(options);
    if (why !== null) throw new Error(why);
    const network = await Network.create(options);
    try {
      const storage = storageOf(network, options);
      const addresses = Object.entries({ ...ADDRESSES, ...moreStorage(options) });
      await Promise.all(addresses.map(([name, address]) => network.add(name, address)));
      const lab = new Lab(network, storage, options);
      joinNetwork(lab.client.pid);
      await lab.#setUp();
      return lab;
    } catch (error) {
      await network.close();
      throw error;
    }
  }

  /** A further host with its mount, for a node that joins. It is not among `nodes`, and has no configuration yet. */
  async addNode(name: string, address: string, data: string): Promise<LabNode> {
    const { network, storage, mountPoint } = this;
    await network.add(name, address);
    const setup = { storage, mountPoint, data, virtualIps: () => [], hasKeepalived: false };
    const node = new LabNode(network, network.host(name), setup);
    await node.mount();
    await node.host.must(["install", "-d", `-o${SERVICE_ID}`, `-g${SERVICE_ID}`, data]);
    return node;
  }

  async #setUp(): Promise<void> {
    mkdirSync(this.mountPoint);
    const [n1, n2, n3] = this.nodes;
    const servers: Servers = this.options.isColocated ? [n1.host, n2.host, n3.host] : this.storageHosts;
    await this.storage.start(...servers);
    await Promise.all(this.nodes.map((node) => node.mount()));
    const directories = [...this.#shares().map(({ path }) => path), ...this.nodes.map(({ data }) => data)];
    await this.nodes[0].host.must(["install", "-d", `-o${SERVICE_ID}`, `-g${SERVICE_ID}`, ...directories]);
    const password = await hashPassword(PASSWORD, randomBytes(16));
    const accounts = USERS.map((name) => ({ name, ntHash: ntHash(PASSWORD), password }));
    writeFileSync(this.usersFile, accounts.reduce(withAccount, ""), { mode: 0o600 });
    chownSync(this.usersFile, SERVICE_ID, SERVICE_ID);
    if (this.options.servesNfs === true)
      for (const { host } of this.nodes)
        await host.must(["nft", "--file", "-"], { input: nfsRule(NFS_PORT) });
    await this.options.prepare?.(this);
    for (const node of this.nodes) this.configure(node);
  }

  #shares(): { path: string }[] {
    const shares: NonNullable<LabOptions["shares"]> = this.options.shares ?? [{ name: "demo" }];
    const from = this.options.hasClientNetwork ? "10.78.0.0/24" : "10.77.0.0/24";
    const exported = { nfs: [{ from, as: "user:anna" }] };
    return shares.map((share) => ({
      path: join(this.mountPoint, share.name),
      ...(this.options.servesNfs === true && share["continuouslyAvailable"] !== false ? exported : {}),
      ...share,
    }));
  }

  get usersFile(): string {
    return join(this.directory, "users");
  }

  get endpoints(): string[] {
    return this.nodes.map(({ grpc }) => grpc);
  }

  node(name: string): LabNode {
    const node = this.nodes.find((each) => each.name === name);
    if (node === undefined) throw new Error(`no node ${name}; there are ${NODE_NAMES.join(", ")}`);
    return node;
  }

  /** Writes a node's configuration for its next start: what `init` writes, but without TLS. The top-level keys of `more` come last. */
  configure(node: LabNode, more: object = {}): void {
    const plan = labPlan({
      hasVirtualIp: this.options.virtualIp === true,
      virtualIps: this.virtualIps,
      mount: this.mountPoint,
      settings: {
        ...{ shares: this.#shares(), users: this.usersFile, insecure: true, tls: null, console: null },
        // Tests give hosts further addresses.
        smb: { listen: `0.0.0.0:${PORTS.smb}` },
        ...(this.options.servesNfs === true ? { nfs: { listen: `0.0.0.0:${NFS_PORT}` } } : {}),
        dav: { listen: `0.0.0.0:${PORTS.dav}`, certificate: undefined, key: undefined },
      },
    });
    const config = {
      ...configOf(plan, plan.hosts[this.nodes.indexOf(node)] as PlannedHost, node.data),
      ...(IN_GUEST ? { options: GUEST_TIMING } : {}),
      ...this.options.config?.(node, this),
      ...more,
    };
    writeFileSync(node.configFile, stringify(config));
  }

  /** Waits until all nodes are ready and the virtual IP, if there is one, has settled. */
  async untilReady(): Promise<void> {
    await Promise.all(this.nodes.map((node) => node.untilReady()));
    if (this.options.virtualIp !== true) return;
    await until("keepalived sees all nodes ready, and one host has the virtual IP", WITHIN_MS, () =>
      this.nodes.every(({ host }) => isSeenReady(host)) ? this.virtualIpOwner() : null,
    );
  }

  /** The live host with the virtual IP; null while none has it, or several. */
  async virtualIpOwner(): Promise<LabNode | null> {
    const owners: LabNode[] = [];
    for (const node of this.nodes) if (!node.isDead && (await hasVirtualIp(node.host))) owners.push(node);
    return owners.length === 1 ? (owners[0] as LabNode) : null;
  }

  /** Stops the storage servers until `resumeStorage`. Their connections stay open. */
  hangStorage(): void {
    const { storage } = this.options;
    if (storage === "local" || storage === "nfs")
      throw new Error(`${storage} storage has no server process to stop`);
    for (const host of this.storageHosts) host.freeze();
  }

  resumeStorage(): void {
    for (const host of this.storageHosts) host.thaw();
  }

  /** The words that run `holdfast` on any host. */
  get holdfast(): string[] {
    return [this.network.node, join(this.network.checkout, "bin", "holdfast.js")];
  }

  /** Runs the CLI on the client host. */
  cli(...args: string[]): Promise<Result> {
    return this.client.run([...this.holdfast, ...args], {
      env: { HOLDFAST_ENDPOINTS: this.endpoints.join(",") },
    });
  }

  /** The items of a CLI command that lists. */
  async items<T = Record<string, unknown>>(...args: string[]): Promise<T[]> {
    const { stdout, stderr } = await this.cli(...args, "-o", "json");
    if (stdout === "") throw new Error(`holdfast ${args.join(" ")}: ${stderr}`);
    return (JSON.parse(stdout) as { items: T[] }).items;
  }

  leader(): Promise<LabNode> {
    return until("there is a leader", WITHIN_MS, async () => {
      const rows = await this.items<{ node: string; role: string }>("status");
      return this.nodes.find(({ name }) => rows.some(({ node, role }) => node === name && role === "leader"));
    });
  }

  /** The end of every node's log. */
  logs(lines = 40): string {
    return this.nodes.map((node) => `--- ${node.name}\n${node.log(lines)}`).join("");
  }

  close(keepFiles = false): Promise<void> {
    return this.network.close(keepFiles);
  }
}

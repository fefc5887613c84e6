import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { parseDocument } from "yaml";
import type { ClientTls } from "../../src/client/connection/options.js";
import { buildDeb } from "../package/deb.js";
import { until } from "../until.js";
import { ADDRESSES, CLIENT_VIRTUAL_IPS, forClients, MORE_STORAGE, NODE_NAMES } from "./addresses.js";
import { BareHosts, must, shell } from "./bare-hosts.js";
import { cephStorage, type ObjectStore } from "./ceph.js";
import { createVolume, joinPool, startPool, untilPoolIsWhole } from "./gluster.js";
import type { Host } from "./host.js";
import { hasVirtualIp } from "./keepalived.js";
import { PASSWORD } from "./lab.js";
import { commandsOf } from "./manual.js";
import { joinNetwork } from "./namespaces.js";
import { Network, type NetworkOptions } from "./network.js";
import { installNewestCeph } from "./newest-ceph.js";
import { outputOf, WITHIN_MS } from "./processes.js";
import type { Servers } from "./storage.js";

export const MOUNT = "/srv/holdfast";
/** For a test that fences one host again and again, to time the failovers. */
export const NO_REST = { "settings.fence.restMs": 0 };
const STORAGE_HOSTS = Object.entries({ storage: ADDRESSES.storage, ...MORE_STORAGE });

export interface DeploymentOptions extends NetworkOptions {
  readonly storage: "ceph" | "gluster";
  /** The storage's servers run on the nodes' hosts. */
  readonly isColocated?: boolean;
  /** Ceph's daemons, ceph-fuse and `ceph` are those of Debian's sid. */
  readonly hasNewestCeph?: boolean;
  readonly objectStore?: ObjectStore;
  /** Puts the package into a directory, and returns its path. Default: that of this checkout. */
  readonly makeDeb?: (directory: string) => Promise<string>;
  /** Only the operator's machine gets the package. */
  readonly isEmpty?: boolean;
}

/** The first block of commands below a heading of docs/operating/setting-up.md. */
export const step = (heading: string): string => commandsOf("operating/setting-up", heading)[0];
/** The same of docs/reference/deploying/by-hand.md. */
export const byHand = (heading: string): string => commandsOf("reference/deploying/by-hand", heading)[0];
const glusterStep = (heading: string): string => commandsOf("operating/glusterfs", heading)[0];

/** Hosts on which Holdfast is installed from the Debian package, by the manual's commands for doing that by hand. This process joins the operator's network. */
export class Deployment {
  private constructor(
    readonly options: DeploymentOptions,
    /** The package's file. */
    readonly deb: string,
    readonly network: Network,
    private readonly bare: BareHosts,
    readonly operator: Host,
    /** A test that replaces a host changes this. */
    public hosts: Host[],
    readonly servers: Servers,
  ) {}

  /** The storage runs, and the program is installed. Nothing is mounted. */
  static async create(options: DeploymentOptions): Promise<Deployment> {
    const network = await Network.create(options);
    try {
      const deb = await (options.makeDeb ?? buildDeb)(network.directory);
      const bare = new BareHosts(network, join(network.directory, "prefix"));
      if (options.hasNewestCeph) await installNewestCeph(network, join(network.directory, "prefix"));
      const { storage, isColocated } = options;
      const places = isColocated
        ? NODE_NAMES.map((name) => [name, ADDRESSES[name]] as const)
        : STORAGE_HOSTS.slice(0, storage === "ceph" ? 1 : undefined);
      const addresses = places.map(([, address]) => address);
      const ceph = storage === "ceph" ? cephStorage(network, [], addresses, options.objectStore) : null;
      const operator = await bare.add("client", ADDRESSES.client);
      const hosts = await Promise.all(NODE_NAMES.map((name) => bare.add(name, ADDRESSES[name])));
      await Promise.all(
        [operator, ...(options.isEmpty ? [] : hosts)].map((host) => installPackage(host, deb)),
      );
      const servers = (isColocated
        ? [...hosts]
        : await Promise.all(
            places.map(([name, address]) => network.add(name, address)),
          )) as unknown as Servers;
      joinNetwork(operator.pid);
      if (ceph !== null) await ceph.start(...servers);
      else {
        if (!isColocated) await startPool(network, ...servers);
        else {
          for (const host of hosts) await must(host, glusterStep("The pool"));
          await joinPool(servers[0], servers.slice(1));
        }
        await createVolume(network, servers, "shares");
      }
      return new Deployment(options, deb, network, bare, operator, hosts, servers);
    } catch (error) {
      await network.close();
      throw error;
    }
  }

  /** A further host, as the others began. */
  async addHost(name: string, address: string): Promise<Host> {
    const host = await this.bare.add(name, address);
    if (!this.options.isEmpty) await installPackage(host, this.deb);
    return host;
  }

  /** The rest of a host's preparation, on CephFS. */
  async mountCeph(host: Host): Promise<void> {
    await this.quietly(host, byHand("Prepare").split("\n").slice(1).join("\n"));
  }

  /** Step 1 on GlusterFS, but for the mount. */
  async joinGlusterPool(): Promise<void> {
    if (!this.options.isColocated)
      for (const host of this.hosts) {
        await must(host, glusterStep("The pool"));
        await until("glusterd responds", WITHIN_MS, () => must(host, "gluster pool list"));
      }
    await this.servers[0].must(["bash", "-ec", glusterStep("The volume")]);
    if (this.options.isColocated) await must(this.servers[0], glusterStep("Bricks on the same hosts"));
    await untilPoolIsWhole(...this.servers, ...this.hosts);
  }

  mountGluster(host: Host): Promise<void> {
    const own = (address: string) => this.servers[Number(address.at(-1))]?.address ?? address;
    return this.quietly(host, glusterStep("The mount").replaceAll(/10\.77\.0\.2\d/g, own));
  }

  /** The commands of steps 2 and 3. */
  get #initAndInstall(): readonly string[] {
    const { storage, isColocated } = this.options;
    const install = byHand("Install");
    if (storage === "gluster") return [glusterStep("The cluster"), install];
    if (!isColocated) return [step("2."), install];
    const [init] = commandsOf("operating/fencing", "Ceph on the same hosts");
    return [init, install.replace("holdfast install", "holdfast install --tune-storage")];
  }

  /** Step 2. */
  async init(): Promise<void> {
    const command = this.#initAndInstall[0] ?? "false";
    const flags = [
      ...CLIENT_VIRTUAL_IPS.map((address) => `--vip ${address}`),
      ...this.hosts.map(({ name, address }) => `--client-address ${name}=${forClients(address)}`),
    ].join(" ");
    await must(this.operator, this.options.hasClientNetwork ? command.replace(/--vip \S+/, flags) : command);
  }

  /** Steps 3 and 4. */
  async install(): Promise<void> {
    const result = await shell(this.operator, this.#initAndInstall[1] ?? "false");
    const printed = outputOf(["step 3"], result) + result.stderr;
    if (process.env["VERBOSE"]) console.log(printed);
    await this.untilHealthy();
    await until("step 4", WITHIN_MS, () => must(this.operator, `${step("4.")}; echo done`, `${PASSWORD}\n`));
  }

  /** Steps 1 to 4. `edits` are paths in cluster.yaml, with their values. */
  async setUp(edits: Readonly<Record<string, unknown>> = {}): Promise<void> {
    const isCeph = this.options.storage === "ceph";
    if (!isCeph) await this.joinGlusterPool();
    await Promise.all(this.hosts.map((host) => (isCeph ? this.mountCeph(host) : this.mountGluster(host))));
    await this.init();
    if (Object.keys(edits).length > 0) await this.edit(edits);
    await this.install();
  }

  /** Changes cluster.yaml, and makes the bundles again. */
  async edit(edits: Readonly<Record<string, unknown>>): Promise<void> {
    this.editPlan(edits);
    await must(this.operator, "holdfast init --refresh");
  }

  /** Changes only cluster.yaml. */
  editPlan(edits: Readonly<Record<string, unknown>>): void {
    const file = this.operator.path("/root/holdfast-cluster/cluster.yaml");
    const plan = parseDocument(readFileSync(file, "utf8"));
    for (const [path, value] of Object.entries(edits)) plan.setIn(path.split("."), value);
    writeFileSync(file, String(plan));
  }

  async moveLeaderTo({ name }: Host): Promise<void> {
    await until(`${name} leads`, WITHIN_MS, async () => {
      const rows = await this.items<{ node: string; role: string }>("status");
      if (rows.some(({ node, role }) => node === name && role === "leader")) return true;
      return (await shell(this.operator, `holdfast leader move --to ${name}`)).code === 0;
    });
  }

  /** For commands that leave a mount's process behind, which must not keep the shell's output open. */
  async quietly(host: Host, commands: string): Promise<void> {
    await must(host, `{ ${commands}\n} >>/var/log/mount.log 2>&1`);
  }

  async untilHealthy(): Promise<void> {
    await until("status is ok", 2 * WITHIN_MS, () =>
      must(this.operator, "holdfast status >&2 || { sleep 1; false; }; echo ok"),
    );
  }

  /** The items of a command that lists, whatever its exit code. */
  async items<Item>(command: string): Promise<Item[]> {
    const { stdout, stderr } = await shell(this.operator, `holdfast ${command} -o json`);
    if (stdout === "") throw new Error(`holdfast ${command}: ${stderr}`);
    return (JSON.parse(stdout) as { items: Item[] }).items;
  }

  virtualIpOwner(): Promise<Host> {
    return until("one host has the virtual IP", WITHIN_MS, async () => {
      const has = await Promise.all(this.hosts.map(hasVirtualIp));
      return has.filter(Boolean).length === 1 ? this.hosts[has.indexOf(true)] : undefined;
    });
  }

  /** The operator's certificate. */
  get tls(): Required<ClientTls> {
    const read = (name: string) =>
      readFileSync(this.operator.path(`/root/holdfast-cluster/certs/${name}`), "utf8");
    return { ca: read("ca.crt"), cert: read("admin.crt"), key: read("admin.key") };
  }

  async printLogs(): Promise<void> {
    const command = "tail -n 15 /var/log/*.log; tail -n 40 /var/lib/holdfast/log";
    for (const host of this.hosts) console.log(`--- ${host.name}\n${(await shell(host, command)).stdout}`);
  }

  async close(): Promise<void> {
    await this.network.close(process.env["LAB_KEEP"] === "1");
  }
}

/** The manual's first command. */
async function installPackage(host: Host, deb: string): Promise<void> {
  await must(host, `ln -s ${deb} .; ${byHand("Prepare").split("\n")[0]}`);
}

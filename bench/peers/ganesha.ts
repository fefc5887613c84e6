import type { ChildProcess } from "node:child_process";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Lab } from "../../test/lab/lab.js";
import type { LabNode } from "../../test/lab/node.js";
import { nfsRule } from "../../src/cli/deploy/nfs-rule.js";
import { end, isAlive } from "../../test/lab/processes.js";
import { SERVICE_ID } from "../../test/service-user.js";
import type { NfsServer } from "./nfs-server.js";
import { CEPH_USER, makeDirectories } from "./storage.js";
import { poll } from "./waiting.js";

export const GANESHA_PROGRAMS = { "ganesha.nfsd": "nfs-ganesha nfs-ganesha-ceph" };

/** Clients reclaim only at a server of the same name, which must resolve. And by that name it ends its predecessor's CephFS session. */
const AS_ONE_SERVER = ["unshare", "--uts", "sh", "-c", 'hostname "$0" && exec "$@"'];

/**
 * One NFS-Ganesha on CephFS, with its default lease and grace period. When it is killed, its address moves and it starts at the
 * next host at once, as under a cluster manager that takes no time to notice.
 */
export class Ganesha implements NfsServer {
  readonly name: string;
  readonly address: string;
  readonly port: number;
  readonly directory: string;
  readonly path: string;
  readonly #config: string;
  #node: LabNode;
  #process: ChildProcess | undefined;

  constructor(
    private readonly lab: Lab,
    private readonly delegates: boolean,
  ) {
    this.name = delegates ? "with read delegations" : "NFS-Ganesha";
    this.address = delegates ? "10.77.0.18" : "10.77.0.11";
    // The usual port is for Holdfast, on the same hosts.
    this.port = delegates ? 2051 : 2050;
    this.directory = `ganesha${this.port}`;
    this.path = `/${this.directory}`;
    this.#config = join(lab.directory, `${this.directory}.conf`);
    this.#node = lab.nodes[1];
  }

  async start(): Promise<void> {
    const recovery = `${this.directory}-recovery`;
    await makeDirectories(this.lab, this.directory, recovery);
    // The rule that shortens Holdfast's pause, in a table of its own.
    const input = nfsRule(this.port).replaceAll("inet holdfast", `inet ${this.directory}`);
    for (const { host } of this.lab.nodes) await host.must(["nft", "--file", "-"], { input });
    // Without NLM it ends the grace period as soon as all clients have reclaimed.
    writeFileSync(
      this.#config,
      `NFS_CORE_PARAM { Protocols = 4; NFS_Port = ${this.port}; Enable_NLM = false; Enable_RQUOTA = false; }
NFSv4 { RecoveryRoot = "${join(this.lab.mountPoint, recovery)}"; Only_Numeric_Owners = true; Delegations = ${this.delegates}; }
EXPORT {
  Export_Id = 1; Path = "/${this.directory}"; Pseudo = "${this.path}"; Protocols = 4; Access_Type = RW;
  Squash = All_Squash; Anonymous_Uid = ${SERVICE_ID}; Anonymous_Gid = ${SERVICE_ID};
  Delegations = ${this.delegates ? "R" : "None"};
  FSAL { Name = CEPH; User_Id = "${CEPH_USER}"; }
}
`,
    );
    await this.#serve();
    await poll(
      "NFS-Ganesha serves",
      async () => !isAlive(this.#process) || this.#log().includes("NFS SERVER INITIALIZED"),
    );
    const log = this.#log();
    if (log.includes("Failed to load FSAL"))
      throw new Error("NFS-Ganesha needs: apt-get install nfs-ganesha-ceph");
    if (!isAlive(this.#process)) throw new Error(`NFS-Ganesha has ended:\n${log.slice(-2_000)}`);
  }

  async kill(meanwhile: () => Promise<void>): Promise<void> {
    await end(this.#process, "SIGKILL");
    await this.#setAddress("delete");
    const { nodes } = this.lab;
    this.#node = nodes[(nodes.indexOf(this.#node) + 1) % nodes.length] as LabNode;
    await Promise.all([this.#serve(), meanwhile()]);
  }

  stop(): Promise<void> {
    return end(this.#process, "SIGTERM");
  }

  async #serve(): Promise<void> {
    const { host } = this.#node;
    const options = ["-F", "-f", this.#config, "-p", `/run/${this.directory}.pid`, "-L", "STDERR"];
    this.#process = host.daemon(this.directory, [...AS_ONE_SERVER, this.address, "ganesha.nfsd", ...options]);
    await this.#setAddress("add");
    // A gratuitous ARP has no answer, which arping takes for a failure.
    await host.run(["busybox", "arping", "-U", "-c", "1", "-I", "eth0", this.address]);
  }

  async #setAddress(change: "add" | "delete"): Promise<void> {
    await this.#node.host.must(["ip", "address", change, `${this.address}/32`, "dev", "eth0"]);
  }

  #log(): string {
    const file = this.#node.host.logFile(this.directory);
    return existsSync(file) ? readFileSync(file, "utf8") : "";
  }
}

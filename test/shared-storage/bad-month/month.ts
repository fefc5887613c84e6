import assert from "node:assert/strict";
import { connect, type Session } from "../../../src/client/index.js";
import type { ConditionCode } from "../../../src/wire/conditions.js";
import { Writer as KernelWriter } from "../../kernel/writer.js";
import { CLIENT_VIRTUAL_IPS, NFS_PORT, PORTS, VIRTUAL_IP } from "../../lab/addresses.js";
import { must, shell } from "../../lab/bare-hosts.js";
import { type Deployment, MOUNT, step } from "../../lab/deployment.js";
import { Guest } from "../../lab/guest/guest.js";
import { mountNfs } from "../../lab/guest/nfs-mount.js";
import type { Host } from "../../lab/host.js";
import { PASSWORD } from "../../lab/lab.js";
import { WITHIN_MS } from "../../lab/processes.js";
import { until } from "../../until.js";
import { grpcOf } from "../failures.js";
import { NewFiles } from "./new-files.js";
import {
  allWrite,
  assertStands,
  davClient,
  libraryClient,
  nfsClient,
  smbClient,
  Writer,
} from "../writers.js";

export const PROGRAMS = { nft: "nftables", "systemd-socket-activate": "systemd" };

/** A second mount of the storage, below the first. It has the share `archive`. */
export const SECOND_MOUNT = `${MOUNT}/archive`;
export const UNUSED_SHARE = `${MOUNT}/unused`;

/** Far below the minute for which an MDS keeps the capabilities of a client that has vanished. */
const SERVES_WITHIN_MS = 20_000;
const WHOLE_WITHIN_MS = 30_000;
/** A node can be ready for a moment before a fence that has begun hits it. */
const STEADY_MS = 3_000;
const POLL_MS = 300;
const PACE_MS = 500;

const seconds = (ms: number) => `${(ms / 1_000).toFixed(1)} s`;

/** A deployment with six virtual IPs and the default lease, whose clients write under locks while no operator looks after it. */
export class Month {
  private readonly writers: Writer[] = [];
  private readonly kernelWriters: KernelWriter[] = [];
  private rival: Session | undefined;
  private resting: Host | undefined;
  private readonly late: string[] = [];

  private readonly newFiles: NewFiles;

  constructor(private readonly site: Deployment) {
    this.newFiles = new NewFiles(site);
  }

  async begin(): Promise<void> {
    const { site } = this;
    await site.setUp({ "ports.nfs": NFS_PORT, "settings.shares.0.nfs": "10.78.0.0/24=user:anna" });
    await this.addShares();
    for (const [i, address] of CLIENT_VIRTUAL_IPS.entries()) {
      const clients = [await smbClient(`smb-${i}`, address), await nfsClient(`nfs-${i}`, address)];
      if (i === 0) clients.push(davClient("dav/file", String(site.tls.ca), address));
      for (const client of clients) {
        await client.lock();
        this.writers.push(new Writer(client, PACE_MS));
      }
    }
    for (const host of site.hosts)
      for (const share of ["demo", "archive"]) {
        const client = await libraryClient(`${share}-${host.name}`, grpcOf(host), site.tls, share);
        this.writers.push(new Writer(client, PACE_MS));
      }
    await allWrite(this.writers);
    await this.newFiles.inNewDirectories(site.hosts);
  }

  /** As an operator adds a mount to a cluster that runs: `status` warns of it until the remount unit knows it. */
  private async addShares(): Promise<void> {
    const { site } = this;
    const onAll = (act: (host: Host) => Promise<unknown>) => Promise.all(site.hosts.map(act));
    await onAll((host) =>
      site.quietly(
        host,
        `mkdir -p ${SECOND_MOUNT}; line=$(sed -n 's| ${MOUNT} | ${SECOND_MOUNT} |p' /etc/fstab); echo "$line" >>/etc/fstab
        mount ${SECOND_MOUNT}`,
      ),
    );
    await must(
      site.hosts[0] as Host,
      `install -d -o holdfast -g holdfast ${UNUSED_SHARE} ${SECOND_MOUNT}/old`,
    );
    await must(site.operator, `holdfast shares add unused; holdfast shares add archive ${SECOND_MOUNT}/old`);
    await this.untilWarnsOf("MOUNT_WOULD_NOT_RETURN", true);
    await onAll((host) => must(host, "holdfast install --remount-unit"));
    await this.untilWarnsOf("MOUNT_WOULD_NOT_RETURN", false);
  }

  async untilWarnsOf(code: ConditionCode, warns: boolean): Promise<void> {
    const status = async () => {
      const { stdout } = await shell(this.site.operator, "holdfast status -o json");
      assert.ok(stdout !== "" && stdout.includes(code) === warns, stdout);
      return true;
    };
    await until(`status ${warns ? "shows" : "drops"} ${code}`, WITHIN_MS, status, POLL_MS);
  }

  /** During an event: all clients write, and each host but `impaired` creates files where others did last. */
  async assertServes(impaired?: Host): Promise<void> {
    await this.untilStorageWorks();
    const beganMs = performance.now();
    const hosts = this.site.hosts.filter((host) => host !== impaired && host !== this.resting);
    await Promise.all([allWrite(this.writers), this.newFiles.inOthersDirectories(hosts)]);
    const tookMs = performance.now() - beganMs;
    console.log(`      meanwhile, all clients were served within ${seconds(tookMs)}`);
    assert.ok(tookMs <= SERVES_WITHIN_MS, `clients waited ${seconds(tookMs)}`);
  }

  async addLinuxClients(): Promise<void> {
    const [, smb = "", nfs = ""] = CLIENT_VIRTUAL_IPS;
    const guest = await Guest.start(this.site.network, { kernel: "uml" });
    await guest.must(["sh", "-c", step("5.").replace(VIRTUAL_IP, smb)], { env: { PASSWD: PASSWORD } });
    await mountNfs(guest, `${nfs}:/demo`, "/nfs");
    this.kernelWriters.push(
      new KernelWriter(guest, "/mnt", "linux-smb"),
      new KernelWriter(guest, "/nfs", "linux-nfs"),
    );
    // Linux keeps its locks to itself as long as no other client has the file open.
    this.rival = await connect({
      nodes: this.site.hosts.map(grpcOf),
      tls: this.site.tls,
      deadlineMs: WITHIN_MS,
    });
    for (const writer of this.kernelWriters) {
      await writer.progress();
      await this.rival.open(`demo:/${writer.name}`);
    }
    await this.assertLocksStand();
  }

  /** After `event`, all nodes must serve in time, and all clients go on with their locks. */
  async through(name: string, event: () => Promise<void>): Promise<void> {
    const all = [...this.writers, ...this.kernelWriters];
    for (const writer of all) writer.longestMs = 0;
    const beganMs = performance.now();
    await event();
    await this.untilStorageWorks();
    const endedMs = performance.now();
    const wholeMs = (await this.untilWhole()) - endedMs;
    await Promise.all([allWrite(this.writers), ...this.kernelWriters.map((writer) => writer.progress())]);
    const serving = this.site.hosts.filter((host) => host !== this.resting);
    const createMs = await this.newFiles.inOthersDirectories(serving);
    await this.newFiles.inNewDirectories(serving);
    const [slowest] = all.toSorted((a, b) => b.longestMs - a.longestMs) as [Writer | KernelWriter];
    const client = slowest instanceof Writer ? slowest.client.name : slowest.name;
    console.log(
      `      ${name}, for ${seconds(endedMs - beganMs)}: whole after ${seconds(wholeMs)}; longest wait ${seconds(slowest.longestMs)} (${client}); new files in ${seconds(createMs)}`,
    );
    for (const writer of this.writers) writer.assertWorks();
    if (wholeMs > WHOLE_WITHIN_MS || createMs > SERVES_WITHIN_MS) this.late.push(name);
    await this.assertLocksStand();
  }

  /** Stops the clients, and reads back all that was acknowledged. */
  async end(): Promise<void> {
    const { hosts, tls } = this.site;
    const host = hosts[(await Promise.all(hosts.map(stateOf))).indexOf("serves")] as Host;
    await Promise.all(this.writers.map((writer) => writer.stop()));
    await assertStands(this.writers, grpcOf(host), "an acknowledged write is lost", tls);
    await this.newFiles.assertStand(host);
    for (const writer of this.kernelWriters) {
      const { acknowledged, name } = writer;
      const read = () => must(host, `dd if=${MOUNT}/demo/${name} iflag=direct bs=1M status=none`);
      assert.ok((await writer.whilePaused(read)).startsWith(acknowledged), `${name} has lost a write`);
      writer.end();
    }
    await Promise.all(this.writers.map(({ client }) => client.close()));
    await this.rival?.close();
    assert.deepEqual(this.late, [], `the cluster was not whole within ${seconds(WHOLE_WITHIN_MS)}`);
  }

  /** Only storage on the nodes' own hosts has to recover too. */
  private async untilStorageWorks(): Promise<void> {
    const { options, operator } = this.site;
    if (!options.isColocated) return;
    const works =
      "timeout 10 rados -p metadata ls >/dev/null; ceph mds stat | grep up:active | grep -v laggy";
    await until("Ceph works", 2 * WITHIN_MS, () => must(operator, works), 1_000);
  }

  /** Returns since when each node has been serving, or resting. */
  private async untilWhole(): Promise<number> {
    let sinceMs = Infinity;
    let states: string[] = [];
    const isSteady = async () => {
      states = await Promise.all(this.site.hosts.map(stateOf));
      const others = states.filter((state) => state !== "serves");
      const isWhole = ["", "rests"].includes(others.join());
      sinceMs = isWhole ? Math.min(sinceMs, performance.now()) : Infinity;
      assert.ok(isWhole, others.join("\n"));
      return performance.now() - sinceMs >= STEADY_MS;
    };
    await until("the cluster is whole", WITHIN_MS, isSteady, POLL_MS);
    const resting = (this.resting = this.site.hosts[states.indexOf("rests")]);
    if (resting !== undefined) {
      const { stdout } = await shell(this.site.operator, "holdfast status -o json");
      if ((await stateOf(resting)) === "rests") assert.match(stdout, /rests until \d{4}-/);
    }
    return sinceMs;
  }

  /** Without its lock, a WebDAV client's writes fail. */
  private async assertLocksStand(): Promise<void> {
    const { stdout } = await shell(this.site.operator, "holdfast locks -o json");
    const names = [...this.writers.map(({ client }) => client), ...this.kernelWriters].map(
      ({ name }) => name,
    );
    const lost = names.filter((name) => name !== "dav/file" && !stdout.includes(name));
    assert.deepEqual(lost, [], "locks are lost");
  }
}

/** "serves", "rests", or what is wrong. */
async function stateOf({ name, address }: Host): Promise<string> {
  try {
    const signal = AbortSignal.timeout(3_000);
    const response = await fetch(`http://${address}:${PORTS.http}/readyz?verbose`, { signal });
    const text = await response.text();
    if (response.ok && text.includes("nothing is wrong")) return "serves";
    return text.includes("rests until") && !text.includes("mounts it again") ? "rests" : `${name}: ${text}`;
  } catch (error) {
    return `${name}: ${String(error)}`;
  }
}

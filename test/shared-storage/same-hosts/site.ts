import assert from "node:assert/strict";
import type { Session } from "../../../src/client/index.js";
import { NFS_PORT, VIRTUAL_IP } from "../../lab/addresses.js";
import { must, shell } from "../../lab/bare-hosts.js";
import { type Deployment, NO_REST } from "../../lab/deployment.js";
import type { Guest } from "../../lab/guest/guest.js";
import { mountNfs, nfsClientPrograms, startNfsClient } from "../../lab/guest/nfs-mount.js";
import type { Host } from "../../lab/host.js";
import { WITHIN_MS } from "../../lab/processes.js";
import { until } from "../../until.js";
import { grpcOf } from "../failures.js";
import { Job } from "../main-job/job.js";
import { libraryClient } from "../main-job/library.js";
import { nfsClient } from "../main-job/nfs.js";
import { Route } from "../main-job/route.js";
import { smbClient } from "../main-job/smb.js";
import { atEachNode } from "../main-job/through.js";
import { webdavClient } from "../main-job/webdav.js";
import { moveVirtualIpTo } from "./placement.js";

export const PROGRAMS = {
  ...nfsClientPrograms(),
  nft: "nftables",
  python3: "python3",
  "systemd-socket-activate": "systemd",
};
const AT_VIRTUAL_IP = { address: VIRTUAL_IP, dav: `https://${VIRTUAL_IP}`, isDead: false };
const POINT = "/mnt";

/** What happens to a host, and what ends it. */
export interface Fault {
  strike(host: Host): Promise<void>;
  end(host: Host): Promise<void>;
}

export const DEATH: Fault = {
  strike(host) {
    host.freeze();
    return host.cable("down");
  },
  async end(host) {
    await host.cable("up");
    host.thaw();
  },
};

/** The longest step after the fault, including waits for a lock: of the NFS client, and of all others. */
export interface Pauses {
  readonly nfsMs: number;
  readonly othersMs: number;
}

/** The main job on a deployment: a library client at each node, and SMB, WebDAV and the kernel's NFS client at the virtual IP. */
export class JobSite {
  private runs = 0;

  private constructor(
    private readonly site: Deployment,
    private readonly guest: Guest,
  ) {}

  static async setUp(site: Deployment, edits: Record<string, unknown> = {}): Promise<JobSite> {
    const guest = await startNfsClient(site.network, 1);
    const exports = [{ from: guest.host.address, as: "user:anna" }];
    await site.setUp({ "ports.nfs": NFS_PORT, "settings.shares.0.nfs": exports, ...NO_REST, ...edits });
    await mountNfs(guest, `${VIRTUAL_IP}:/demo`, POINT);
    return new JobSite(site, guest);
  }

  /** Waits until `status` has recognized the layout on all hosts, and finds nothing that would lengthen the pause. */
  async untilWellConfigured(): Promise<void> {
    await until("status names the layout", WITHIN_MS, async () => {
      const { stdout, stderr } = await shell(this.site.operator, "holdfast status");
      assert.match(stdout + stderr, /n1, n2, n3: .*on the cluster's hosts/);
      assert.doesNotMatch(stdout + stderr, /warning: .*fence/);
      if (process.env["VERBOSE"]) console.log(stdout + stderr);
      return true;
    });
  }

  /** The fault hits the host with the virtual IP while `holder` has a lock. Nothing may be lost, and no survivor's lease may end. */
  async through(fault: Fault, victim: Host, holder: "smb" | "nfs" | "webdav" | "library"): Promise<Pauses> {
    const { site } = this;
    const nodes = { endpoints: site.hosts.map(grpcOf), tls: site.tls };
    const job = new Job(`run-${++this.runs}`);
    await moveVirtualIpTo(site, victim);
    await atEachNode(nodes, ([session]) => job.prepare(session as Session));
    const before = await this.incarnationsBeside(victim);
    try {
      await this.addClients(job, victim);
      await job.progress(2);
      assert.equal((await site.virtualIpOwner()).name, victim.name);
      await job.whileLocked(holder, () => fault.strike(victim));
      await job.progress(2);
      await job.finish();
    } finally {
      job.abort();
    }
    console.log(
      `      longest steps: ${[...job.longestMs].map(([name, ms]) => `${name} ${ms} ms`).join(", ")}`,
    );
    if (process.env["VERBOSE"]) console.log((await this.logs()).match(/^.*"warn".*\n/gm)?.join(""));
    await fault.end(victim);
    assert.deepEqual(await this.incarnationsBeside(victim), before, "a survivor has lost its lease");
    await site.untilHealthy();
    await atEachNode(nodes, async (sessions) => {
      for (const session of sessions) await job.verify(session);
    });
    const { nfs: nfsMs = NaN, ...others } = Object.fromEntries(job.longestMs);
    return { nfsMs, othersMs: Math.max(...Object.values(others)) };
  }

  /** The logs of all nodes. */
  async logs(): Promise<string> {
    return (await Promise.all(this.site.hosts.map((host) => must(host, "cat /var/lib/holdfast/log")))).join(
      "",
    );
  }

  private async addClients(job: Job, victim: Host): Promise<void> {
    const { hosts, tls } = this.site;
    const route = () => new Route([AT_VIRTUAL_IP], AT_VIRTUAL_IP);
    for (const host of hosts) {
      const name = host === victim ? "library" : `library-${host.name}`;
      job.add(name, await libraryClient(grpcOf(host), job.filesOf(name), tls));
    }
    job.add("smb", await smbClient(route(), job.filesOf("smb")));
    job.add("webdav", webdavClient(route(), job.filesOf("webdav"), String(tls.ca)));
    job.add("nfs", nfsClient(this.guest, POINT, job.filesOf("nfs")));
  }

  private async incarnationsBeside(victim: Host): Promise<string[]> {
    const nodes = await this.site.items<{ node: string; incarnation: number }>("nodes");
    const survivors = nodes.filter(({ node }) => node !== victim.name);
    assert.equal(survivors.length, 2, JSON.stringify(nodes));
    return survivors.map(({ node, incarnation }) => `${node} ${incarnation}`);
  }
}

import assert from "node:assert/strict";
import { existsSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import type { Session } from "../../src/client/index.js";
import { createDisk, type TestDisk } from "../chaos/disks.js";
import { NODE_NAMES, VIRTUAL_IPS } from "../lab/addresses.js";
import { type LabOptions, missing } from "../lab/lab.js";
import { heal, partition } from "../lab/links.js";
import { useLab } from "../lab/mocha.js";
import type { LabNode } from "../lab/node.js";
import { WITHIN_MS } from "../lab/processes.js";
import { serviceDirectory } from "../service-user.js";
import { itInSoak } from "../soak.js";
import { until } from "../until.js";
import { BAD_PORTS, badPort, type Fault, rolesIn, STEP_MS_MAX, withForcedTransfer } from "./ill-node.js";
import { CALL_MS, Job } from "./main-job/job.js";
import { libraryClient } from "./main-job/library.js";
import { scriptedNfsClient } from "./main-job/nfs-talker.js";
import { Route } from "./main-job/route.js";
import { smbClient } from "./main-job/smb.js";
import { atEachNode } from "./main-job/through.js";
import { EVEN, Scene } from "./virtual-ips/scene.js";

describe("the main job with the default lease, while a node is alive but ill", function () {
  this.timeout(4 * CALL_MS);
  const disks = new Map<string, TestDisk>();
  let directory = "";
  let jobs = 0;
  const fenceCalled = () => join(directory, "fenced");
  const options: LabOptions = {
    storage: "local",
    virtualIp: true,
    virtualIps: VIRTUAL_IPS,
    servesNfs: true,
    dataDirectory: (name) => join(directory, name, "data"),
    config: () => ({ fence: { command: ["/bin/sh", "-c", `echo "$0" >> ${fenceCalled()}`, "{node}"] } }),
  };
  // Before the hosts boot: they see the mounts that the machine has then.
  before(async () => {
    if (missing(options) !== null) return;
    directory = serviceDirectory("holdfast-ill-");
    for (const name of NODE_NAMES) disks.set(name, await createDisk(directory, name, 512));
  });
  const lab = useLab(options);
  after(async () => {
    for (const disk of disks.values()) await disk.close();
    if (directory !== "") rmSync(directory, { recursive: true, force: true });
  });

  const roles = () => rolesIn(lab());

  const statusSays = (text: RegExp) =>
    until(`status says ${text}`, WITHIN_MS, async () => {
      const { stdout, stderr } = await lab().cli("status");
      assert.match(stdout + stderr, text);
      if (process.env["VERBOSE"]) console.log(stdout + stderr);
      return true;
    });

  /** A library, an SMB and an NFS client work at each node. Nothing is repaired but the fault itself. */
  async function through(fault: Fault): Promise<void> {
    rmSync(fenceCalled(), { force: true });
    await lab().cli("addresses", "balance");
    const holders = [...(await Scene.in(lab()).untilSpread(EVEN))];
    const job = new Job(`job-${++jobs}`);
    await atEachNode(lab(), ([session]) => job.prepare(session as Session));
    try {
      for (const { name, grpc } of lab().nodes) {
        const [address = ""] = holders.find(([, host]) => host === name) ?? [];
        const server = { address, dav: "", isDead: false };
        job.add(`library-${name}`, await libraryClient(grpc, job.filesOf(`library-${name}`)));
        job.add(`smb-${name}`, await smbClient(new Route([server], server), job.filesOf(`smb-${name}`)));
        job.add(`nfs-${name}`, await scriptedNfsClient(address, job.filesOf(`nfs-${name}`)));
      }
      await job.progress(1);
      try {
        await job.whileLocked(`library-${fault.victim.name}`, async () => void (await fault.begin()));
        await job.progress(2);
        await fault.check();
      } finally {
        await fault.end();
      }
      await until("the cluster is healthy", WITHIN_MS, async () => (await lab().cli("status")).code === 0);
      await job.progress(1);
      await job.finish();
    } finally {
      job.abort();
    }
    console.log(`      slowest: ${job.slowest.step}, ${job.slowest.ms} ms`);
    assert.ok(job.slowest.ms < STEP_MS_MAX, JSON.stringify([...job.longestMs]));
    const fenced = existsSync(fenceCalled()) ? readFileSync(fenceCalled(), "utf8").trim().split("\n") : [];
    if (fenced.length > 0) console.log(`      fenced: ${fenced.join(", ")}`);
    assert.deepEqual(
      fenced.filter((name) => !fault.mayBeFenced || name !== fault.victim.name),
      [],
    );
    await atEachNode(lab(), async (sessions) => {
      for (const session of sessions) await job.verify(session);
    });
  }

  function brokenLink(victim: LabNode, ...links: [from: LabNode, to: LabNode][]): Fault {
    return {
      victim,
      begin: () => Promise.all(links.map(([from, to]) => partition(from.host, to.host))),
      async check() {
        for (const [from, to] of links)
          await statusSays(new RegExp(`the link from ${from.name} to ${to.name} is broken`));
        // VRRP uses the same link, and no address may be at two hosts.
        await Scene.in(lab()).untilSpread(EVEN);
      },
      end: () => Promise.all(links.map(([from, to]) => heal(from.host, to.host))),
    };
  }

  function hungDisk(victim: LabNode): Fault {
    const disk = disks.get(victim.name) as TestDisk;
    return {
      victim,
      begin: () => disk.freeze(),
      check: () => statusSays(new RegExp(`${victim.name} lags .* behind the log: its log disk`)),
      end: () => disk.thaw(),
    };
  }

  it("the link from the leader to a follower is broken", async () => {
    const [leader, follower] = await roles();
    await through(brokenLink(follower, [leader, follower]));
  });

  itInSoak("the link from a follower to the leader is broken", async () => {
    const [leader, follower] = await roles();
    await through(brokenLink(follower, [follower, leader]));
  });

  itInSoak("that link is broken both ways", async () => {
    const [leader, follower] = await roles();
    await through(brokenLink(follower, [leader, follower], [follower, leader]));
  });

  it("a follower's log disk hangs", async () => through(hungDisk((await roles())[1])));

  itInSoak("the leader's log disk hangs", async () => through(hungDisk((await roles())[0])));

  it("an operator forces the sessions away from a node whose log disk hangs", async () => {
    const [leader, follower] = await roles();
    await through(withForcedTransfer(lab(), hungDisk(follower), leader));
  });

  itInSoak("an operator forces the sessions away from a node that does not hear the leader", async () => {
    const [leader, follower] = await roles();
    await through(withForcedTransfer(lab(), brokenLink(follower, [leader, follower]), leader));
  });

  for (const [title, strike] of Object.entries(BAD_PORTS)) {
    itInSoak(title, async () => through(await badPort(lab(), strike)));

    itInSoak(`${title}, and an operator forces its sessions away`, async () => {
      const [leader] = await roles();
      await through(withForcedTransfer(lab(), await badPort(lab(), strike), leader));
    });
  }
});

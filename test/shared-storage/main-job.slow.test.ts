import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import { connect, type Session } from "../../src/client/index.js";
import type { Lab } from "../lab/lab.js";
import { useLab } from "../lab/mocha.js";
import { WITHIN_MS } from "../lab/processes.js";
import { itInSoak, repeats } from "../soak.js";
import { until } from "../until.js";
import { cephFenceCases } from "./ceph-fence.js";
import { fenced, mountAgain } from "./fences.js";
import { CALL_MS, Job } from "./main-job/job.js";
import { libraryClient } from "./main-job/library.js";
import { Route } from "./main-job/route.js";
import { smbClient } from "./main-job/smb.js";
import { webdavClient } from "./main-job/webdav.js";
import { allWrite, assertStands, libraryClient as fileClient, Writer } from "./writers.js";

/** Longer than a lease and the 7 s after which a mount that hangs alone is fenced. */
const HANG_MS = repeats(12_000, 30_000);
/** Of any step of a client, beyond a hang: less than the storage would take to give up on a host by itself. */
const STEP_MS_MAX = 40_000;

async function atEachNode(lab: Lab, use: (sessions: Session[]) => Promise<void>): Promise<void> {
  const sessions = await Promise.all(
    lab.endpoints.map((node) => connect({ nodes: [node], deadlineMs: CALL_MS })),
  );
  try {
    assert.equal(new Set(sessions.map(({ owner }) => owner)).size, sessions.length);
    await use(sessions);
    await Promise.all(sessions.map((session) => session.close()));
  } finally {
    for (const session of sessions) session.abandon();
  }
}

/** A client of each protocol at each node works while `strike` runs; `repair` brings the cluster back under the same load. */
async function through(
  lab: Lab,
  directory: string,
  strike: () => Promise<void>,
  repair: () => Promise<void> = async () => {},
): Promise<void> {
  await lab.untilReady();
  const job = new Job(directory);
  await atEachNode(lab, ([session]) => job.prepare(session as Session));
  try {
    for (const node of lab.nodes) {
      const files = (kind: string) => job.filesOf(`${kind}-${node.name}`);
      const route = () => new Route(lab.nodes, node);
      job.add(`library-${node.name}`, await libraryClient(node, files("library")));
      job.add(`smb-${node.name}`, await smbClient(route(), files("smb")));
      job.add(`webdav-${node.name}`, webdavClient(route(), files("webdav")));
    }
    await job.progress(1);
    await strike();
    await job.progress(2);
    await repair();
    await lab.untilReady();
    await job.progress(1);
    await job.finish();
    assert.ok(
      job.slowest.ms < STEP_MS_MAX + (directory === "hang" ? HANG_MS : 0),
      JSON.stringify(job.slowest),
    );
    const rounds = [...job.rounds.values()].reduce((sum, count) => sum + count);
    console.log(`      ${rounds} rounds; slowest: ${job.slowest.step}, ${job.slowest.ms} ms`);
  } finally {
    job.abort();
  }
  await atEachNode(lab, async (sessions) => {
    for (const session of sessions) await job.verify(session);
  });
}

/** The nodes that the fence has evicted, in order. */
async function evicted(lab: Lab): Promise<string[]> {
  const failovers = await lab.items<{ id: string; from: string; reason: string }>("failovers");
  const evictions = failovers.filter(({ reason }) => reason.startsWith("evicted"));
  return evictions.sort((a, b) => Number(a.id) - Number(b.id)).map(({ from }) => from);
}

for (const storage of ["ceph", "gluster"] as const)
  describe(`the main job on ${storage}: nothing acknowledged is lost, no lock is held twice`, function () {
    this.timeout(4 * CALL_MS);
    const lab = useLab(fenced(storage));
    /** CI tries each failure under this load on CephFS. It has a killed node and a dead host on GlusterFS in dead-host. */
    const itOnCephOrInSoak = storage === "ceph" ? it : itInSoak;

    it("has a fence that is checked at the start and by check host, as the service user", async () => {
      for (const node of lab().nodes)
        await until(`${node.name} has checked it`, WITHIN_MS, () =>
          node.log(1_000).includes("the fence works"),
        );
      const { host, configFile } = lab().nodes[0];
      const command = [...lab().holdfast, "check", "host", "--config", configFile, "-o", "json"];
      const { stdout } = await host.run(command, { unprivileged: true });
      const { items } = JSON.parse(stdout) as { items: { check: string; result: string }[] };
      const results = items.filter(({ check }) => check === `fence.${storage}`).map(({ result }) => result);
      assert.deepEqual(results, ["ok"], stdout);
    });

    itOnCephOrInSoak("while a node is killed", async () => {
      const node = await lab().leader();
      await through(
        lab(),
        "kill",
        () => node.kill(),
        async () => void node.start(),
      );
    });

    itOnCephOrInSoak("while a host dies, and wakes up again", async () => {
      const node = lab().node("n2");
      await through(
        lab(),
        "death",
        () => node.die(),
        async () => {
          await node.thaw();
          await mountAgain(node);
        },
      );
    });

    itOnCephOrInSoak("while the storage hangs for all, which costs no node its lease", async () => {
      const incarnations = async () =>
        (await lab().items("nodes")).map(({ incarnation }) => Number(incarnation));
      const evictedBefore = await evicted(lab());
      await through(lab(), "hang", async () => {
        const before = await incarnations();
        lab().hangStorage();
        await sleep(HANG_MS);
        const after = await incarnations().finally(() => lab().resumeStorage());
        assert.ok(before.every((incarnation) => incarnation > 0));
        assert.deepEqual(after, before);
      });
      assert.deepEqual(await evicted(lab()), evictedBefore);
    });

    it("while a mount alone hangs with a write in the kernel, for which its host is evicted", async () => {
      await lab().untilReady();
      const [other, victim] = lab().nodes;
      const before = await evicted(lab());
      const writer = new Writer(await fileClient("hung", victim.grpc));
      await allWrite([writer]);
      victim.mountProcess?.kill("SIGSTOP");
      await allWrite([writer]);
      await writer.stop();
      console.log(`      hung mount: library ${Math.round(writer.longestMs)} ms`);
      await writer.overwrite();
      victim.mountProcess?.kill("SIGCONT");
      await mountAgain(victim);
      await assertStands([writer], other.grpc, "a late write has landed");
      await writer.client.close();
      assert.deepEqual(await evicted(lab()), [...before, victim.name]);
    });

    itOnCephOrInSoak("while a mount is replaced", () =>
      through(lab(), "remount", () => lab().node("n3").remount("clean")),
    );

    itOnCephOrInSoak("while a mount's process crashes, and the mount stays broken", async () => {
      const node = lab().node("n1");
      await through(
        lab(),
        "crash",
        async () => void node.mountProcess?.kill("SIGKILL"),
        () => mountAgain(node),
      );
    });

    if (storage === "ceph") cephFenceCases(lab);
  });

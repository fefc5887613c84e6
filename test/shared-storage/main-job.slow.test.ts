import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import { connect, type Session } from "../../src/client/index.js";
import type { Lab } from "../lab/lab.js";
import { useLab } from "../lab/mocha.js";
import { fenced, mountAgain } from "./fences.js";
import { CALL_MS, Job } from "./main-job/job.js";
import { libraryClient } from "./main-job/library.js";
import { Route } from "./main-job/route.js";
import { smbClient } from "./main-job/smb.js";
import { webdavClient } from "./main-job/webdav.js";

const HANG_MS = 30_000;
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

for (const storage of ["ceph", "gluster"] as const)
  describe(`the main job on ${storage}: nothing acknowledged is lost, no lock is held twice`, function () {
    this.timeout(4 * CALL_MS);
    const lab = useLab(fenced(storage));

    it("while a node is killed", async () => {
      const node = await lab().leader();
      await through(
        lab(),
        "kill",
        () => node.kill(),
        async () => void node.start(),
      );
    });

    it("while a host dies, and wakes up again", async () => {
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

    it("while the storage hangs for 30 s, which costs no node its lease", async () => {
      const incarnations = async () =>
        (await lab().items("nodes")).map(({ incarnation }) => Number(incarnation));
      await through(lab(), "hang", async () => {
        const before = await incarnations();
        lab().hangStorage();
        await sleep(HANG_MS);
        const after = await incarnations().finally(() => lab().resumeStorage());
        assert.ok(before.every((incarnation) => incarnation > 0));
        assert.deepEqual(after, before);
      });
    });

    it("while a mount is replaced", () => through(lab(), "remount", () => lab().node("n3").remount("clean")));

    it("while a mount's process crashes, and the mount stays broken", async () => {
      const node = lab().node("n1");
      await through(
        lab(),
        "crash",
        async () => void node.mountProcess?.kill("SIGKILL"),
        () => mountAgain(node),
      );
    });
  });

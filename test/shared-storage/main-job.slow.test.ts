import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import { useLab } from "../lab/mocha.js";
import { WITHIN_MS } from "../lab/processes.js";
import { describeInSoak, itInSoak, repeats } from "../soak.js";
import { until } from "../until.js";
import { cephFenceCases } from "./ceph-fence.js";
import { cephSuiteCases, SUITE_PROGRAMS, SUITE_SHARES } from "./ceph-suites.js";
import { fenced, mountAgain } from "./fences.js";
import { CALL_MS } from "./main-job/job.js";
import { evicted, STEP_MS_MAX, through } from "./main-job/through.js";
import { allWrite, assertStands, libraryClient as fileClient, Writer } from "./writers.js";

/** Longer than a lease and the 7 s after which a mount that hangs alone is fenced. */
const HANG_MS = repeats(12_000, 30_000);

// CI has the fence of GlusterFS, a killed node and a dead host in dead-host.
for (const storage of ["ceph", "gluster"] as const)
  (storage === "ceph" ? describe : describeInSoak)(
    `the main job on ${storage}: nothing acknowledged is lost, no lock is held twice`,
    function (this: Mocha.Suite) {
      this.timeout(4 * CALL_MS);
      const lab =
        storage === "ceph"
          ? useLab({ ...fenced(storage), shares: SUITE_SHARES }, SUITE_PROGRAMS)
          : useLab(fenced(storage));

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

      if (storage === "ceph") cephSuiteCases(lab);

      it("while a node is killed", async () => {
        const node = await lab().leader();
        await through(
          lab(),
          "kill",
          () => node.kill(),
          async () => void node.start(),
        );
      });

      // CI has a dead host under this load in same-hosts.
      itInSoak("while a host dies, and wakes up again", async () => {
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

      it("while the storage hangs for all, which costs no node its lease", async () => {
        const incarnations = async () =>
          (await lab().items("nodes")).map(({ incarnation }) => Number(incarnation));
        const evictedBefore = await evicted(lab());
        const hang = async () => {
          const before = await incarnations();
          lab().hangStorage();
          await sleep(HANG_MS);
          const after = await incarnations().finally(() => lab().resumeStorage());
          assert.ok(before.every((incarnation) => incarnation > 0));
          assert.deepEqual(after, before);
        };
        await through(lab(), "hang", hang, undefined, STEP_MS_MAX + HANG_MS);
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

      // In CI the next test replaces a mount, after its crash.
      itInSoak("while a mount is replaced", () =>
        through(lab(), "remount", () => lab().node("n3").remount("clean")),
      );

      it("while a mount's process crashes, and the mount stays broken", async () => {
        const node = lab().node("n1");
        await through(
          lab(),
          "crash",
          async () => void node.mountProcess?.kill("SIGKILL"),
          () => mountAgain(node),
        );
      });

      if (storage === "ceph") cephFenceCases(lab);
    },
  );

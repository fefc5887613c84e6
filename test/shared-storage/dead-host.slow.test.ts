import assert from "node:assert/strict";
import { must, shell } from "../lab/bare-hosts.js";
import { type Deployment, MOUNT, NO_REST } from "../lab/deployment.js";
import type { Host } from "../lab/host.js";
import { useDeployment } from "../lab/mocha.js";
import { WITHIN_MS } from "../lab/processes.js";
import { repeats } from "../soak.js";
import { until } from "../until.js";
import { hostDies, KINDS, type Pause, processIsKilled, sceneOf } from "./failures.js";

/** The victim leads in every other run. */
const DEATHS_MAX = 10;
const DEATHS_MIN = repeats(1, DEATHS_MAX);
/** A kill is far within the targets, so CI needs no median of it. */
const KILLS = repeats(1, 10);
const MAX_MS = 6_000;
/**
 * A fence runs the storage's own programs, which take 2 to 3 s on two cores of 2 GHz that all hosts share. CI holds each pause to the
 * maximum, and the soak holds the median too.
 */
const P50_MS = repeats(MAX_MS, 4_000);
/** Between the record of a failover and the clients' clocks: a write before the fault, and the pace of the writers. */
const AGREE_MS = 500;

function figuresOf(runs: readonly Pause[]) {
  return KINDS.map((kind, i) => {
    const sorted = runs.map(({ clientsMs }) => clientsMs[i] ?? NaN).sort((a, b) => a - b);
    return { kind, p50: sorted[Math.floor(sorted.length / 2)] ?? NaN, max: sorted.at(-1) ?? NaN };
  });
}

/** Two slow runs of three do not show that p50 is too high: it takes all ten to fail. */
const needsMore = (runs: readonly Pause[]) =>
  runs.length < DEATHS_MIN || (runs.length < DEATHS_MAX && figuresOf(runs).some(({ p50 }) => p50 > P50_MS));

/** Prints p50 and max, and holds them to the targets. */
function judge(what: string, runs: readonly Pause[]): void {
  const figures = figuresOf(runs);
  const told = figures.map(({ kind, p50, max }) => `${kind} p50 ${p50} ms, max ${max} ms`).join("; ");
  console.log(`      ${what}, ${runs.length} runs: ${told}`);
  for (const { clientsMs, record } of runs) {
    // A WebDAV client has no session whose return could be seen.
    const [least, most] = [Math.max(...clientsMs.slice(0, 2)) - AGREE_MS, Math.max(...clientsMs) + AGREE_MS];
    const text = `holdfast failovers says ${record.pauseMs} ms, the clients waited ${clientsMs.join(", ")}`;
    assert.ok(record.pauseMs >= least && record.pauseMs <= most, text);
  }
  for (const { p50, max } of figures) assert.ok(p50 <= P50_MS && max <= MAX_MS, told);
}

/** Returns when an entry that was added after the fence, with Ceph's default expiry, is gone. */
async function untilDefaultExpiry({ operator }: Deployment): Promise<void> {
  const marker = "192.0.2.1:0/1";
  await must(operator, `ceph osd blocklist add ${marker}`);
  await until(
    "the default expiry has passed",
    WITHIN_MS,
    async () => !(await must(operator, "ceph osd blocklist ls")).includes(marker),
  );
}

/** `install` rejects a host that is not ready for GlusterFS, before it has changed anything. */
async function setUpGlusterAfterMistakes(site: Deployment): Promise<void> {
  const [n1] = site.hosts as [Host];
  const rejected = async (why: RegExp) => {
    const { code, stderr } = await shell(n1, "holdfast install n1");
    assert.match(stderr, why);
    assert.deepEqual([code, (await shell(n1, "test -e /etc/holdfast || id holdfast")).code], [5, 1]);
  };
  await site.init();
  await site.edit(NO_REST);
  await must(site.operator, `scp -r holdfast-cluster/n1 root@${n1.address}:`);
  await site.quietly(n1, `mkdir ${MOUNT}; mount -t glusterfs 10.77.0.20:/shares ${MOUNT}`);
  await rejected(/needs glusterd on this host.* Next: follow docs\/operating\/glusterfs\.md/);
  await site.joinGlusterPool();
  await rejected(/the mount caches .*attribute-timeout=0/);
  await must(n1, `umount -l ${MOUNT}`);
  await Promise.all(site.hosts.map((host) => site.mountGluster(host)));
  await site.install();
}

for (const storage of ["ceph", "gluster"] as const)
  describe(`a cluster on ${storage}, from the Debian package by the manual's commands`, function () {
    this.timeout((DEATHS_MAX + 2) * WITHIN_MS);
    const site = useDeployment({ storage });

    it("is healthy, and each node has checked its fence without a warning", async () => {
      if (storage === "gluster") await setUpGlusterAfterMistakes(site());
      else {
        await must(site().operator, "ceph config set mon mon_osd_blocklist_default_expire 2");
        await site().setUp(NO_REST);
      }
      for (const host of site().hosts) {
        await until(`${host.name} has checked it`, WITHIN_MS, () =>
          must(host, "grep 'the fence works' /var/lib/holdfast/log"),
        );
        assert.doesNotMatch(await must(host, "cat /var/lib/holdfast/log"), /the fence is limited/);
      }
    });

    it("evicts a dead host: clients go on in seconds, its late writes do not land, and it comes back", async () => {
      const pauses: Pause[] = [];
      for (let run = 0; needsMore(pauses); run++) {
        const meanwhile = storage === "ceph" && run === 0 ? () => untilDefaultExpiry(site()) : undefined;
        // The first victim leads on GlusterFS. On CephFS, CI has a dead leader in same-hosts.
        const victimLeads = run % 2 === (storage === "gluster" ? 0 : 1);
        pauses.push(await hostDies(site(), await sceneOf(site(), victimLeads), meanwhile));
      }
      judge(`${storage}, dead host`, pauses);
    });

    it("evicts nothing when only the process is killed", async () => {
      const pauses: Pause[] = [];
      for (let run = 0; run < KILLS; run++)
        pauses.push(await processIsKilled(site(), await sceneOf(site(), run % 2 === 0)));
      judge(`${storage}, killed process`, pauses);
    });
  });

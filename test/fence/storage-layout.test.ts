import assert from "node:assert/strict";
import fc from "fast-check";
import { CephCli } from "../../src/fence/ceph-cli.js";
import { cephLayout } from "../../src/fence/ceph-layout.js";
import { cephFence } from "../../src/fence/ceph.js";
import { layoutLines } from "../../src/fence/colocation.js";
import { glusterFence } from "../../src/fence/gluster.js";
import type { Run } from "../../src/fence/program.js";
import { commandsOf } from "../lab/manual.js";
import { seedOr } from "../soak.js";
import { type CephCluster, cephCluster, cephOutputs } from "./ceph-maps.js";

const HOSTS = ["192.0.2.1", "192.0.2.2", "192.0.2.3"] as const;
const [FIRST, SECOND] = HOSTS;
const ELSEWHERE = "198.51.100.1";

/** A program that prints what `respond` returns for the words that are no options. */
const program =
  (respond: (words: string) => string): Run =>
  async ([, ...args]) => ({
    failure: "",
    stdout: respond(args.filter((word) => !word.startsWith("--")).join(" ")),
    stderr: "",
  });

describe("Ceph on the cluster's hosts", () => {
  const ceph = (cluster: CephCluster, others: Record<string, unknown> = {}) =>
    program((words) => JSON.stringify({ ...cephOutputs(cluster), ...others }[words]));
  const lines = (run: Run, mount: string, hosts: readonly string[]) =>
    layoutLines(cephFence({ user: "u" }, run, 1_000).layout(`f1/41/1/${mount}:0/99`, hosts));
  /** test/deploy/ceph-host.root.slow.test.ts has the real probe. */
  const withMarkDown = (change: Partial<CephCluster>) => {
    const cli = new CephCli({ user: "u" }, ceph({ ...cephCluster(HOSTS), ...change }), 1_000);
    const mount = { fileSystem: 1, address: `${FIRST}:0/99` };
    return layoutLines(cephLayout(cli, mount, HOSTS, true, async () => undefined));
  };

  it("is found by the nodes' addresses, or by the mount's on a separate network", async () => {
    const run = ceph(cephCluster(HOSTS));
    const ipv6 = ceph(cephCluster(["[2001:db8::1]", "[2001:db8::2]", "[2001:db8::3]"]));
    assert.deepEqual(await lines(run, ELSEWHERE, [ELSEWHERE]), { notes: [], warnings: [] });
    for (const { notes, warnings } of [
      await lines(run, ELSEWHERE, HOSTS),
      await lines(run, FIRST, [ELSEWHERE]),
      await lines(ipv6, "[2001:db8::2]", [ELSEWHERE]),
    ]) {
      assert.match(notes.join(), /wait about 30 to 90 s/);
      assert.match(warnings.join("\n"), /^.*set fence.ceph.markDown.*$/);
    }
  });

  it("has no warning if it can spare any host, also with a second mount or with standby-replay", async () => {
    for (const change of [
      {},
      { clients: [...HOSTS, FIRST] },
      { standbys: [], replaying: [SECOND] },
      { failureDomain: "osd" },
      { osds: [...HOSTS, ...HOSTS] },
    ])
      assert.deepEqual(await withMarkDown(change), {
        notes: ["Ceph runs on the cluster's hosts. When one dies, all clients wait about 10 to 15 s"],
        warnings: [],
      });
  });

  it("has one warning for each thing that lengthens the pause", async () => {
    const cases: [Partial<CephCluster>, RegExp][] = [
      [{ monitors: [FIRST, SECOND] }, /no quorum without 192.0.2.1 or 192.0.2.2,/],
      [{ standbys: [FIRST] }, /no standby could replace the MDS on 192.0.2.1,/],
      [{ active: [FIRST, FIRST], standbys: [SECOND] }, /the MDS on 192.0.2.1,/],
      [{ pool: { size: 2, min_size: 2 } }, /pool data falls below its min_size of 2/],
      [{ osds: [FIRST, SECOND, SECOND] }, /pool data falls below/],
      [{ failureDomain: "osd", osds: [...HOSTS, FIRST] }, /pool data may keep several copies on one host/],
      [
        { settings: { mon_election_timeout: 5, paxos_propose_interval: 0.05 } },
        /Run: ceph config set mon mon_election_timeout 2$/,
      ],
      [{ clients: [...HOSTS, ELSEWHERE] }, /other hosts mount file system fs \(host4 at 198.51.100.1\)/],
    ];
    for (const [change, expected] of cases) {
      const { notes, warnings } = await withMarkDown(change);
      assert.equal(warnings.length, 1, `${expected.source}: ${warnings.join("\n")}`);
      assert.match(warnings.join(), expected);
      assert.match(notes.join(), /or longer/);
    }
  });

  it("is a warning of one line if a map is not understood", () =>
    fc.assert(
      fc.asyncProperty(
        fc.constantFrom("mon dump", "osd dump", "fs dump"),
        fc.jsonValue(),
        async (command, output) => {
          const { warnings } = await lines(ceph(cephCluster(HOSTS), { [command]: output }), FIRST, HOSTS);
          assert.match(warnings.join("\n"), /^the pause .* is unknown: unexpected output from ceph: .*$/);
        },
      ),
      { seed: seedOr(1), numRuns: 50 },
    ));
});

describe("GlusterFS on the cluster's hosts", () => {
  const TUNED = "client.tcp-user-timeout: 3\nclient.keepalive-time: 1\nclient.keepalive-interval: 1\n";
  function lines({
    own = FIRST as string,
    count = "1 x 3 = 3",
    options = TUNED,
    entries = 0,
    mayLock = true,
  }) {
    const bricks = HOSTS.map((host, i) => `Brick${i + 1}: ${host}:/b\n`).join("");
    const run = program((words) =>
      words === "volume heal shares statistics heal-count"
        ? `Brick ${FIRST}:/b\nNumber of entries: 0\n\nBrick ${SECOND}:/b\nNumber of entries: ${entries}\n`
        : `Number of Bricks: ${count}\n${bricks}Options Reconfigured:\n${options}`,
    );
    const fence = glusterFence({ volume: "shares", command: ["gluster"] }, own, run, 1_000, null);
    return layoutLines(fence.layout(own, [ELSEWHERE], mayLock));
  }
  const text = async (volume: Parameters<typeof lines>[0]) =>
    Object.values(await lines(volume))
      .flat()
      .join("\n");

  it("names the pause, and the manual's command that shortens it", async () => {
    assert.equal(await text({ own: ELSEWHERE, options: "" }), "");
    assert.match(await text({}), /wait about 6 s$/);
    const [command] = commandsOf("operating/glusterfs", "Bricks on the same hosts");
    assert.match(await text({ options: "" }), new RegExp(`about 60 s.*\n.*: ${command}$`));
    assert.match(await text({ options: TUNED.replace("3", "0") }), /set shares client.tcp-user-timeout 3$/);
  });

  it("warns of a volume that cannot spare a host", async () => {
    assert.match(await text({ count: "3" }), /cannot spare the bricks of 192.0.2.1/);
    assert.match(await text({ options: `${TUNED}cluster.quorum-type: none` }), /cluster.quorum-type auto$/);
  });

  it("counts heals only where it may take the volume's lock", async () => {
    assert.match(await text({ entries: 12 }), /files wait for a heal/);
    assert.doesNotMatch(await text({ entries: 12, mayLock: false }), /heal/);
  });
});

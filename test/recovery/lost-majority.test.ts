import assert from "node:assert/strict";
import { loadDirectory, renew } from "../../src/recovery/begin.js";
import { Prng } from "../../src/testing/sim/prng.js";
import { createStateMachine } from "../../src/state/index.js";
import { NodeStorage } from "../../src/storage/index.js";
import { memberRecord, TestCluster } from "../replica/cluster.js";
import { seedsOr } from "../soak.js";

const SEEDS = 5;

describe("two of three members are lost under load", function () {
  this.timeout(60_000);

  for (const seed of seedsOr(1, SEEDS))
    it(`the third goes on with all that it had, and shuts the others out: seed ${seed}`, async () => {
      const cluster = await TestCluster.of(3, seed, {}, createStateMachine);
      const { world } = cluster;
      const prng = Prng.fromSeed(seed);
      const first = await cluster.ready();
      await world.until("it has its id", () => Boolean(first.state.cluster().uid));
      await world.settled(
        first.propose({ registerNode: { node: { name: "smb", incarnation: 1, foreign: true } } }),
      );
      /** Keys whose claims were answered, and where they stand in the log. */
      const responded = new Map<string, number>();
      let asked = 0;
      let busy = true;
      const claim = (): void => {
        if (!busy) return;
        const key = `k${asked++}`;
        const member = cluster.running[prng.below(cluster.running.length)];
        void member
          ?.propose({ claimKey: { key, node: "smb", nodeIncarnation: 1 } })
          .then(({ error, revision }) => {
            if (!error) responded.set(key, Number(revision));
          });
        world.scheduler.after(prng.below(4), claim);
      };
      claim();
      await world.pass(50 + prng.below(1_000));
      busy = false;
      for (const id of [1, 2, 3]) cluster.crash(id);
      const survivor = 1 + prng.below(3);

      const member = cluster.member(survivor);
      const storage = await world.settled(NodeStorage.open(member.kv, world.runtime(90)));
      const whole = await loadDirectory(storage);
      const last = whole.position.index;
      for (const [key, revision] of responded)
        assert.equal(
          whole.machine.key(key) !== undefined,
          revision <= last,
          `${key} at ${revision}, the log ends at ${last}`,
        );
      const uid = "a".repeat(32);
      const { changes, at } = renew(whole, { clusterId: "test", uid, members: [memberRecord(survivor)] });
      await world.settled(storage.beginAnew(changes, at));
      await world.settled(storage.close());

      const alone = await cluster.start(survivor);
      await world.until("it leads", () => alone.leader().ready);
      const { error, revision } = await world.settled(alone.propose({ advanceTime: {} }));
      assert.ok(!error && Number(revision) > Math.max(...responded.values()));
      const others = [1, 2, 3].filter((id) => id !== survivor);
      for (const id of others) await cluster.start(id);
      await world.pass(2_000);
      // Links that were rejected are dialled again.
      cluster.network.heal();
      // One that had not applied the cluster's id does not end, but stays out and says why.
      const isShutOut = (id: number) =>
        cluster.replica(id).state.cluster().uid
          ? cluster.member(id).fatal?.includes("was recovered from a copy")
          : cluster.replica(id).status().errors.join().includes(`was recovered without member ${id}`);
      await world.until("the others are shut out", () => others.every(isShutOut));
      assert.deepEqual(alone.status().raft.config.voters, [survivor]);
    });
});

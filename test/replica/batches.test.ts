import assert from "node:assert/strict";
import { BATCH_MS, COMMIT_HOLD_MS } from "../../src/replica/sending.js";
import type { v1 } from "../../src/wire/index.js";
import { seedOr } from "../soak.js";
import { memberRecord, storeKey, TestCluster, versionOf } from "./cluster.js";

const SEED = seedOr(1);

/** A cluster whose leader commits one store after the other. `frames` counts those with entries, by their receiver. */
async function busyCluster(size: number, seed: number) {
  const initialMembers = Array.from({ length: size }, (_, i) => memberRecord(i + 1));
  const cluster = await TestCluster.of(size, seed, { initialMembers });
  const leader = await cluster.ready();
  const frames = new Map<number, number>();
  const hasEntries = ({ raft }: v1.IPeerFrame) => raft?.messages?.some(({ entries }) => entries?.length);
  cluster.network.copies = (_, to, frame) => {
    if (hasEntries(frame)) frames.set(to, (frames.get(to) ?? 0) + 1);
    return 1;
  };
  const nowMs = () => cluster.world.clock.monotonicMs();
  /** Resolves with the time that each has taken. */
  async function store(count: number): Promise<number[]> {
    const timesMs: number[] = [];
    for (let i = 0; i < count; i++) {
      const beganMs = nowMs();
      assert.equal((await cluster.world.settled(leader.propose(storeKey("k")))).error, undefined);
      timesMs.push(nowMs() - beganMs);
    }
    return timesMs;
  }
  const followers = cluster.running.filter((member) => member !== leader).map(({ raftId }) => raftId);
  return { cluster, leader, followers, frames, store, nowMs };
}

describe("a leader that commits one command after the other", () => {
  it("sends its entries in batches to whichever follower is slower, and does not wait for it", async () => {
    const { cluster, followers, frames, store } = await busyCluster(3, SEED);
    const usualMs = Math.max(...(await store(10)));
    for (const slower of followers) {
      for (const id of followers) cluster.member(id).kv.syncMs = id === slower ? 1.3 : 1;
      await store(10);
      frames.clear();
      const timesMs = await store(100);
      assert.ok(Math.max(...timesMs) < usualMs + 0.1, `${Math.max(...timesMs)} ms, not ${usualMs}`);
      // Each of these entries has an urgent event, which ends a batch after half of its time.
      const batches = timesMs.reduce((sum, ms) => sum + ms) / COMMIT_HOLD_MS;
      assert.ok((frames.get(slower) ?? NaN) <= batches + 2, `${frames.get(slower)} for ${batches} batches`);
    }
    await cluster.converged();
    for (const member of cluster.running) assert.equal(versionOf(member, "k"), 230);
  });

  it("waits for one batch, once, when either follower falls silent", async () => {
    for (const which of [0, 1]) {
      const { cluster, leader, followers, store } = await busyCluster(3, SEED);
      const usualMs = Math.max(...(await store(20)));
      cluster.network.cut(leader.raftId, followers[which] ?? 0, true);
      const slow = (await store(20)).filter((ms) => ms > 2 * usualMs);
      assert.ok(slow.length <= 1 && slow.every((ms) => ms <= BATCH_MS + 2 * usualMs), slow.join());
    }
  });

  for (const size of [3, 5])
    it(`is replaced as fast as an idle one of ${size}, although some followers lack its last entries`, async () => {
      for (let seed = SEED; seed < SEED + 20; seed++) {
        const { cluster, leader, store, nowMs } = await busyCluster(size, seed);
        const stored = (await store(10 + (seed % 7))).length;
        cluster.crash(leader.raftId);
        const diedAt = nowMs();
        const next = await cluster.ready();
        assert.ok(nowMs() - diedAt < 30, `seed ${seed}: ${nowMs() - diedAt} ms`);
        assert.equal(versionOf(next, "k"), stored);
      }
    });
});

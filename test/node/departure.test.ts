import assert from "node:assert/strict";
import { Departure, type Group } from "../../src/node/departure.js";
import { sleep } from "../../src/runtime/wait.js";
import { SimClock, SimProcess, Simulation } from "../../src/testing/sim/index.js";
import { repeats, seedsOr } from "../soak.js";

const SECOND_US = 1_000_000;
const WEEK_MS = 7 * 86_400_000;
const SILENCE_MS = 3_000;

/** Voters whose requests and responses take a random time. A quorum of running voters knows a leader. */
class Voters {
  readonly sim: Simulation;
  readonly running: Set<number>;
  readonly lagging = new Set<number>();
  /** The next request to each of these gets no response. */
  readonly late = new Set<number>();
  readonly departures: Departure[];

  constructor(
    readonly count: number,
    seed = 1,
  ) {
    this.sim = new Simulation(seed);
    const ids = Array.from({ length: count }, (_, id) => id);
    this.running = new Set(ids);
    const runtime = new SimProcess(
      this.sim,
      new SimClock(this.sim, 1, 0),
      this.sim.seeds.stream("all"),
    ).runtime();
    const pause = (ms = runtime.random.below(200)) => sleep(runtime.scheduler, ms);
    const ask: Group["ask"] = async (id) => {
      await pause();
      if (!this.running.has(id) || this.late.delete(id)) return pause(SILENCE_MS).then(() => null);
      const state = {
        leader: this.hasQuorum ? "any" : "",
        commit: this.lagging.has(id) ? 1 : 9,
        departure: this.departures[id]?.state ?? "",
      };
      return pause().then(() => state);
    };
    this.departures = ids.map(
      (id) =>
        new Departure(
          { own: () => ({ id, commit: 9, hasLeader: this.hasQuorum, voterSets: [ids] }), ask },
          runtime,
        ),
    );
  }

  get hasQuorum(): boolean {
    return 2 * this.running.size > this.count;
  }

  stop(id: number, afterMs = 0, limitMs = WEEK_MS): void {
    this.sim.after(
      afterMs * 1000,
      () => void this.departures[id]?.wait(limitMs).then(() => this.running.delete(id)),
    );
  }

  /** Returns the voters that run after so long. */
  async after(seconds: number): Promise<number[]> {
    await this.sim.runAsyncUntil(this.sim.nowUs + seconds * SECOND_US);
    return [...this.running].sort((a, b) => a - b);
  }
}

describe("a node that is asked to stop", () => {
  it("stops at once if the others have a quorum", async () => {
    const voters = new Voters(3);
    voters.stop(2);
    assert.deepEqual(await voters.after(1), [0, 1]);
  });

  it("waits and says so while another is down or catches up, also through a late response", async () => {
    const voters = new Voters(3);
    voters.running.delete(0);
    voters.stop(2);
    await voters.after(60);
    voters.late.add(1);
    assert.deepEqual(await voters.after(60), [1, 2]);
    assert.equal(voters.departures[2]?.conditions()[0]?.code, "STOP_DELAYED");
    voters.running.add(0);
    voters.lagging.add(0);
    assert.deepEqual(await voters.after(60), [0, 1, 2]);
    voters.lagging.clear();
    assert.deepEqual(await voters.after(5), [0, 1]);
  });

  it("waits no longer than its limit", async () => {
    const voters = new Voters(3);
    voters.running.delete(0);
    voters.stop(2, 0, 30_000);
    assert.deepEqual([await voters.after(29), await voters.after(6)], [[1, 2], [1]]);
  });

  it("stops if the cluster is down anyway, or if it is the only voter", async () => {
    for (const count of [1, 3, 5]) {
      const voters = new Voters(count);
      for (let id = 0; id < count / 2 && count > 1; id++) voters.running.delete(id);
      voters.stop(count - 1);
      assert.ok(!(await voters.after(20)).includes(count - 1), `of ${count}`);
    }
  });

  it("keeps the quorum beside others that stop, unless all that run do; and as many stop as may", async () => {
    for (const seed of seedsOr(1, repeats(300, 5_000))) {
      const voters = new Voters([3, 5, 7][seed % 3] ?? 3, seed);
      const random = voters.sim.seeds.stream("faults");
      const quorum = (voters.count + 1) / 2;
      const alive = random.shuffle([...voters.running]).slice(0, quorum + random.below(quorum));
      for (const id of voters.running) if (!alive.includes(id)) voters.running.delete(id);
      const stopping = alive.slice(0, 1 + random.below(alive.length));
      for (const id of stopping) voters.stop(id, random.below(random.pick([1, 300, 5_000])));
      const left = stopping.length === alive.length ? 0 : Math.max(quorum, alive.length - stopping.length);
      assert.equal((await voters.after(120)).length, left, `SEED=${seed}`);
    }
  });
});

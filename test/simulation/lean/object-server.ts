import type { Entries, KeyObjects, ObjectKey } from "../../../src/client/index.js";
import type { Prng } from "../../../src/testing/sim/prng.js";
import { expected, GroupProgram, Mistake } from "./group-program.js";
import { note } from "./node.js";
import type { ObjectsOracle } from "./objects-oracle.js";
import { SECOND_US } from "./outages.js";
import type { LeanWorld } from "./world.js";

export const KEPT_TASKS = ["kept/0", "kept/1", "kept/2"];

const never = () => new Promise<never>(() => {});

/** Stores a serial number, and returns the one before. A second entry is named after it, so half a change would show. */
export function swap(entries: Entries, serial: number): number {
  const before = valueOf(entries);
  if (serial % 5 === 0) entries.clear();
  entries.delete(`copy/${before}`);
  entries.set("value", serial).set(`copy/${serial}`, new Uint8Array(1));
  return before;
}

/** -1: the two entries differ. */
export function valueOf(entries: ObjectKey["entries"]): number {
  const value = entries.get<number>("value") ?? 0;
  return [...entries.keys("copy/")].join() === (value === 0 ? "" : `copy/${value}`) ? value : -1;
}

/** A server on objects and kept tasks. Its functions throw, dawdle, never finish, and use their key after its close. */
export class ObjectServer extends GroupProgram {
  readonly objects: KeyObjects;
  /** The tasks that are at work. */
  readonly working = new Map<string, ObjectKey>();

  constructor(
    name: string,
    world: LeanWorld,
    prng: Prng,
    private readonly oracle: ObjectsOracle,
    onEnd: () => void,
  ) {
    super(name, world, prng, { group: "objects" }, onEnd);
    const onError = (error: unknown) => world.follow(Promise.reject(error as Error).catch(expected));
    const idleness = prng.chance(0.5) && { idleMs: prng.pick([0, 300]) };
    this.objects = this.keys.objects((key) => this.open(key), { onError, ...idleness });
    // The third server has no function for the tasks, and has to pass them on.
    if (name !== "j3")
      for (const task of KEPT_TASKS) this.keys.keep(task, (key) => this.work(key), { onError });
  }

  /** Most steps are quick. While faults come, some are slow, throw or never end. */
  async dawdle(): Promise<void> {
    const { prng } = this;
    if (prng.chance(0.3)) await this.sleep(prng.exponential(prng.pick([1_000, 300_000])));
    if (this.oracle.isCalm) return;
    if (prng.chance(0.05)) throw new Mistake();
    if (prng.chance(0.02)) await this.sleep(7 * SECOND_US);
  }

  private async open(key: ObjectKey) {
    const stay = this.oracle.opens(this, key);
    await this.dawdle();
    stay.isOpen = true;
    return {
      alarm: () => this.ring(key),
      close: async (why: string) => {
        stay.isOpen = false;
        note(this.world.sim, `${this.name} closes ${key.key}: ${why}`);
        if (!this.oracle.isCalm && this.prng.chance(0.03)) await never();
        await this.dawdle();
        // Nobody awaits this.
        void key.update((entries) => entries.set("closed", why, { ttlMs: 500 }));
      },
    };
  }

  private async ring(key: ObjectKey): Promise<void> {
    const nowMs = this.process.runtime().clock.wallMs();
    if ((key.alarm ?? Infinity) > nowMs)
      this.oracle.fail("alarms are on time", `${key.key} has rung before ${key.alarm}`);
    await this.dawdle();
    await key.update((entries) => (entries.get<number>("due") ?? Infinity) <= nowMs && entries.delete("due"));
    this.world.sim.tally.situation("alarm rang");
  }

  private async work(key: ObjectKey): Promise<void> {
    this.oracle.opens(this, key, true);
    this.working.set(key.key, key);
    try {
      while (!key.signal.aborted) {
        await this.sleep(this.prng.exponential(SECOND_US));
        await key.update((entries) => entries.set("n", (entries.get<number>("n") ?? 0) + 1));
        await this.dawdle();
      }
    } finally {
      if (this.working.get(key.key) === key) this.working.delete(key.key);
    }
  }
}

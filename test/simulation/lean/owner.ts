import {
  ErrorCode,
  type HoldfastError,
  type KeyContext,
  type KeyLifetime,
  type KeyServerOptions,
} from "../../../src/client/index.js";
import type { Prng } from "../../../src/testing/sim/prng.js";
import { expected, GroupProgram } from "./group-program.js";
import { note } from "./node.js";
import type { OwnersOracle } from "./owners-oracle.js";
import type { LeanWorld } from "./world.js";

export const TASKS = ["task/0", "task/1", "task/2"];
const LATE: readonly ErrorCode[] = [
  ErrorCode.DEADLINE_EXCEEDED,
  ErrorCode.OUTCOME_UNKNOWN,
  ErrorCode.NO_QUORUM,
];

/** A server on `own`. It runs a task under each of its keys in `TASKS`, from `onGain`. */
export class Owner extends GroupProgram {
  /** The keys of which `onGain` was told, and `onLoss` not yet. */
  readonly cache = new Set<string>();
  /** The tasks that are at work. */
  readonly working = new Map<string, KeyContext>();
  /** By task: whether its function has begun, and whether the key was gained again before that. */
  private readonly started = new Map<string, { hasBegun: boolean; again: boolean }>();

  constructor(
    name: string,
    world: LeanWorld,
    prng: Prng,
    private readonly oracle: OwnersOracle,
    onEnd: () => void,
  ) {
    const options: Omit<KeyServerOptions, "server"> = {
      group: "owners",
      resolve: () => null,
      onGain: ({ key }) => {
        note(world.sim, `${name} gains ${key}`);
        this.cache.add(key ?? "");
        if (TASKS.includes(key ?? "")) this.startTask(key ?? "");
      },
      onLoss: ({ key }, { message }) => {
        note(world.sim, `${name} loses ${key}: ${message}`);
        this.cache.delete(key);
      },
    };
    super(name, world, prng, options, onEnd);
    this.keys.register().then(
      () => TASKS.forEach((key) => this.startTask(key)),
      () => this.kill(),
    );
  }

  /** The program keeps every context that it gets. */
  own<T>(key: string, work: (key: KeyContext) => T | Promise<T>, lifetime: KeyLifetime = {}): Promise<T> {
    const watched = (context: KeyContext) => {
      this.oracle.began(this, context);
      return work(context);
    };
    return this.keys.own(key, watched, lifetime);
  }

  private startTask(key: string): void {
    const running = this.started.get(key);
    if (running !== undefined) return void (running.again = !running.hasBegun);
    const task = { hasBegun: false, again: false };
    this.started.set(key, task);
    const work = async (context: KeyContext) => {
      Object.assign(task, { hasBegun: true, again: false });
      this.working.set(key, context);
      note(this.world.sim, `${this.name} runs ${key}`);
      while (!context.signal.aborted) await this.sleep(this.prng.exponential(200_000));
      // Now and then it is slower to end than `onGain` waits for it.
      if (this.prng.chance(0.05)) await this.sleep(12_000_000);
      this.working.delete(key);
    };
    const ended = this.own(key, work).catch((error: unknown) => {
      expected(error);
      note(this.world.sim, `${this.name} cannot run ${key}: ${String(error)}`);
      const { code } = error as HoldfastError;
      task.again ||= LATE.includes(code);
      // A full disk takes no new key.
      if (code !== ErrorCode.DISK_FULL || this.cache.has(key)) return undefined;
      task.again = true;
      return this.sleep(1_000_000);
    });
    const restart = () => {
      note(this.world.sim, `${this.name} has ended ${key}`);
      this.started.delete(key);
      if (task.again) this.startTask(key);
    };
    this.world.follow(ended.then(restart));
  }
}

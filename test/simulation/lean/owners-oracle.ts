import { ErrorCode, type HoldfastError, type KeyContext } from "../../../src/client/index.js";
import { type SimProcess, Violation } from "../../../src/testing/sim/index.js";
import type { LeanWorld } from "./world.js";

/** Contexts that are kept for each name. */
const KEPT_MAX = 30;

interface Program {
  readonly name: string;
  readonly process: SimProcess;
  readonly isPaused: boolean;
}

interface Kept {
  readonly program: Program;
  readonly context: KeyContext;
  /** Its signal has fired. */
  hasHeard: boolean;
}

export function passes({ checkLease }: Pick<KeyContext, "checkLease">): boolean {
  try {
    checkLease();
    return true;
  } catch {
    return false;
  }
}

/** What has to hold of the contexts of `own`, however carelessly programs use them. */
export class OwnersOracle {
  /** No operator and no claim has asked for a key, so only the balancer could recall one. */
  isUnasked = true;
  private readonly kept = new Map<string, Kept[]>();
  /** By counter, the values that were acknowledged. */
  private readonly counted = new Map<string, Set<number>>();

  constructor(private readonly world: LeanWorld) {}

  fail(checker: string, text: string): void {
    this.world.follow(Promise.reject(new Violation(checker, text)));
  }

  /** A function begins. No context of another epoch may pass its check now, and each has heard so. */
  began(program: Program, context: KeyContext): void {
    const { key, epoch, signal } = context;
    const others = this.kept.get(key) ?? [];
    for (const { program: other, context: earlier, hasHeard } of others) {
      if (earlier.epoch === epoch || !other.process.alive) continue;
      const both = `${program.name} has ${key} at epoch ${epoch}, and ${other.name}'s context of epoch ${earlier.epoch}`;
      // A paused process runs no timer, so its first look counts.
      if (!(other.isPaused ? earlier.signal.aborted : hasHeard))
        this.fail("one holding", `${both} has not aborted`);
      if (passes(earlier)) this.fail("one holding", `${both} passes its check`);
      this.world.sim.tally.situation("kept context of a key outlived its owner");
    }
    const kept = { program, context, hasHeard: signal.aborted };
    signal.addEventListener("abort", () => {
      kept.hasHeard = true;
      const { code, message } = signal.reason as HoldfastError;
      if (this.isUnasked && code === ErrorCode.NOT_OWNER && message.endsWith("is recalled"))
        this.fail("balancing cuts nothing", `a function of ${program.name} was asked for ${key}`);
    });
    // The oldest are the likeliest to be at work for ever, so the ones in the middle go.
    if (others.push(kept) > KEPT_MAX) others.splice(KEPT_MAX / 2, 1);
    this.kept.set(key, others);
  }

  /** A store of `value`, which is one more than its function has read, has succeeded. */
  acknowledged(key: string, value: number): void {
    const values = this.counted.get(key) ?? new Set();
    if (values.has(value)) this.fail("no lost update", `two functions have raised ${key} to ${value}`);
    this.counted.set(key, values.add(value));
  }

  /** The greatest value that was acknowledged. */
  least(key: string): number {
    return Math.max(0, ...(this.counted.get(key) ?? []));
  }
}

import type { Scheduler } from "../../runtime/api.js";
import { sleep } from "../../runtime/wait.js";
import type { Vfs } from "../api.js";
import { ProbeCounts } from "./probe-counts.js";
import { readStatement } from "./coherence-probe.js";

/** Often, so that caches with short timeouts are full when the count changes. */
const POLL_MS = 50;
/** A node that runs counts every three seconds, plus what its probe takes. */
const POLLS_MAX = 160;

/**
 * The quick half of the coherence probe, which only reads. A node raises its count before it states it, so a lower count right
 * after a statement comes from a cache. Nodes that do not run are in neither list.
 */
export async function watchOthers(
  vfs: Vfs,
  names: readonly string[],
  scheduler: Scheduler,
): Promise<{ readonly timely: string[]; readonly late: string[] }> {
  const counts = new ProbeCounts();
  const isTimely = async (name: string): Promise<boolean | null> => {
    const first = await readStatement(vfs, name);
    if (!first?.overwrites) return null;
    for (let polls = 0; polls < POLLS_MAX; polls++) {
      const stated = await readStatement(vfs, name);
      const count = await counts.read(vfs, name, true);
      // A new process counts from one again.
      if (stated?.life !== first.life) return null;
      if (polls > 0 && stated.look > first.look) return count >= stated.look;
      await sleep(scheduler, POLL_MS);
    }
    return null;
  };
  try {
    const settled = await Promise.allSettled(names.map(isTimely));
    const verdicts = settled.map((each) => (each.status === "fulfilled" ? each.value : null));
    const those = (verdict: boolean) => names.filter((_, i) => verdicts[i] === verdict);
    return { timely: those(true), late: those(false) };
  } finally {
    counts.close();
  }
}

/** Watches of each process of another node. A cache may expire just as the count changes, so one is not enough. */
const WATCHES = 8;
/** A node that restarts just then appears late once. */
const LATE_MIN = 2;

/** Finds caches whose timeout is shorter than a round of `CoherenceProbe`. What it has found holds for as long as the mount. */
export class OthersWatch {
  /** By the process that was watched. */
  private readonly results = new Map<string, { life: string; watches: number; late: number }>();
  private readonly found = new Set<string>();
  private isRunning = false;

  constructor(
    private readonly vfs: Vfs,
    private readonly scheduler: Scheduler,
  ) {}

  /** Nodes whose changes this host sees late. */
  get late(): string[] {
    return [...this.found].sort();
  }

  /** Begins a watch of those processes, by node, that have not had all theirs. */
  async watch(lives: ReadonlyMap<string, string>): Promise<void> {
    if (this.isRunning) return;
    for (const [name, life] of lives)
      if (this.results.get(name)?.life !== life) this.results.set(name, { life, watches: 0, late: 0 });
    const due = [...this.results].filter(([name, { watches }]) => lives.has(name) && watches < WATCHES);
    if (due.length === 0) return;
    this.isRunning = true;
    const { late } = await watchOthers(
      this.vfs,
      due.map(([name]) => name),
      this.scheduler,
    );
    this.isRunning = false;
    for (const [name, result] of due) {
      result.watches += 1;
      if (late.includes(name) && ++result.late >= LATE_MIN) this.found.add(name);
    }
  }
}

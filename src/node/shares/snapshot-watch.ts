import type { Clock } from "../../runtime/api.js";
import { Snapshots } from "../../vfs/snapshot-list.js";
import type { Share } from "./share-catalog.js";
import { type Condition, shareCondition } from "../../wire/conditions.js";

const LOOK_EVERY_MS = 10_000;

interface Watched {
  readonly snapshots: Snapshots;
  /** Infinite while a look runs: storage that hangs must not take a thread each time. */
  dueMs: number;
}

/** Tells an operator of a setting `snapshots` that shows clients nothing, or not what it should. */
export class SnapshotWatch {
  private readonly watched = new Map<string, Watched>();

  constructor(private readonly clock: Clock) {}

  /** Call it when the share's storage is there. */
  begin({ name, path, snapshots }: Share): void {
    if (snapshots === undefined) return void this.watched.delete(name);
    const watched = { snapshots: new Snapshots(path, snapshots), dueMs: 0 };
    this.watched.set(name, watched);
    void this.look(watched);
  }

  /** What the last look has found, which is repeated while something is wrong or there is no snapshot. */
  conditions(shares: readonly Share[]): Condition[] {
    return shares.flatMap(({ name }) => {
      const watched = this.watched.get(name);
      if (watched === undefined) return [];
      const { problem } = watched.snapshots;
      if (watched.dueMs <= this.clock.monotonicMs()) void this.look(watched);
      return problem === "" ? [] : [shareCondition("SNAPSHOTS_UNUSABLE", name, `snapshots: ${problem}`)];
    });
  }

  private async look(watched: Watched): Promise<void> {
    watched.dueMs = Number.POSITIVE_INFINITY;
    const tokens = await watched.snapshots.list().catch(() => []);
    if (tokens.length === 0 || watched.snapshots.problem !== "")
      watched.dueMs = this.clock.monotonicMs() + LOOK_EVERY_MS;
  }
}

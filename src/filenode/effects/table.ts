import type { Take } from "../../coordinator/api.js";
import { BusyMap } from "../../runtime/busy-map.js";
import { BoundedMap } from "../../runtime/bounded-map.js";
import type { VfsStat } from "../../vfs/api.js";
import type { HoldfastError } from "../../wire/errors.js";
import type { v1 } from "../../wire/index.js";
import { KnownWorkspaces } from "./workspace.js";
import { type Condition, condition, shareCondition } from "../../wire/conditions.js";

const FINISHED_KEPT = 10_000;

/** The effects that a node works on, by id. */
export class EffectRuns {
  /** In flight: a call and an event for the same effect must not run it twice. */
  readonly running = new BusyMap<number, Run>();
  /** Those whose outcome this process has committed recently. */
  readonly finished = new BoundedMap<number, true>(FINISHED_KEPT);
  /** Their progress is unknown, and they are still this node's: they are retried later. */
  readonly unfinished = new Map<number, v1.IEffectRecord>();
  /** Outcomes that may not be committed. */
  readonly performed = new Map<number, Performed>();
  /** Those that no call worked on in the last round of `endUnclaimed`. */
  unclaimed: ReadonlySet<number> = new Set();
  readonly stuck = new StuckEffects();
  private readonly workspaces = new Map<string, KnownWorkspaces>();

  workspacesIn(share: string): KnownWorkspaces {
    const known = this.workspaces.get(share) ?? new KnownWorkspaces();
    this.workspaces.set(share, known);
    return known;
  }
}

interface Run {
  readonly record: v1.IEffectRecord;
  readonly end: Promise<v1.ICommandResult>;
  /** Of all calls that wait for its end. */
  readonly takers: Take[];
}

export interface Performed {
  /**
   * Of this node when it performed the effect. Under a later one another node may have rolled the effect back
   * in between.
   */
  readonly incarnation: number;
  readonly finish: v1.IFinishEffect;
  readonly failure: HoldfastError | null;
  /** See `EffectOutcome.stat`. */
  readonly stat?: VfsStat | undefined;
}

/** An operation that has failed to end for this long is reported to the operator. */
export const STUCK_MS = 5_000;
const SHOWN = 3;

interface Pending {
  readonly record: v1.IEffectRecord;
  readonly sinceMs: number;
  /** The last attempt's error; empty while no attempt has failed. */
  readonly why: string;
}

/** Effects that stay pending, because each attempt fails or one does not end. They block their paths at all nodes. */
export class StuckEffects {
  private readonly byId = new Map<number, Pending>();

  /** An attempt is in flight. */
  running(record: v1.IEffectRecord, nowMs: number): void {
    if (!this.byId.has(record.id ?? 0)) this.byId.set(record.id ?? 0, { record, why: "", sinceMs: nowMs });
  }

  /** True if that is new, and worth logging. */
  failed(record: v1.IEffectRecord, why: string, nowMs: number): boolean {
    const before = this.byId.get(record.id ?? 0);
    this.byId.set(record.id ?? 0, { record, why, sinceMs: before?.why ? before.sinceMs : nowMs });
    return before?.why !== why;
  }

  /** Forgets all that are not this node's to end any more. */
  keep(isPending: (id: number) => boolean): void {
    for (const id of this.byId.keys()) if (!isPending(id)) this.byId.delete(id);
  }

  /** The oldest few of those that `counts`. */
  report(nowMs: number, counts: (record: v1.IEffectRecord) => boolean): Condition[] {
    const stuck = [...this.byId.values()].filter(
      ({ record, sinceMs }) => nowMs - sinceMs >= STUCK_MS && counts(record),
    );
    return [
      ...conditionsOf(
        "OPERATION_STUCK",
        stuck.filter(({ why }) => why !== ""),
      ),
      ...conditionsOf(
        "OPERATION_SLOW",
        stuck.filter(({ why }) => why === ""),
      ),
    ];
  }
}

function conditionsOf(code: "OPERATION_STUCK" | "OPERATION_SLOW", stuck: readonly Pending[]): Condition[] {
  const shown = stuck
    .slice(0, SHOWN)
    .map(({ record, why }) =>
      shareCondition(
        code,
        record.share ?? "",
        `an operation on ${JSON.stringify(record.path)} stays pending and blocks that path: ${why || "it is slow, and has not failed"}`,
      ),
    );
  return stuck.length > SHOWN
    ? [...shown, condition(code, `more operations stay pending: ${stuck.length - SHOWN}`)]
    : shown;
}

/** Makes the visits one after the other, and watches the cluster's health between them. */
import type { StatusRow } from "../../../admin/status.js";
import type { ConditionCode } from "../../../wire/conditions.js";
import { unfit } from "../this-host.js";
import { FIRST_LOOKS, type NodeRow, problemOf, untilHealthy, watcher } from "../upgrade.js";
import type { Visit } from "./visits.js";

export type Row = NodeRow & Pick<StatusRow, "conditions">;

/** What a rollout sees and does. */
export interface Roller {
  status(): Promise<readonly Row[]>;
  visit(visit: Visit): Promise<void>;
  say(text: string): void;
  /** Between two looks. */
  pause(): Promise<void>;
}

export interface RollOptions {
  readonly build: string;
  /** How long a host may take to be healthy after its change. */
  readonly looksMax: number;
  /** Trouble with the cluster's health is only a warning. */
  readonly force: boolean;
  /** The lease in each host's configuration. */
  readonly leases: ReadonlyMap<string, number>;
}

/** The first is what a renewal cures. The second lasts from a change of a share until its last node has restarted. */
const EXPECTED: readonly ConditionCode[] = ["CERTIFICATE_EXPIRING", "SHARE_SETTINGS_CONFLICT"];
/** A wait that lasts so many looks says what it waits for. */
const LONG_WAIT = 15;

const RESUME = "fix that, and run holdfast deploy again. If this very change is the cure, add --force";

/** The row of a node whose only errors are `excused` counts as healthy. */
export function excusing(row: Row, excused: readonly ConditionCode[] = EXPECTED): Row {
  const errors = row.conditions.filter(({ severity }) => severity === "error" || severity === "critical");
  const isExcused = errors.length > 0 && errors.every(({ code }) => excused.includes(code));
  return isExcused && row.health === "degraded" ? { ...row, health: "ok" } : row;
}

/** Throws at the first sign of trouble, before another host is touched. */
export async function roll(roller: Roller, visits: readonly Visit[], options: RollOptions): Promise<void> {
  const stopped = (why: string) => unfit(options.force ? why : `deploy has stopped: ${why}`, RESUME);
  const leases = new Map(options.leases);
  const nameOf = ({ target }: Visit) => target.host.name;
  const unstarted = new Set(visits.filter(({ target }) => !target.facts.isRunning).map(nameOf));
  const judged = (row: Row) => {
    // A node gets no longer lease than the others grant, until they follow.
    const awaitsOthers = (leases.get(row.node) ?? 0) > Math.min(...leases.values());
    return excusing(row, awaitsOthers ? [...EXPECTED, "LEASE_NOT_HELD"] : EXPECTED);
  };
  const observer = {
    status: async () => (await roller.status()).filter(({ node }) => !unstarted.has(node)).map(judged),
    pause: () => roller.pause(),
  };
  const wait = async (looksMax: number, waitsFor: (rows: readonly NodeRow[]) => string) => {
    let looks = 0;
    const saying = (rows: readonly NodeRow[]) => {
      const why = waitsFor(rows);
      if (why !== "" && ++looks === LONG_WAIT) roller.say(`waiting: ${why}`);
      return why;
    };
    try {
      return await untilHealthy(observer, options.force ? FIRST_LOOKS : looksMax, saying, stopped);
    } catch (error) {
      if (!options.force) throw error;
      roller.say(`warning: --force goes on, although ${(error as Error).message}`);
      return observer.status();
    }
  };
  const firstProblem = (rows: readonly NodeRow[]) => rows.map(problemOf).find(Boolean) ?? "";

  /** The rows of a cluster that has been healthy since the last change. */
  let healthy: readonly NodeRow[] | undefined;
  for (const [i, visit] of visits.entries()) {
    const name = nameOf(visit);
    const before = !visit.isRolling
      ? undefined
      : (healthy ??
        (await wait(i === 0 ? FIRST_LOOKS : options.looksMax, (rows) =>
          firstProblem(rows.filter(({ node }) => node !== name)),
        )));
    await roller.visit(visit);
    unstarted.delete(name);
    if (visit.steps.some(({ kind }) => kind === "install"))
      leases.set(name, visit.target.config.options.leaseMs);
    healthy = before && (await wait(options.looksMax, watcher(before, name, options.build, stopped)));
    if (healthy?.every((row) => problemOf(row) === "")) roller.say(`${name}: healthy`);
  }
  const visited = visits.map(nameOf);
  if (healthy === undefined)
    await wait(options.looksMax, (rows) => {
      const unknown = visited.find((name) => !rows.some(({ node }) => node === name));
      return unknown
        ? `${unknown} does not respond`
        : firstProblem(rows.filter(({ node }) => visited.includes(node)));
    });
}

/** Makes the visits one after the other, and watches the cluster's health between them. */
import type { StatusRow } from "../../../admin/status.js";
import type { ConditionCode } from "../../../wire/conditions.js";
import { unfit } from "../this-host.js";
import { FIRST_LOOKS, type NodeRow, problemOf, untilHealthy, watcher } from "../upgrade.js";
import { stopsNode, type Visit } from "./visits.js";

export type Row = NodeRow & Pick<StatusRow, "leader">;

/** What a rollout sees and does. */
export interface Roller {
  status(): Promise<readonly Row[]>;
  /** By the cluster's own list; empty if no node responds. */
  voters(): Promise<readonly string[]>;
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
  /** The plan has fewer than three hosts, so no restart can keep the quorum. */
  readonly isSmall: boolean;
}

/** These conditions do not stop a rollout: it cures the first, and causes the second until its last node has restarted. */
const EXPECTED: readonly ConditionCode[] = ["CERTIFICATE_EXPIRING", "SHARE_SETTINGS_CONFLICT"];
/** A wait that lasts so many looks says what it waits for. */
const LONG_WAIT = 15;

const RESUME = "fix that, and run holdfast deploy again. If this very change is the cure, add --force";

/** The row of a node whose only errors are expected counts as healthy. */
export function excusing(row: Row): Row {
  const errors = row.conditions.filter(({ severity }) => severity === "error" || severity === "critical");
  const isExcused = errors.length > 0 && errors.every(({ code }) => EXPECTED.includes(code));
  return isExcused && row.health === "degraded" ? { ...row, health: "ok" } : row;
}

/** Throws if the cluster would lose its quorum without the node. No flag overrides that. */
function requireMajority(
  name: string,
  voters: readonly string[],
  rows: readonly Row[],
  { force, isSmall }: RollOptions,
): void {
  const responding = rows.filter(({ node, error }) => voters.includes(node) && error === null);
  const following = responding.filter(({ leader }) => leader !== "").map(({ node }) => node);
  const takesNothing = !responding.some(({ node }) => node === name) || (force && following.length === 0);
  if (takesNothing || (isSmall && voters.length < 3)) return;
  const others = following.filter((node) => node !== name);
  if (others.length > voters.length / 2) return;
  throw unfit(
    `deploy has stopped: without ${name}, only ${others.length} of the voters ${voters.join(", ")} would work, which is no majority`,
    "first start or replace the voters that are missing, and deploy new hosts without a change that restarts the others",
  );
}

/** Throws at the first sign of trouble, before another host is touched. */
export async function roll(roller: Roller, visits: readonly Visit[], options: RollOptions): Promise<void> {
  const stopped = (why: string) => unfit(options.force ? why : `deploy has stopped: ${why}`, RESUME);
  const nameOf = ({ target }: Visit) => target.host.name;
  const unstarted = new Set(visits.filter(({ target }) => !target.facts.isRunning).map(nameOf));
  const observer = {
    status: async () => (await roller.status()).filter(({ node }) => !unstarted.has(node)).map(excusing),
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
    if (stopsNode(visit)) requireMajority(name, await roller.voters(), await roller.status(), options);
    await roller.visit(visit);
    unstarted.delete(name);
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

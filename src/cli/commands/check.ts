import {
  killBoth,
  killLeader,
  killOwner,
  moveLeadership,
  moveSession,
  restartOwner,
  type Harm,
} from "../check/harms.js";
import { Probe } from "../check/probe.js";
import { pollUntil } from "../check/wait.js";
import { parseDuration, usageError, type CliContext } from "../context.js";
import { consent } from "../ask.js";
import { EXIT } from "../exit-codes.js";
import { printListing, type Column } from "../output.js";
import { collectStatus } from "../../admin/status.js";
import { HoldfastError } from "../../wire/errors.js";
import { limits } from "../../wire/limits.js";
import { differences } from "../../admin/cluster-health.js";
import { completed, lineOf } from "../../wire/conditions.js";

/** Options of `holdfast check failover`. */
export interface CheckOptions {
  readonly share: string;
  readonly runs: number;
  readonly inFlight: number;
  readonly budget: string;
  readonly killLeader?: boolean;
  readonly killOwner?: boolean;
  readonly restartOwner?: boolean;
  readonly data?: string;
  readonly yes?: boolean;
}

/** Longest wait for all nodes to be well before one is killed: killed ones have to be started again meanwhile. */
const WELL_WITHIN_MS = 30_000;
/** Each look makes connections to all nodes, which they and this process clear away later: maybe within the pause that is measured. */
const WELL_LOOK_MS = 250;
/** A node that is killed has mostly been started a moment ago. It serves the load first, as nodes do that die in earnest. */
const SERVED_BEFORE_KILL_MS = 1_000;

const RUNS_MAX = 1_000;
const IN_FLIGHT_MAX = limits.slotsPerSession;

type Row = ReturnType<typeof summed>;

const ms = (value: number | null) => (value === null ? "-" : value.toFixed(1));

const COLUMNS: readonly Column<Row>[] = [
  { title: "WHAT", show: (row) => row.what },
  { title: "RUNS", right: true, show: (row) => row.runs },
  { title: "MIN ms", right: true, show: (row) => ms(row.minMs) },
  { title: "P50 ms", right: true, show: (row) => ms(row.p50Ms) },
  { title: "P99 ms", right: true, show: (row) => ms(row.p99Ms) },
  { title: "MAX ms", right: true, show: (row) => ms(row.maxMs) },
  { title: "BUDGET ms", right: true, show: (row) => row.budgetMs },
  { title: "WITHIN", show: (row) => (row.within ? "yes" : "NO") },
];

/** `holdfast check failover`: does the harm, measures the pause that a client saw, stops at the first that is too long. */
export async function checkFailover(context: CliContext, options: CheckOptions): Promise<number> {
  const budgetMs = parseDuration(options.budget, "--budget");
  if (options.runs < 1 || options.runs > RUNS_MAX)
    throw usageError(`--runs ${options.runs} is out of range`, `write --runs 1 to --runs ${RUNS_MAX}`);
  const { inFlight } = options;
  if (inFlight < 1 || inFlight > IN_FLIGHT_MAX)
    throw usageError(
      `--in-flight ${inFlight} is out of range`,
      `write --in-flight 1 to --in-flight ${IN_FLIGHT_MAX}`,
    );
  const harms = harmsOf(context, options);
  const kills = harms.filter((harm) => harm.kills);
  // Every harm is a pause for the clients of the cluster that is measured, planned ones too: each is agreed to by itself.
  for (const { name, how } of harms)
    await consent(
      `${name} (${how}), ${options.runs} time(s) or until a pause is above ${budgetMs} ms, on this cluster?`,
      options.yes ?? false,
    );
  for (const each of differences(await collectStatus(context))) context.say(lineOf(completed(each, "")));
  const probe = await Probe.open(context, options.share, inFlight);
  const interrupted = () => void probe.close().finally(() => process.exit(130));
  process.once("SIGINT", interrupted);
  const rows: Row[] = [];
  try {
    for (const harm of harms) {
      const measured = await measure(context, harm, probe, options.runs, budgetMs);
      rows.push(...measured);
      if (measured.some((row) => !row.within)) break;
    }
  } finally {
    process.removeListener("SIGINT", interrupted);
    await probe.close();
  }
  const within = rows.every((row) => row.within);
  printListing(context, {
    kind: "FailoverCheck",
    columns: COLUMNS,
    rows,
    extra: { budgetMs, inFlight, within },
  });
  if (rows.some((row) => kills.some((harm) => harm.name === row.what)))
    context.say("nodes were killed. Next: holdfast status shows whether all are back");
  if (within) return EXIT.ok;
  context.say(
    `the budget of ${budgetMs} ms was exceeded; nothing more was done. Next: holdfast failovers, holdfast status -o wide`,
  );
  return EXIT.failure;
}

function harmsOf(context: CliContext, options: CheckOptions): Harm[] {
  const harms: Harm[] = [moveLeadership(context), moveSession(context)];
  const { killLeader: leader, killOwner: owner, restartOwner: restart } = options;
  if (!leader && !owner && !restart) return harms;
  if (options.data === undefined)
    throw usageError(
      "--kill-leader, --kill-owner and --restart-owner stop local processes by their pid files and require --data",
      "add --data DIRECTORY, the directory of `holdfast up`",
    );
  if (leader) harms.push(killLeader(context, options.data));
  if (owner) harms.push(killOwner(options.data));
  if (leader && owner) harms.push(killBoth(context, options.data));
  if (restart) harms.push(restartOwner(options.data));
  return harms;
}

/** One row; a second one where the budget was exceeded between two runs, when nothing had been done yet. */
async function measure(
  context: CliContext,
  harm: Harm,
  probe: Probe,
  runs: number,
  budgetMs: number,
): Promise<Row[]> {
  const pauses: number[] = [];
  const leadMs = harm.kills ? SERVED_BEFORE_KILL_MS : 0;
  for (let run = 0; run < runs; run++) {
    if (harm.kills) await allWell(context);
    const { pauseMs, exceeded, undisturbed } = await probe.during(
      () => harm.run(probe.session),
      budgetMs,
      leadMs,
    );
    const rounded = Math.round(pauseMs * 10) / 10;
    if (undisturbed) {
      const done = pauses.length === 0 ? [] : [summed(harm.name, pauses, budgetMs, true)];
      return [...done, summed(`before ${harm.name}`, [rounded], budgetMs, false)];
    }
    pauses.push(rounded);
    if (exceeded) return [summed(harm.name, pauses, budgetMs, false)];
  }
  return [summed(harm.name, pauses, budgetMs, true)];
}

function summed(what: string, pauses: readonly number[], budgetMs: number, within: boolean) {
  const sorted = [...pauses].sort((a, b) => a - b);
  const at = (q: number) => sorted[Math.max(0, Math.ceil(q * sorted.length) - 1)] ?? null;
  return {
    what,
    runs: pauses.length,
    minMs: at(0),
    p50Ms: at(0.5),
    p99Ms: at(0.99),
    maxMs: at(1),
    budgetMs,
    within,
  };
}

/** A second node must not be killed while the first is away: that would take the quorum, not measure a failover. */
async function allWell(context: CliContext): Promise<void> {
  let problems: string[] = [];
  await pollUntil(
    "every node is healthy, before one is killed",
    WELL_WITHIN_MS,
    "start the nodes that are down (holdfast up --restart does so automatically), see holdfast status",
    async () => {
      const rows = await collectStatus(context);
      problems = rows
        .filter(({ health }) => health !== "ok")
        .map(({ node, health, error, errors }) => `${node} is ${health}: ${error ?? errors.join(", ")}`);
      return problems.length === 0 ? true : undefined;
    },
    WELL_LOOK_MS,
  ).catch(({ code, message, extras }: HoldfastError) => {
    throw new HoldfastError(code, [message, ...problems].join("; "), extras);
  });
}

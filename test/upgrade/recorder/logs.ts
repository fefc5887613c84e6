/**
 * The logs of a release are taken from its own tests, which reach more of the state than any workload. Kept are few that
 * cover as much of its src/state as all, and those that take another path at one cluster version than at the next.
 * The rare cases are all kept: coverage shows neither a field that is only stored, nor which part of a condition has decided.
 */
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { mkdtempSync, readdirSync, readFileSync, realpathSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { commandsIn } from "../logs.js";
import {
  type LoggedEntry,
  type LoggedRun,
  type RecordedLogs,
  recordingOf,
  recordsDigest,
  writeCompressed,
} from "../recorded.js";
import { moduleOf } from "../release-program.js";
import { Cover, measureCoverage } from "./coverage.js";
import { featuresNotIn } from "./features.js";
import type { TappedLog } from "./tap.js";

const TESTS = [
  /^(state\/.*|filenode\/[^/]*|.*\/cluster-users)\.test\.js$/,
  /^coordinator\/(takeover|partial-faults)\.test\.js$/,
  /^protocols\/(nfs\/(delegations|shared-deletion|snapshots)|smb\/failover)\.test\.js$/,
];
/** These take long, and repeat what the others do. */
const LEFT_OUT = /slow|soak|mutants|model|scale|growth|many-|load|tables\/|rules\//;
/** Tests of limits fill their logs with long values. */
const LOG_CHARACTERS_MAX = 250_000;

export async function recordLogs(commit: string, program: string): Promise<void> {
  const rare = tappedLogs(program, [fileURLToPath(new URL("rare-cases.js", import.meta.url))]);
  const tapped = [...rare, ...tappedLogs(program, testsOf(program))];
  const takeCoverage = await measureCoverage(join(realpathSync(program), "dist", "src", "state"));
  const state = await moduleOf<typeof import("../../../src/state/index.js")>(program, "state/index.js");
  const { v1 } = await moduleOf<typeof import("../../../src/wire/index.js")>(program, "wire/index.js");
  const { decodeCommand } = await moduleOf<typeof import("../../../src/wire/decoded.js")>(
    program,
    "wire/decoded.js",
  );
  const decoded = (command: string) => decodeCommand(Buffer.from(command, "base64"));

  /** What the release makes of a log. */
  const followed = ({ name, entries }: TappedLog): LoggedRun => {
    const machine = state.createStateMachine();
    const digested = entries.map(([index, clusterTimeMs, command]): LoggedEntry => {
      machine.apply(decoded(command), { index, clusterTimeMs });
      return [index, clusterTimeMs, command, machine.digest()];
    });
    return { name, entries: digested, records: recordsDigest(machine.takeDirty()) };
  };
  const reachedBy = (log: TappedLog): Promise<Set<number>> => {
    followed(log);
    return takeCoverage();
  };
  /** The same log in a cluster that has this version from its start. Later entries keep their indexes, which they cite. */
  const atVersion = ({ name, entries }: TappedLog, version: number): TappedLog => {
    const [first = assert.fail(name), ...rest] = entries.filter(
      ([, , command]) => !decoded(command).raiseLevel,
    );
    const raise = v1.Command.encode({ raiseLevel: { level: version, clusterUid: "0".repeat(32) } }).finish();
    const raised = [first[0], first[1], Buffer.from(raise).toString("base64")] as const;
    return { name: `${name} (version ${version})`, entries: [first, raised, ...rest] };
  };

  await takeCoverage();
  const newest = new Cover<TappedLog, number>();
  for (const log of tapped) newest.offer(log, await reachedBy(atVersion(log, state.NEWEST_LEVEL)));
  const chosen = newest.items();

  // What only older versions do, or a raise in the middle of a log.
  const older = new Cover<TappedLog, number>();
  const known = new Set<number>();
  for (const log of chosen)
    for (const point of await reachedBy(atVersion(log, state.NEWEST_LEVEL))) known.add(point);
  for (const log of tapped) older.offer(log, without(await reachedBy(log), known));
  const unchanged = older.items();

  const boundaries = new Cover<TappedLog[], string>();
  for (const log of [...chosen, ...unchanged]) {
    let below = await reachedBy(atVersion(log, 1));
    for (let version = 2; version <= state.NEWEST_LEVEL; version++) {
      const reached = await reachedBy(atVersion(log, version));
      const differences = [...without(reached, below), ...without(below, reached)];
      const pair = [atVersion(log, version - 1), atVersion(log, version)];
      boundaries.offer(pair, new Set(differences.map((point) => `${version} ${point}`)));
      below = reached;
    }
  }

  const all = [
    ...chosen.map((log) => atVersion(log, state.NEWEST_LEVEL)),
    ...unchanged,
    ...boundaries.items().flat(),
    ...rare.flatMap((log) => [atVersion(log, state.NEWEST_LEVEL - 1), atVersion(log, state.NEWEST_LEVEL)]),
  ];
  // By name, so that the versions of one log are compressed together.
  const runs = distinct(all)
    .sort((a, b) => (a.name < b.name ? -1 : 1))
    .map(followed);
  const proto = readFileSync(join(program, "proto", "holdfast", "v1", "state.proto"), "utf8");
  const commands = commandNames(proto);
  assert.deepEqual([...without(new Set(commands), commandsIn(runs))], [], "no test applies these commands");
  assert.deepEqual(featuresNotIn(runs, state.NEWEST_LEVEL), [], "no log depends on these features");
  writeCompressed(recordingOf(commit).logs, { commands, runs } satisfies RecordedLogs);
  console.log(
    `${runs.length} logs of ${tapped.length}, with ${runs.flatMap(({ entries }) => entries).length} entries`,
  );
}

function testsOf(program: string): string[] {
  const tests = join(program, "dist", "test");
  return readdirSync(tests, { recursive: true, encoding: "utf8" })
    .filter((path) => TESTS.some((pattern) => pattern.test(path)) && !LEFT_OUT.test(path))
    .map((path) => join(tests, path));
}

/** The logs that these test files apply, the shortest first. */
function tappedLogs(program: string, files: readonly string[]): TappedLog[] {
  const directory = mkdtempSync(join(tmpdir(), "holdfast-record-"));
  try {
    const env = { ...process.env, TAPPED_LOGS: join(directory, "logs") };
    const tap = fileURLToPath(new URL("tap.js", import.meta.url));
    const mocha = [
      join("node_modules", ".bin", "mocha"),
      "--no-config",
      "--exit",
      "-t",
      "120000",
      "-R",
      "min",
    ];
    // A test that fails has applied a valid log all the same.
    spawnSync(process.execPath, [...mocha, "--require", tap, ...files], {
      cwd: program,
      env,
      stdio: "inherit",
    });
    const lines = readFileSync(env.TAPPED_LOGS, "utf8").trimEnd().split("\n");
    const short = lines
      .filter(({ length }) => length <= LOG_CHARACTERS_MAX)
      .sort((a, b) => a.length - b.length);
    return distinct(short.map((line) => JSON.parse(line) as TappedLog));
  } finally {
    rmSync(directory, { recursive: true });
  }
}

/** The fields of the message Command, as JavaScript names them. */
function commandNames(proto: string): string[] {
  const body =
    /^message Command \{.*?^\}/ms.exec(proto)?.[0].replace(/\/\/.*/g, "") ?? assert.fail("no Command");
  const camelCase = (name: string) => name.replace(/_(.)/g, (_, letter: string) => letter.toUpperCase());
  return [...body.matchAll(/(\w+) = \d+;/g)].map(([, name = ""]) => camelCase(name));
}

function distinct(logs: readonly TappedLog[]): TappedLog[] {
  return [...new Map(logs.map((log) => [JSON.stringify(log.entries), log])).values()];
}

function without<T>(all: ReadonlySet<T>, some: ReadonlySet<T>): Set<T> {
  return new Set([...all].filter((item) => !some.has(item)));
}

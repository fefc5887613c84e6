import { join } from "node:path";
import type { Entry } from "../../src/raft/index.js";
import { applyEntry } from "../../src/replica/apply.js";
import { ClusterTime } from "../../src/replica/cluster-time.js";
import { TermStarts } from "../../src/replica/term-starts.js";
import { nullLog, realClock, realRandom, realScheduler } from "../../src/runtime/index.js";
import { nullMeter } from "../../src/runtime/null.js";
import { createStateMachine, NEWEST_LEVEL, type StateMachine } from "../../src/state/index.js";
import { NodeStorage, openRocks } from "../../src/storage/index.js";
import { HoldfastError } from "../../src/wire/errors.js";
import { conf } from "../replica/cluster.js";

/** Nothing is said and nothing counted. */
export const quietRuntime = {
  clock: realClock,
  random: realRandom,
  scheduler: realScheduler,
  log: nullLog,
  meter: nullMeter,
};

/** Records of a state as they lie on disk, by key; both in hexadecimal digits. */
export type Records = ReadonlyMap<string, string>;

/** What a node has left in its data folder. */
export interface Left {
  readonly entries: readonly Entry[];
  /** The last entry that is in `state`. */
  readonly applied: number;
  /** Written by the program that ran there. */
  readonly state: Records;
}

/** Reads the data folder of a node that does not run. */
export async function readFolder(data: string): Promise<Left> {
  const kv = await openRocks(join(data, "db"));
  const storage = await NodeStorage.open(kv, quietRuntime);
  const { entries } = await storage.loadDurable();
  const state = new Map<string, string>();
  for await (const records of storage.stateRecords())
    for (const { key, value } of records) state.set(hex(key), hex(value));
  const applied = storage.applied.index;
  await storage.close();
  return { entries, applied, state };
}

const hex = (bytes: Uint8Array): string => Buffer.from(bytes).toString("hex");

/** Applies entries with this program, from a cluster's first one on, and answers the records that it would write. */
export function replayed(entries: readonly Entry[], upTo: number): Records {
  const machine = createStateMachine();
  const to = {
    machine,
    position: { index: (entries[0]?.index ?? 1) - 1, term: 0, confState: conf(), confIndex: 0 },
    terms: new TermStarts(),
    time: new ClusterTime(),
    raft: { applyConfChange: () => conf() },
    config: { newestLevel: NEWEST_LEVEL },
  };
  for (const entry of entries) {
    if (entry.index > upTo) break;
    const applied = applyEntry(to, entry);
    if (applied instanceof HoldfastError) throw applied;
  }
  return recordsOf(machine);
}

/** All records that a machine has made since its beginning. */
export function recordsOf(machine: StateMachine): Records {
  const records = new Map<string, string>();
  for (const { key, value } of machine.takeDirty()) if (value !== null) records.set(hex(key), hex(value));
  return records;
}

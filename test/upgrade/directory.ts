import assert from "node:assert/strict";
import { join } from "node:path";
import { claimStorage } from "../../src/node/open-storage.js";
import type { Entry } from "../../src/raft/index.js";
import type { Replica } from "../../src/replica/api.js";
import { applyEntry } from "../../src/replica/apply.js";
import { ClusterTime } from "../../src/replica/cluster-time.js";
import { TermStarts } from "../../src/replica/term-starts.js";
import { createReplica, replicaDefaults } from "../../src/replica/index.js";
import { nullLog, realClock, realRandom, realScheduler } from "../../src/runtime/index.js";
import { nullMeter } from "../../src/runtime/null.js";
import {
  createStateMachine,
  NEWEST_LEVEL,
  type StateMachine,
  type StateView,
} from "../../src/state/index.js";
import * as presentStorage from "../../src/storage/index.js";
import type { Transport } from "../../src/transport/api.js";
import { HoldfastError } from "../../src/wire/errors.js";
import { conf } from "../replica/cluster.js";
import { until } from "../until.js";
import { type Listed, type Plain, plain } from "./recorded.js";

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

/** What a node has left in its data directory. */
export interface Left {
  readonly entries: readonly Entry[];
  /** The last entry that is in `state`. */
  readonly applied: number;
  /** Written by the program that ran there. */
  readonly state: Records;
}

/** Reads the data directory of a node that does not run, with the storage code of this program or of a release. */
export async function readDirectory(
  data: string,
  { openStore, NodeStorage } = presentStorage,
): Promise<Left> {
  const kv = await openStore(join(data, "db"));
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

/** Record by record, so that a difference names itself. */
export function assertSame(written: Records, made: Records, name: string): void {
  const keys = new Set([...written.keys(), ...made.keys()]);
  const differing = [...keys].filter((key) => written.get(key) !== made.get(key));
  const shown = differing.slice(0, 5).map((key) => `${key}: ${written.get(key)} and ${made.get(key)}`);
  assert.deepEqual(shown, [], `${differing.length} records of ${name} differ`);
}

/** Nobody is there. */
const ALONE: Transport = {
  setPeers: () => undefined,
  send: () => undefined,
  flush: () => undefined,
  sendSnapshot: () => Promise.resolve(false),
  close: () => Promise.resolve(),
};

/** Opens a directory as a node does, without any peer, and applies what was committed. */
export async function opened(db: string, raftId: number): Promise<Replica> {
  const name = `n${raftId}`;
  const who = { clusterId: "local", name, raftId };
  const storage = await claimStorage(await presentStorage.openStore(db), quietRuntime, who, null);
  const replica = await createReplica({
    runtime: quietRuntime,
    config: { ...replicaDefaults, ...who, initialMembers: [], shares: [] },
    storage,
    createTransport: () => ALONE,
    createStateMachine,
    diskLow: () => false,
    onFatal: (reason) => assert.fail(reason),
    onExpelled: ({ message }) => assert.fail(message),
  });
  await until("all that was committed is applied", 10_000, () => {
    const { commit } = replica.status().raft;
    return commit > 0 && replica.appliedIndex === commit;
  });
  return replica;
}

const asPlain = (record: object): Plain => plain(record) as Plain;

/** `state` has every session, handle, lock, node and key that a release listed. */
export function assertLists(state: StateView, listed: Listed): void {
  const there: Listed = {
    sessions: [...state.sessions()].map(asPlain),
    handles: [...state.handles()].map(asPlain),
    nodes: [...state.nodes()].map(asPlain),
    members: [...state.members()].map(asPlain),
    keys: [...state.nodes()].flatMap(({ name }) => [...state.keysOf(name ?? "")].map(asPlain)),
  };
  for (const kind of ["sessions", "handles", "nodes", "members", "keys"] as const) {
    assert.ok(listed[kind].length > 0, kind);
    for (const record of listed[kind]) assertHas(there[kind], record, kind);
  }
}

/** One of `records` has every field that was listed. */
function assertHas(records: readonly Plain[], wanted: Plain, kind: string): void {
  const id =
    ["id", "name", "raftId", "key"].find((field) => field in wanted) ?? assert.fail(`${kind} without a name`);
  const found = records.find((record) => record[id] === wanted[id]);
  assert.ok(found, `${kind}: ${String(wanted[id])} is gone`);
  const same = Object.fromEntries(Object.keys(wanted).map((field) => [field, found[field]]));
  assert.deepEqual(same, wanted);
}

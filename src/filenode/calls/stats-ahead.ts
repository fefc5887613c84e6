/**
 * A client reclaims its handles one after the other, and each response has a stat of the file. A stat in a batch costs far less than
 * one alone. So the files around a reclaimed one are looked at ahead of their reclaims (semantics.md F6). No reclaim waits for that.
 */
import type { Vfs, VfsStat } from "../../vfs/api.js";
import { v1 } from "../../wire/index.js";
import { LeaseBit } from "../../wire/lease-state.js";
import { limits } from "../../wire/limits.js";
import { baseName, parentOf } from "../../wire/paths.js";
import type { NodeCore } from "../core.js";
import { isFileOf } from "../files/locate.js";
import { idKey } from "../ids.js";
import type { Orphans } from "../sessions/orphans.js";

const BATCH_MAX = 128;
/** Fewer files are not worth the trip to another thread. */
const BATCH_MIN = 16;

/** Disconnected handles in one directory, in the order of their opens. */
interface Batch {
  readonly records: v1.IHandleRecord[];
  readonly before: Batch | undefined;
  after?: Batch;
  began?: { readonly revision: number; readonly ms: number };
  stats?: readonly (VfsStat | null)[];
}

/** By handle id: its batch, and its index there. */
type Plan = Map<string, readonly [Batch, number]>;

const plans = new WeakMap<Orphans, Plan>();
/** A share runs one batch at a time, so that slow storage keeps its threads for the stats that clients wait for. */
const busy = new WeakSet<Vfs>();

/**
 * The stat for a reclaim that this node has just decided, if a batch has it. `left` is the handle's record from before. The session's
 * delegation has kept other nodes from reconnecting the handle, and a lease with W has kept other clients from writing.
 */
export function statAhead(
  core: NodeCore,
  orphans: Orphans,
  left: v1.IHandleRecord,
  { lease }: v1.IOpenResult,
): VfsStat | undefined {
  const plan = plans.get(orphans) ?? planOf(orphans);
  const key = idKey(left.id);
  const [batch, index = 0] = plan.get(key) ?? [];
  plan.delete(key);
  if (batch === undefined || !((lease?.state ?? 0) & LeaseBit.write)) return undefined;
  // Clients reclaim in the order of their opens, or in the opposite one.
  const next = [batch, batch.after, batch.before].find((each) => each && !each.began);
  if (next !== undefined) begin(core, next);

  const [stat, planned] = [batch.stats?.[index], batch.records[index]];
  if (!stat || !batch.began || !isFileOf(left, stat)) return undefined;
  // A handle that was connected in between has another volatile id.
  const isSame = left.volatileId === planned?.volatileId && left.path === planned?.path;
  const isRecent = core.options.runtime.clock.monotonicMs() - batch.began.ms <= limits.reclaimPauseMsMax;
  return isSame && isRecent && core.options.isUntouched(left, batch.began.revision) ? stat : undefined;
}

function planOf(orphans: Orphans): Plan {
  const plan: Plan = new Map();
  const latest = new Map<string, Batch>();
  const mayCache = ({ kind, leaseKey, directory }: v1.IHandleRecord) =>
    kind === v1.HandleKind.PERSISTENT && !!leaseKey?.length && !directory;
  for (const record of orphans.those(mayCache)) {
    const directory = `${record.share}/${parentOf(record.path ?? "")}`;
    let batch = latest.get(directory);
    if (batch === undefined || batch.records.length === BATCH_MAX) {
      const before = batch;
      latest.set(directory, (batch = { records: [], before }));
      if (before !== undefined) before.after = batch;
    }
    plan.set(idKey(record.id), [batch, batch.records.push(record) - 1]);
  }
  plans.set(orphans, plan);
  return plan;
}

function begin(core: NodeCore, batch: Batch): void {
  const { share, path } = batch.records[0] ?? {};
  const vfs = core.findVfs(share ?? "");
  if (vfs === undefined || busy.has(vfs)) return;
  batch.began = { revision: core.revision, ms: core.options.runtime.clock.monotonicMs() };
  if (batch.records.length < BATCH_MIN) return;
  busy.add(vfs);
  const names = batch.records.map((record) => baseName(record.path ?? ""));
  void vfs
    .statAll(parentOf(path ?? ""), names)
    // Each reclaim then looks for itself, and gets the error.
    .catch(() => [])
    .then((stats) => {
      batch.stats = stats;
      busy.delete(vfs);
    });
}

import { v1 } from "../wire/index.js";
import { Deadlines } from "../wire/deadlines.js";
import { Journal, type Row } from "./row.js";
import { EffectTable } from "./tables/effects.js";
import { FileTokenTable } from "./tables/file-tokens.js";
import { HandleRow } from "./tables/handle-row.js";
import { HandleTable } from "./tables/handles.js";
import type { EntryRow } from "./tables/key-entries.js";
import { LeaseRow, LeaseTable } from "./tables/leases.js";
import { NamedLockTable } from "./tables/named-locks.js";
import { NameTable } from "./tables/names.js";
import { PendingTable } from "./tables/pending.js";
import {
  ClusterRow,
  clusterRecord,
  EffectRow,
  type FailoverRow,
  type MemberRow,
  type NodeRow,
  type OperationRow,
  type UserRow,
} from "./tables/records.js";
import { KeyTable, KeyRow } from "./tables/resume-keys.js";
import { SessionRow, SessionTable } from "./tables/sessions.js";
import { Usage } from "./usage.js";

/** Version of the record format that a cluster is bootstrapped with; it rises with the cluster's version. */
export const FORMAT_VERSION = 1;

/** What may become due. */
export type TimedRow = SessionRow | LeaseRow | KeyRow | EntryRow;

/** All records of the replicated state, with their indexes. */
export class Store {
  readonly journal = new Journal(new Usage(serverOf));
  readonly deadlines = new Deadlines<TimedRow>();
  cluster = emptyCluster();
  readonly members = new Map<number, MemberRow>();
  readonly nodes = new Map<string, NodeRow>();
  /** Dead nodes of whose sessions some still wait for their new owner. */
  readonly takeovers = new Set<NodeRow>();
  /** The same of resume keys. Such a node may be up again, under another incarnation. */
  readonly keyTakeovers = new Set<NodeRow>();
  readonly users = new Map<string, UserRow>();
  /** The names of the groups, whose records never change. */
  readonly groups = new Set<string>();
  readonly sessions = new SessionTable();
  readonly handles = new HandleTable();
  readonly leases = new LeaseTable();
  readonly fileTokens = new FileTokenTable();
  readonly namedLocks = new NamedLockTable();
  readonly effects = new EffectTable();
  readonly pending = new PendingTable();
  readonly names = new NameTable();
  readonly keys = new KeyTable();
  readonly operations = new Map<string, OperationRow>();
  readonly failovers = new Map<number, FailoverRow>();

  /** Notes a change of a row; nothing is durable without it. */
  touch(row: Row): void {
    this.journal.touch(row);
    if (row instanceof HandleRow) this.handles.traitIndexes.regroup(row);
    else if (row instanceof LeaseRow) this.leases.traitIndexes.regroup(row);
    else if (row instanceof SessionRow)
      for (const handle of row.indexed ?? []) this.handles.traitIndexes.regroup(handle);
  }

  /** Notes that a row is deleted. */
  drop(row: Row): void {
    row.gone = true;
    if ("scheduledMs" in row) this.deadlines.forget(row as TimedRow);
    this.journal.touch(row);
  }

  share(name: string): v1.IShareRecord | undefined {
    for (const share of this.cluster.r.shares) if (share.name === name) return share;
    return undefined;
  }

  /** For error details. */
  address(node: string): v1.INodeAddress {
    const row = this.nodes.get(node);
    return row === undefined
      ? { node }
      : { node, grpcAddress: row.r.grpcAddress, httpAddress: row.r.httpAddress };
  }

  nextSessionId(): number {
    return this.cluster.r.nextSessionId++;
  }

  /** The first of `count` numbers. Also orders closings and locks: it only grows. */
  nextHandleNumber(count = 1): number {
    this.cluster.r.nextHandleNumber += count;
    return this.cluster.r.nextHandleNumber - count;
  }

  nextEffectId(): number {
    return this.cluster.r.nextEffectId++;
  }

  nextPendingId(): number {
    return this.cluster.r.nextPendingId++;
  }

  nextFailoverId(): number {
    return this.cluster.r.nextFailoverId++;
  }
}

function serverOf(row: Row): string {
  if (row instanceof KeyRow) return row.owner;
  return row instanceof EffectRow && row.r.key !== "" ? row.r.owner : "";
}

/** A cluster record as it is before InitCluster. */
function emptyCluster(): ClusterRow {
  return new ClusterRow(
    clusterRecord({
      nextSessionId: 1,
      nextHandleNumber: 1,
      nextEffectId: 1,
      nextPendingId: 1,
      nextFailoverId: 1,
      nextNameChange: 1,
      formatVersion: FORMAT_VERSION,
    }),
  );
}

import { v1 } from "../../wire/index.js";
import { type Id, idOf } from "../ids.js";
import { Kind, numberKey } from "../keys.js";
import { type Full, maker } from "../record.js";
import { Row } from "../row.js";
import { PathIndex } from "./path-index.js";
import { addTo, listOf, removeFrom, SetIndex } from "./row-index.js";
import type { HandleRow } from "./handle-row.js";

/** A stored reply. */
export class SlotRow extends Row {
  sequence = 0;
  /** Of the call's command. Empty: the owner has rejected the call, which made none. */
  digest: Id = "";
  callHash = 0;
  result: Uint8Array | null = null;
  underWay = false;
  /** Of an append: where attempts under this id were taken back. */
  takenBack: readonly number[] = NOWHERE;
  takenBackRevision = 0;

  constructor(
    readonly sessionId: number,
    readonly slot: number,
  ) {
    super();
  }

  diskKey(): Uint8Array {
    return numberKey(Kind.slot, this.sessionId, this.slot);
  }

  encode(): Uint8Array {
    return v1.SlotRecord.encode(this.toRecord()).finish();
  }

  toRecord(): v1.ISlotRecord {
    return {
      sessionId: this.sessionId,
      slot: this.slot,
      sequence: this.sequence,
      requestDigest: Buffer.from(this.digest, "latin1"),
      ...(this.result ? { result: this.result } : {}),
      underWay: this.underWay,
      ...(this.callHash ? { callHash: this.callHash } : {}),
      ...(this.takenBack.length > 0
        ? { takenBack: [...this.takenBack], takenBackRevision: this.takenBackRevision }
        : {}),
    };
  }
}

const NOWHERE: readonly number[] = [];

/** A complete session record. */
export type SessionRecord = Full<v1.ISessionRecord>;
/** Makes one. */
export const sessionRecord = maker<v1.ISessionRecord>(v1.SessionRecord);

/** Disconnects remembered per session: a handle that was not resumed through more of them is dated from the oldest. */
export const DISCONNECTS_KEPT = 8;

/** A session: the unit of ownership. */
export class SessionRow extends Row {
  readonly client: Id;
  /** Open, pending and closed handles. */
  readonly handles = new Set<HandleRow>();
  /** Closed ones, in the order of closing. */
  readonly tombstones = new Set<HandleRow>();
  /** Those on files with many handles: their groups depend on the session (trait-indexes.ts). */
  indexed: Set<HandleRow> | null = null;
  /** Handles in place that do not survive their server. */
  fragile = 0;
  /** No handle of it promises less; a lower bound, for finding due expiries without looking at each. */
  handleTimeoutMinMs = Number.POSITIVE_INFINITY;
  slots: Map<number, SlotRow> | null = null;
  scheduledMs = Number.POSITIVE_INFINITY;
  /** How far a leader has looked for handles with a pending close. Like the deadlines, it may differ between members. */
  sweep: "wanted" | "done" | { readonly rest: Iterator<HandleRow>; found: boolean } = "wanted";

  constructor(readonly r: SessionRecord) {
    super();
    this.client = idOf(r.clientGuid);
  }

  diskKey(): Uint8Array {
    return numberKey(Kind.session, this.r.id);
  }

  encode(): Uint8Array {
    return v1.SessionRecord.encode(this.r).finish();
  }

  /** Cluster time at which the connection with this number ended; zero: it has not. */
  disconnectedMs(connection: number): number {
    const notes = this.r.disconnects;
    for (const note of notes) if ((note.connection ?? 0) >= connection) return note.atMs ?? 0;
    return 0;
  }

  /** Closed or expired: it is kept only until its handles have closed. */
  get isOver(): boolean {
    return this.r.replacedBy === this.r.id;
  }

  /** Handles that are not tombstones. */
  get liveHandles(): number {
    return this.handles.size - this.tombstones.size;
  }
}

/** All sessions, findable by id, owner and client. */
export class SessionTable {
  readonly byId = new Map<number, SessionRow>();
  /** By the directories that are delegated to them. */
  readonly delegated = new PathIndex<SessionRow>();
  readonly #owners = new SetIndex<string, SessionRow>();
  readonly #clients = new Map<Id, SessionRow | SessionRow[]>();

  add(row: SessionRow): void {
    this.byId.set(row.r.id, row);
    addTo(this.#clients, row.client, row);
    for (const { share, path } of row.r.delegations) this.delegated.add(share ?? "", path ?? "", row);
    this.#owners.add(row.r.owner, row);
  }

  remove(row: SessionRow): void {
    this.byId.delete(row.r.id);
    removeFrom(this.#clients, row.client, row);
    this.#owners.remove(row.r.owner, row);
  }

  /** Moves it in the index only; epoch and the rest are the caller's. */
  setOwner(row: SessionRow, node: string, incarnation: number): void {
    this.#owners.remove(row.r.owner, row);
    row.r.owner = node;
    row.r.ownerIncarnation = incarnation;
    this.#owners.add(node, row);
  }

  ofOwner(node: string): ReadonlySet<SessionRow> {
    return this.#owners.get(node);
  }

  ofClient(client: Id): readonly SessionRow[] {
    return listOf(this.#clients.get(client));
  }
}

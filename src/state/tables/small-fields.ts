import { v1 } from "../../wire/index.js";
import { invariant, Row } from "../row.js";

/** Share mode bits. */
export const ShareBit = { read: 1, write: 2, delete: 4 } as const;

/** Share mode as bits. */
export function shareBits(mode: v1.IShareMode | null | undefined): number {
  return (
    (mode?.read ? ShareBit.read : 0) |
    (mode?.write ? ShareBit.write : 0) |
    (mode?.delete ? ShareBit.delete : 0)
  );
}

/** Where each of the small fields lies: lowest bit and how many values it may have, a power of two. */
const SMALL = {
  state: [0, 16],
  kind: [4, 16],
  createAction: [8, 16],
  shareBits: [12, 8],
  directory: [15, 2],
  replayEligible: [16, 2],
  deleteInitial: [17, 2],
  deleteSet: [18, 2],
  putsOnly: [19, 2],
  forgotten: [20, 2],
  sole: [21, 2],
  recalled: [22, 2],
  locksOnly: [23, 2],
} as const;

/**
 * Fields of few values, in one number: there may be a million handles, and each field of its own costs a word.
 * None holds what a client chose freely: a value that does not fit is a broken invariant and stops the process.
 */
export abstract class SmallFields extends Row {
  private small = 0;

  private get(field: keyof typeof SMALL): number {
    const [at, values] = SMALL[field];
    return (this.small >>> at) & (values - 1);
  }

  private put(field: keyof typeof SMALL, value: number): void {
    const [at, values] = SMALL[field];
    invariant(value >= 0 && value < values, `the ${field} of a handle is ${value}`);
    this.small = (this.small & ~((values - 1) << at)) | (value << at);
  }

  get state(): v1.HandleState {
    return this.get("state");
  }
  set state(state: v1.HandleState) {
    this.put("state", state);
  }

  get kind(): v1.HandleKind {
    return this.get("kind");
  }
  set kind(kind: v1.HandleKind) {
    this.put("kind", kind);
  }

  get createAction(): v1.CreateAction {
    return this.get("createAction");
  }
  set createAction(action: v1.CreateAction) {
    this.put("createAction", action);
  }

  /** Share mode, as `ShareBit`. */
  get shareBits(): number {
    return this.get("shareBits");
  }
  set shareBits(bits: number) {
    this.put("shareBits", bits);
  }

  get directory(): boolean {
    return this.get("directory") !== 0;
  }
  set directory(directory: boolean) {
    this.put("directory", directory ? 1 : 0);
  }

  get replayEligible(): boolean {
    return this.get("replayEligible") !== 0;
  }
  set replayEligible(eligible: boolean) {
    this.put("replayEligible", eligible ? 1 : 0);
  }

  get deleteInitial(): boolean {
    return this.get("deleteInitial") !== 0;
  }
  set deleteInitial(marked: boolean) {
    this.put("deleteInitial", marked ? 1 : 0);
  }

  get deleteSet(): boolean {
    return this.get("deleteSet") !== 0;
  }
  set deleteSet(marked: boolean) {
    this.put("deleteSet", marked ? 1 : 0);
  }

  get locksOnly(): boolean {
    return this.get("locksOnly") !== 0;
  }
  set locksOnly(only: boolean) {
    this.put("locksOnly", only ? 1 : 0);
  }
  get putsOnly(): boolean {
    return this.get("putsOnly") !== 0;
  }
  set putsOnly(only: boolean) {
    this.put("putsOnly", only ? 1 : 0);
  }

  /** Its client is back and has not reclaimed it (semantics.md A9). */
  get forgotten(): boolean {
    return this.get("forgotten") !== 0;
  }
  set forgotten(forgotten: boolean) {
    this.put("forgotten", forgotten ? 1 : 0);
  }

  /** Its owner may have acknowledged its close (deferred-commits.md C8). */
  get sole(): boolean {
    return this.get("sole") !== 0;
  }
  set sole(sole: boolean) {
    this.put("sole", sole ? 1 : 0);
  }

  get recalled(): boolean {
    return this.get("recalled") !== 0;
  }
  set recalled(recalled: boolean) {
    this.put("recalled", recalled ? 1 : 0);
  }
}

/** What of a record on disk no handle can be; null: nothing. A row would take it for a broken invariant of its own. */
export function misfit(record: v1.IHandleRecord): string | null {
  for (const field of ["state", "kind", "createAction"] as const) {
    const value = record[field] ?? 0;
    if (value < 0 || value >= SMALL[field][1]) return `${field} ${value}`;
  }
  return null;
}

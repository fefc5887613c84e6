import { asBuffer } from "../../wire/same-bytes.js";
import type { JournalPlace } from "./journal-reader.js";
import type { Tables } from "./tables.js";

/** The calls of `Tables`, from wherever they run. */
export interface TablesCalls {
  get(key: Uint8Array, upTo: JournalPlace, waiting: Uint8Array): Promise<Uint8Array | null>;
  open(
    view: number,
    from: Uint8Array,
    to: Uint8Array,
    upTo: JournalPlace,
    waiting: Uint8Array,
  ): Promise<void>;
  next(view: number, countMax: number, bytesMax: number): Promise<Uint8Array>;
  closeView(view: number): Promise<void>;
  tidy(upTo: JournalPlace): Promise<void>;
  close(): Promise<void>;
}

/** A call for the thread. */
export interface ToThread {
  readonly id: number;
  readonly name: keyof TablesCalls;
  readonly args: readonly unknown[];
}

/** An error on its way between threads, which takes its class from it. */
export interface Failure {
  readonly message: string;
  readonly damaged: boolean;
  /** The system's name for it. */
  readonly code: string | undefined;
}

/** What the thread says: first how opening went, then the responses to calls. */
export type FromThread =
  | { readonly id: number; readonly result: unknown }
  | { readonly id: number; readonly failed: Failure };

/** Calls are numbered from 1; this is the opening. */
export const OPENING = 0;
/** Does one call. What comes from another thread are plain arrays of bytes. */
export async function perform(
  tables: Tables,
  name: keyof TablesCalls,
  args: readonly unknown[],
): Promise<unknown> {
  const own = args.map((arg) => (arg instanceof Uint8Array ? asBuffer(arg) : arg));
  return Reflect.apply(tables[name] as (...args: unknown[]) => unknown, tables, own);
}

import { existsSync } from "node:fs";
import type { KvStore } from "../runtime/api.js";
import { realRandom } from "../runtime/random.js";
import { openError } from "./directory-errors.js";
import { storeIn } from "./journal/catalog.js";
import { realFiles } from "./journal/files.js";
import { openJournal } from "./journal/open-journal.js";
import { openRocks } from "./rocksdb/rocks-kv.js";

/** Members have the same log, so their tables are due together. A quorum hides a busy disk only if the others are not busy too. */
const TABLE_DELAY_MS_MAX = 1_500;

/** The stores that a data directory can have. */
export type StoreKind = "journal" | "rocksdb";

/** What the store of a node needs from around it. */
export interface StoreOptions {
  /** What a new directory gets; the journal unless this says otherwise. */
  readonly store?: StoreKind | undefined;
  /** Called when a write found no space: gives back a part of what was set aside for that; answers whether there was any. */
  readonly makeRoom?: () => Promise<boolean>;
}

/** The store that `openStore` opens: the one that lies in the directory, and only in an empty directory the one that is preferred. */
export function storeOf(directory: string, preferred: StoreKind = "journal"): StoreKind {
  try {
    return (existsSync(directory) ? storeIn(realFiles, directory) : null) ?? preferred;
  } catch (error) {
    throw openError(directory, error as Error);
  }
}

/** Opens the store of a node. A directory keeps the store that it was made with. */
export async function openStore(directory: string, options: StoreOptions = {}): Promise<KvStore> {
  if (storeOf(directory, options.store) === "rocksdb") return openRocks(directory, options);
  return openJournal(directory, { ...options, tableDelayMs: () => realRandom.below(TABLE_DELAY_MS_MAX) });
}

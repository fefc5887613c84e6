import type { StoreKind } from "../../src/storage/index.js";
import { NODE_NAMES } from "../lab/addresses.js";

/** The store of each node: all have the one that is named, or, mixed, the seed picks one node for RocksDB. */
export function storesOf(choice: string | undefined, seed: number): ReadonlyMap<string, StoreKind> {
  if (choice === "journal" || choice === "rocksdb") return new Map(NODE_NAMES.map((name) => [name, choice]));
  if (choice && choice !== "mixed")
    throw new RangeError(`STORE is ${choice}; there are journal, rocksdb and mixed`);
  return new Map(NODE_NAMES.map((name, i) => [name, i === seed % NODE_NAMES.length ? "rocksdb" : "journal"]));
}

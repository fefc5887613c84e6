import type { StoreKind } from "../../src/storage/index.js";
import { NODE_NAMES } from "../lab/addresses.js";

/** The store of each node: all have the one that is named, or, mixed, the seed picks one node for RocksDB. */
export function storesOf(wish: string | undefined, seed: number): ReadonlyMap<string, StoreKind> {
  if (wish === "journal" || wish === "rocksdb") return new Map(NODE_NAMES.map((name) => [name, wish]));
  if (wish && wish !== "mixed")
    throw new RangeError(`STORE is ${wish}; there are journal, rocksdb and mixed`);
  return new Map(NODE_NAMES.map((name, i) => [name, i === seed % NODE_NAMES.length ? "rocksdb" : "journal"]));
}

import type { Row } from "./row.js";

/** What a record takes of the heap besides its encoded bytes: its object, its buffers, and its entries in the indexes. */
export const RECORD_BYTES = 640;

/** How much memory the state takes, by an estimate from each record as it is stored or loaded. */
export interface StateUsage {
  readonly bytes: number;
  /** The part of it that is resume keys, with their entries and intents. */
  readonly keyBytes: number;
  /** The same by the server that owns them. */
  readonly keyBytesByServer: ReadonlyMap<string, number>;
}

export class Usage implements StateUsage {
  bytes = 0;
  keyBytes = 0;
  readonly keyBytesByServer = new Map<string, number>();

  /** `serverOf`: the owner of a resume key or an intent; empty for any other record. */
  constructor(private readonly serverOf: (row: Row) => string) {}

  /** `encodedBytes` is null for a record that is deleted. */
  count(row: Row, encodedBytes: number | null): void {
    this.add(row.countedFor, -row.countedBytes);
    row.countedBytes = encodedBytes === null ? 0 : row.memoryOf(encodedBytes);
    row.countedFor = this.serverOf(row);
    this.add(row.countedFor, row.countedBytes);
  }

  private add(server: string, bytes: number): void {
    this.bytes += bytes;
    if (server === "") return;
    this.keyBytes += bytes;
    const sum = (this.keyBytesByServer.get(server) ?? 0) + bytes;
    if (sum === 0) this.keyBytesByServer.delete(server);
    else this.keyBytesByServer.set(server, sum);
  }
}

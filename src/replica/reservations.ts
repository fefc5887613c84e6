import type { Index } from "../raft/index.js";
import type { Growth } from "./growth.js";

/** Bytes of the whole state, and the part of them that is resume keys. */
export interface Budget {
  readonly bytes: number;
  readonly keyBytes: number;
}

/** What commands in the log may still add: the state counts a record when it is written. */
export class Reservations {
  bytes = 0;
  keyBytes = 0;
  private readonly byAppend: (Budget & { readonly index: Index })[] = [];
  private open = { bytes: 0, keyBytes: 0 };

  add({ bytes, of }: Growth): void {
    for (const sums of [this, this.open]) {
      sums.bytes += bytes;
      if (of !== "other") sums.keyBytes += bytes;
    }
  }

  /** What was added since the last call is in the log up to `index`. */
  appended(index: Index): void {
    if (this.open.bytes === 0) return;
    this.byAppend.push({ ...this.open, index });
    this.open = { bytes: 0, keyBytes: 0 };
  }

  written(index: Index): void {
    const left = this.byAppend.findIndex((each) => each.index > index);
    for (const { bytes, keyBytes } of this.byAppend.splice(0, left < 0 ? Infinity : left)) {
      this.bytes -= bytes;
      this.keyBytes -= keyBytes;
    }
  }
}

import { limits } from "../../wire/limits.js";

/** The command sequence window (MS-SMB2 3.3.1.1). Each credit grants a MessageId, which is used once, in any order. */
export class Credits {
  /** All below are used up. */
  private low = 0;
  /** None from here on was granted. */
  private high = 1;
  private readonly used = new Set<number>();

  /** Consumes CreditCharge ids; false if one of them was not granted, or was used before. */
  take(first: number, charge: number): boolean {
    const end = first + Math.max(1, charge);
    if (first < this.low || end > this.high) return false;
    for (let id = first; id < end; id++) if (this.used.has(id)) return false;
    if (first === this.low) this.low = end;
    else for (let id = first; id < end; id++) this.used.add(id);
    while (this.used.delete(this.low)) this.low += 1;
    return true;
  }

  /** Grants the CreditRequest, within the limit. A client is never left without a credit (MS-SMB2 3.3.1.2). */
  grant(requested: number): number {
    const available = limits.smbCreditsMax - (this.high - this.low);
    const granted = Math.max(Math.min(requested, available), this.high === this.low ? 1 : 0);
    this.high += granted;
    return granted;
  }
}

/** MS-SMB2 3.1.5.2 */
export function creditChargeOf(payload: number): number {
  return Math.floor((Math.max(1, payload) - 1) / 65_536) + 1;
}

import type { v1 } from "../wire/index.js";

/** How far behind the newest number of an origin a repeat is still told from something new. */
const WINDOW = 32_768;

/** Why a forwarded proposal was not taken. Null: its origin may forward it again, under a new number. */
export type Rejection = v1.IErrorDetail | null;

interface Seen {
  readonly origin: number;
  readonly boot: number;
  /** Undefined for a number that was taken up. */
  readonly numbers: Map<number, Rejection | undefined>;
  highest: number;
}

/**
 * At the leader, for one leadership: which forwarded proposals were taken up or rejected already. A forward is repeated
 * under the same number when its response stays away, and a network may deliver it twice; it is appended once. What was
 * rejected stays rejected, because its origin may have gone on under a new number.
 */
export class ForwardFilter {
  /** As many as members have passed something on in this leadership: a handful. */
  private readonly seen: Seen[] = [];

  /** True when this number is new; from then on it is not. Numbers too old to tell are never new. */
  admit(origin: number, boot: number, number: number): boolean {
    const seen = this.of(origin, boot);
    if (number <= seen.highest - WINDOW || seen.numbers.has(number)) return false;
    seen.numbers.set(number, undefined);
    if (number > seen.highest) seen.highest = number;
    if (seen.numbers.size > 2 * WINDOW) this.prune(seen);
    return true;
  }

  /** Keeps the rejection of an admitted number for its repeats: the first response may be lost with its link. */
  rejected(origin: number, boot: number, number: number, rejection: Rejection): void {
    this.of(origin, boot).numbers.set(number, rejection);
  }

  /** Undefined unless the number was rejected. */
  rejectionOf(origin: number, boot: number, number: number): Rejection | undefined {
    return this.of(origin, boot).numbers.get(number);
  }

  private of(origin: number, boot: number): Seen {
    for (const seen of this.seen) if (seen.origin === origin && seen.boot === boot) return seen;
    const seen: Seen = { origin, boot, numbers: new Map(), highest: 0 };
    this.seen.push(seen);
    return seen;
  }

  private prune(seen: Seen): void {
    const floor = seen.highest - WINDOW;
    for (const number of seen.numbers.keys()) if (number <= floor) seen.numbers.delete(number);
  }
}

import type { Clock } from "./api.js";

const WINDOW_MS = 60_000;

/** Bounds the lines of a minute that clients cause in a log. One address cannot use up all of them. */
export class LineLimit {
  private readonly byAddress = new Map<string, number>();
  private lines = 0;
  private omitted = 0;
  private windowEndMs = -Infinity;

  constructor(
    private readonly clock: Clock,
    private readonly linesPerAddress: number,
    private readonly linesMax: number,
  ) {}

  /** Null: the line is left out. Otherwise fields to add to it: `omitted` counts those left out since the line before. */
  admit(address: string): { omitted?: number } | null {
    const nowMs = this.clock.monotonicMs();
    if (nowMs >= this.windowEndMs) {
      this.windowEndMs = nowMs + WINDOW_MS;
      this.lines = 0;
      this.byAddress.clear();
    }
    const own = this.byAddress.get(address) ?? 0;
    if (own >= this.linesPerAddress || this.lines >= this.linesMax) {
      this.omitted += 1;
      return null;
    }
    this.byAddress.set(address, own + 1);
    this.lines += 1;
    const { omitted } = this;
    this.omitted = 0;
    return omitted === 0 ? {} : { omitted };
  }
}

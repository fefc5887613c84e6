import type { Runtime } from "../../runtime/api.js";

const WINDOW_MS = 60_000;
/** Lines in a window: for one address, so that one client cannot hide the others, and for all. */
export const LINES_PER_ADDRESS = 10;
export const LINES_MAX = 200;
const TEXT_MAX = 200;

/** Logs why clients were turned away. Anybody can cause such a line without a login, so their rate is bounded. */
export class RejectionLog {
  private readonly byAddress = new Map<string, number>();
  private lines = 0;
  private suppressed = 0;

  constructor(private readonly runtime: Runtime) {}

  add(
    message: string,
    fields: { readonly address: string; readonly reason: string; readonly user?: string },
  ): void {
    const { log, scheduler } = this.runtime;
    if (this.lines === 0) scheduler.after(WINDOW_MS, () => this.endWindow(), "routine");
    const count = this.byAddress.get(fields.address) ?? 0;
    if (count >= LINES_PER_ADDRESS || this.lines >= LINES_MAX) {
      this.suppressed += 1;
      return;
    }
    this.byAddress.set(fields.address, count + 1);
    this.lines += 1;
    const { address, reason, user } = fields;
    const named = user === undefined ? {} : { user: user.slice(0, TEXT_MAX) };
    log.warn({ address, ...named, reason: reason.slice(0, TEXT_MAX) }, message);
  }

  private endWindow(): void {
    const { suppressed } = this;
    if (suppressed > 0)
      this.runtime.log.warn({ suppressed }, "more SMB clients were rejected in the last minute");
    this.byAddress.clear();
    this.lines = 0;
    this.suppressed = 0;
  }
}

import type { Runtime } from "../../runtime/api.js";
import { shorten } from "../../wire/text.js";

const WINDOW_MS = 60_000;
/** Lines in a window. One client cannot use up all of them, and has enough for fail2ban to act. */
export const LINES_PER_ADDRESS = 10;
export const LINES_MAX = 200;
const NAME_MAX = 80;
const REASON_MAX = 200;

/** A rejected login. */
export interface Rejection {
  readonly protocol: string;
  readonly address: string;
  /** As the client sent it; empty without one. */
  readonly user: string;
  readonly reason: string;
}

/** Logs rejected logins at a bounded rate. */
export class RejectionLog {
  private readonly byAddress = new Map<string, number>();
  private lines = 0;
  private omitted = 0;
  private windowEndMs = -Infinity;

  constructor(private readonly runtime: Pick<Runtime, "clock" | "log" | "audit">) {}

  /** `omitted` in a line counts the rejections since the line before that were not logged. */
  note({ protocol, address, user, reason }: Rejection, message = "login refused"): void {
    this.runtime.audit?.note({ protocol, user, address, action: "login", result: "refused", error: reason });
    const nowMs = this.runtime.clock.monotonicMs();
    if (nowMs >= this.windowEndMs) {
      this.windowEndMs = nowMs + WINDOW_MS;
      this.lines = 0;
      this.byAddress.clear();
    }
    const own = this.byAddress.get(address) ?? 0;
    if (own >= LINES_PER_ADDRESS || this.lines >= LINES_MAX) return void (this.omitted += 1);
    this.byAddress.set(address, own + 1);
    this.lines += 1;
    const fields = {
      protocol,
      address: address.replace(/^::ffff:(?=.*\.)/i, ""),
      user: shorten(user, NAME_MAX),
      reason: shorten(reason, REASON_MAX),
    };
    this.runtime.log.warn(this.omitted === 0 ? fields : { ...fields, omitted: this.omitted }, message);
    this.omitted = 0;
  }
}

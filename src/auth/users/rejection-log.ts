import type { Runtime } from "../../runtime/api.js";
import { LineLimit } from "../../runtime/line-limit.js";
import { shorten } from "../../wire/text.js";

/** Lines in a minute. One client cannot use up all of them, and has enough for fail2ban to act. */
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
  private readonly limit: LineLimit;

  constructor(private readonly runtime: Pick<Runtime, "clock" | "log" | "audit">) {
    this.limit = new LineLimit(runtime.clock, LINES_PER_ADDRESS, LINES_MAX);
  }

  /** `omitted` in a line counts the rejections since the line before that were not logged. */
  note({ protocol, address, user, reason }: Rejection, message = "login refused"): void {
    this.runtime.audit?.note({ protocol, user, address, action: "login", result: "refused", error: reason });
    const admitted = this.limit.admit(address);
    if (admitted === null) return;
    const fields = {
      protocol,
      address: address.replace(/^::ffff:(?=.*\.)/i, ""),
      user: shorten(user, NAME_MAX),
      reason: shorten(reason, REASON_MAX),
    };
    this.runtime.log.warn({ ...fields, ...admitted }, message);
  }
}

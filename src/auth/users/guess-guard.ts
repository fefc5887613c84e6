import { sleep } from "../../runtime/wait.js";
import type { Runtime } from "../../runtime/api.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import { AuthenticationError } from "../mechanism.js";

/** Failed logins of one address within `WINDOW_MS` before each further one waits. */
const FREE_FAILURES = 5;
const WINDOW_MS = 60_000;
const PAUSE_MS = 1_000;
/** Logins of one address that may wait; more are rejected unverified. */
const WAITING_MAX = 64;
const ADDRESSES_MAX = 10_000;

interface Caller {
  /** When its latest failures were, oldest first. */
  failures: number[];
  waiting: number;
  last: Promise<void>;
}

/** Throttles password guessing: logins from one address are verified one at a time, and a second apart after five failures. */
export class GuessGuard {
  private readonly callers = new Map<string, Caller>();

  constructor(private readonly runtime: Runtime) {}

  /** Runs `verify` in its turn; an AuthenticationError counts as a failure. Rejects with OVERLOADED if too many of the address wait. */
  async attempt<T>(address: string, verify: () => Promise<T> | T): Promise<T> {
    const caller = this.callerAt(network(address));
    if (caller.waiting >= WAITING_MAX)
      throw new HoldfastError(ErrorCode.OVERLOADED, `too many logins from ${address} at a time`, {
        retryAfterMs: PAUSE_MS,
      });
    caller.waiting += 1;
    const before = caller.last;
    let done = (): void => {};
    caller.last = new Promise((resolve) => {
      done = resolve;
    });
    await before;
    try {
      if (this.recent(caller).length >= FREE_FAILURES) await sleep(this.runtime.scheduler, PAUSE_MS);
      return await verify();
    } catch (error) {
      if (error instanceof AuthenticationError && error.kind === "rejected")
        caller.failures = [...caller.failures, this.runtime.clock.monotonicMs()].slice(-FREE_FAILURES);
      throw error;
    } finally {
      caller.waiting -= 1;
      done();
    }
  }

  private recent(caller: Caller): readonly number[] {
    const since = this.runtime.clock.monotonicMs() - WINDOW_MS;
    caller.failures = caller.failures.filter((at) => at > since);
    return caller.failures;
  }

  private callerAt(address: string): Caller {
    const known = this.callers.get(address);
    if (known !== undefined) return known;
    if (this.callers.size >= ADDRESSES_MAX)
      for (const [key, each] of this.callers)
        if (each.waiting === 0 && this.recent(each).length === 0) this.callers.delete(key);
    const caller: Caller = { failures: [], waiting: 0, last: Promise.resolve() };
    this.callers.set(address, caller);
    return caller;
  }
}

/** What counts as one caller: an IPv4 address, or an IPv6 network, since one host may use all its addresses. */
function network(address: string): string {
  const v4 = /^(?:::ffff:)?(\d+\.\d+\.\d+\.\d+)$/i.exec(address)?.[1];
  if (v4 !== undefined || !address.includes(":")) return v4 ?? address;
  const [head = "", tail] = address.split("::");
  const groups = head.split(":");
  const zeros = tail === undefined ? [] : Array.from({ length: 8 }, () => "0");
  return [...groups, ...zeros].slice(0, 4).join(":");
}

import type { Random, Scheduler, Timer } from "../../runtime/api.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";

/** How a search runs. */
export interface SearchPlan {
  /** In order of preference; duplicates count once. */
  readonly addresses: readonly string[];
  readonly staggerMs: number;
  readonly fanout: number;
  /**
   * Once every other address has failed, the ones that are still silent get this long, counted from the start. A stopped
   * owner must not hold up the next look at the nodes that are about to take over from it.
   */
  readonly timeoutMs: number;
  /** True ends the search at once: no other node can answer differently. */
  readonly isFinal: (error: HoldfastError) => boolean;
}

/** A search in progress. */
export interface Search<T> {
  /** Rejects with `Nowhere`, or with the signal's reason. */
  readonly found: Promise<{ readonly address: string; readonly result: T }>;
  /** A node named an address that is likely to be right (the owner): it goes next, now, if not tried yet. */
  suggest(address: string): void;
}

/**
 * Parallel connection (semantics.md D1): the first address at once; after a short stagger a random subset of the rest
 * beside it; the first that completes its attempt wins and all others are called off. A failure starts the next addresses
 * without waiting for the stagger, so a rejected endpoint costs no time and a blackholed one costs the stagger.
 */
export function firstGood<T extends { close(): void }>(
  { scheduler, random }: { readonly scheduler: Scheduler; readonly random: Random },
  { addresses, staggerMs, fanout, timeoutMs, isFinal }: SearchPlan,
  attempt: (address: string, signal: AbortSignal) => Promise<T>,
  signal: AbortSignal,
): Search<T> {
  const waiting = [...new Set(addresses)];
  const running = new Set<string>();
  const errors = new Map<string, HoldfastError>();
  const attempts = new AbortController();
  let stagger: Timer | null = null;
  let timer: Timer | null = null;
  let response!: { resolve(found: { address: string; result: T }): void; reject(reason: unknown): void };
  const found = new Promise<{ address: string; result: T }>(
    (resolve, reject) => (response = { resolve, reject }),
  );

  const end = (): void => {
    stagger?.cancel();
    timer?.cancel();
    signal.removeEventListener("abort", calledOff);
    attempts.abort();
  };
  const calledOff = (): void => {
    end();
    response.reject(signal.reason);
  };
  const nobody = (): void => {
    for (const address of running)
      errors.set(address, new HoldfastError(ErrorCode.NOT_READY, "no response yet"));
    end();
    response.reject(new Nowhere(errors));
  };

  const launch = (address: string): void => {
    running.add(address);
    attempt(address, attempts.signal).then(
      (result) => {
        if (attempts.signal.aborted) return result.close();
        end();
        response.resolve({ address, result });
      },
      (thrown: unknown) => {
        if (attempts.signal.aborted) return;
        running.delete(address);
        failed(address, HoldfastError.from(thrown));
      },
    );
  };
  const failed = (address: string, error: HoldfastError): void => {
    errors.set(address, error);
    if (isFinal(error)) {
      running.clear();
      return nobody();
    }
    // More than one: after a node has died, one of the others is about to take its sessions, and answers only once it has them.
    if (waiting.length > 0) waiting.splice(0, fanout).forEach(launch);
    else if (running.size === 0 || timer === null) nobody();
  };
  const widen = (): void => {
    for (let i = 0; i < fanout && waiting.length > 0; i++)
      launch(waiting.splice(random.below(waiting.length), 1)[0] as string);
    stagger = waiting.length > 0 ? scheduler.after(staggerMs, widen) : null;
  };

  const first = waiting.shift();
  if (signal.aborted) calledOff();
  else if (first === undefined) nobody();
  else {
    signal.addEventListener("abort", calledOff);
    timer = scheduler.after(timeoutMs, () => {
      timer = null;
      if (waiting.length === 0 && errors.size > 0) nobody();
    });
    launch(first);
    stagger = waiting.length > 0 ? scheduler.after(staggerMs, widen) : null;
  }
  return {
    found,
    suggest: (address) => {
      if (attempts.signal.aborted || running.has(address) || errors.has(address)) return;
      const at = waiting.indexOf(address);
      if (at >= 0) waiting.splice(at, 1);
      launch(address);
    },
  };
}

/** What a promise comes to, unless the signal fires first: `undo` gets what comes later. */
export function orAborted<T>(
  promise: Promise<T>,
  signal: AbortSignal,
  undo: (late: T) => void = () => {},
): Promise<T> {
  return new Promise((resolve, reject) => {
    const stop = () => reject(signal.reason as Error);
    if (signal.aborted) stop();
    else signal.addEventListener("abort", stop, { once: true });
    promise
      .then((result) => (signal.aborted ? undo(result) : resolve(result)), reject)
      .finally(() => signal.removeEventListener("abort", stop));
  });
}

/** No address has worked; in one sentence: every one with its reason. */
export class Nowhere extends HoldfastError {
  constructor(readonly errors: ReadonlyMap<string, HoldfastError>) {
    const codes = [...errors.values()];
    const final = codes.find((error) => error.code === ErrorCode.UNSUPPORTED_VERSION) ?? codes[0];
    const parts = [...errors].map(([address, error]) => {
      const code = error.code === final?.code ? "" : `${error.codeName} `;
      return `${address}: ${code}${withoutPrefix(error.message, `${address}: `)}`;
    });
    super(final?.code ?? ErrorCode.NOT_READY, `no node accepts the session: ${parts.join("; ")}`, {
      next: "check the addresses, and `holdfast status` for the health of the cluster",
    });
  }
}

function withoutPrefix(text: string, prefix: string): string {
  return text.startsWith(prefix) ? text.slice(prefix.length) : text;
}

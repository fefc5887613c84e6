/** The checks of a run of routed servers. Times are of the host's monotonic clock, which all processes share. */
import { hostClock } from "../../src/runtime/clock.js";

export const nowUs = () => 1_000 * hostClock.monotonicMs();

/** The counters from this one on are objects. */
export const FIRST_OBJECT = 8;

/** What a server prints. */
export type RoutedEvent =
  | { readonly type: "ready" }
  | { readonly type: "entered"; readonly id: string }
  | { readonly type: "paid"; readonly id: string; readonly receipt: string }
  | Passed;

/** A check of the lease has passed between these two moments. */
interface Passed {
  readonly type: "passed";
  readonly key: string;
  readonly epoch: number;
  readonly process: string;
  readonly beforeUs: number;
  readonly afterUs: number;
}

/** A request as its client saw it. Without a `body`, its outcome is unknown. */
export interface RoutedCall {
  readonly counter: number;
  readonly operation: "add" | "read" | "pay";
  readonly id: string;
  readonly callUs: number;
  readonly returnUs: number;
  readonly body: string | null;
}

export function violationsOf(calls: readonly RoutedCall[], events: readonly RoutedEvent[]): string[] {
  const counted = calls.filter(({ operation }) => operation !== "pay");
  const entered = events.filter((event) => event.type === "entered");
  const passed = events.filter((event) => event.type === "passed");
  return [
    ...groups(counted, ({ counter }) => counter).flatMap(ofCounter),
    ...groups(entered, ({ id }) => id).flatMap(([, again]) =>
      again ? `${again.id} reached two handlers` : [],
    ),
    ...groups(passed, ({ key }) => key).flatMap(ofOwners),
    ...ofPayments(calls, events),
  ];
}

function groups<T>(items: readonly T[], keyOf: (item: T) => unknown): T[][] {
  const byKey = new Map<unknown, T[]>();
  for (const item of items) {
    const group = byKey.get(keyOf(item)) ?? [];
    group.push(item);
    byKey.set(keyOf(item), group);
  }
  return [...byKey.values()];
}

/** A counter is linearizable if no value is acknowledged twice, is older than one that had returned, or comes before its cause. */
function ofCounter(calls: readonly RoutedCall[]): string[] {
  const done = calls.filter(({ body }) => body !== null);
  const addsUs = calls
    .flatMap(({ operation, callUs }) => (operation === "add" ? callUs : []))
    .sort((a, b) => a - b);
  return done.flatMap((call) => {
    const [value, isAdd] = [Number(call.body), call.operation === "add"];
    const what = `${call.operation} ${call.id} of counter ${call.counter} got ${call.body}`;
    const stale = done.find(
      (other) => other.returnUs < call.callUs && Number(other.body) > value - Number(isAdd),
    );
    if (stale) return `${what}, after ${stale.id} had got ${stale.body}`;
    const cause = done.find((other) => other.operation === "add" && other.body === call.body);
    if (isAdd && cause !== call) return `${what}, and so did ${cause?.id}`;
    const earliestUs = Math.max(addsUs[value - 1] ?? Infinity, cause?.callUs ?? 0);
    return value === 0 || earliestUs < call.returnUs ? [] : `${what}, before so many had been added`;
  });
}

function ofOwners(checks: readonly Passed[]): string[] {
  const tenures = groups(checks, ({ epoch, process }) => `${epoch} ${process}`)
    .map((own) => ({ ...(own[0] as Passed), lastUs: (own.at(-1) as Passed).beforeUs }))
    .sort((a, b) => a.epoch - b.epoch);
  return tenures.flatMap((later, i) =>
    tenures
      .slice(0, i)
      .filter(({ epoch, lastUs }) => epoch === later.epoch || lastUs > later.afterUs)
      .map(
        ({ process, epoch }) =>
          `${process} at epoch ${epoch} and ${later.process} at ${later.epoch} both had ${later.key}`,
      ),
  );
}

function ofPayments(calls: readonly RoutedCall[], events: readonly RoutedEvent[]): string[] {
  const receipts = new Map<string, string>();
  const violations = [];
  for (const { id, receipt } of events.filter((event) => event.type === "paid")) {
    if ((receipts.get(id) ?? receipt) !== receipt) violations.push(`payment ${id} ran twice`);
    receipts.set(id, receipt);
  }
  for (const { operation, id, body } of calls)
    if (operation === "pay" && body !== null && body !== receipts.get(id))
      violations.push(`payment ${id} got a receipt that no effect has written`);
  return violations;
}

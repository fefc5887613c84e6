/** What programs of that release did with what it added. The functions need a cluster and are only compiled; the rest runs too. */
import assert from "node:assert/strict";
import { createServer, type IncomingMessage, type Server } from "node:http";
import { connectKeys, type LockHolder, NOT_DONE, RequestFailed, type ResumeKeys, type Session, v1 } from "holdfast/client";

export async function lead(session: Session): Promise<LockHolder | null> {
  const lock = await session.lock("leader", { value: "10.0.0.1:8801", timeoutMs: 10_000, watchdog: true });
  lock.recalled.addEventListener("abort", () => void lock.release());
  for await (const holder of session.observe("leader", { signal: lock.lost })) return holder;
  return null;
}

export async function pay(nodes: string[], id: string): Promise<number> {
  const keys = connectKeys({ nodes, server: "pay-a", group: "payments", resolve: () => NOT_DONE });
  const paid = await keys.once(`payments/${id}`, {
    fingerprint: "POST / 25",
    ttlMs: 86_400_000,
    intent: () => ({ amount: 25 }),
    effect({ amount }) {
      if (amount > 100) throw new RequestFailed("the amount is too high", { amount });
      return amount;
    },
  });
  for await (const { key } of keys.list({ prefix: "payments/", withState: false })) console.log(key);
  return paid;
}

export function serve(nodes: string[]): Server {
  const keys = connectKeys({ nodes, server: "tus-a", group: "tus", address: "10.0.0.1:8801", watchdog: true, balance: true });
  const keyOf = ({ url }: IncomingMessage) => `tus${url}`;
  return createServer(keys.route(keyOf, (_request, response, { state }) => response.end(state))).on(
    "upgrade",
    keys.routeUpgrade(keyOf, (_request, socket, _head, { signal }) => signal.addEventListener("abort", () => socket.end())),
  );
}

export const reset = (keys: ResumeKeys): Promise<void> =>
  keys.own("tus/upload", ({ store }) => store(new Uint8Array()), { ttlMs: 60_000 });

assert.equal(NOT_DONE, Symbol.for("holdfast.NOT_DONE"));
assert.deepEqual(new RequestFailed("declined", { amount: 25 }).details, { amount: 25 });
assert.equal(v1.ObserveReply.decode(v1.ObserveReply.encode({ token: 7, value: "leader" }).finish()).value, "leader");
assert.equal(v1.RenewReply.decode(v1.RenewReply.encode({ recalled: true }).finish()).recalled, true);

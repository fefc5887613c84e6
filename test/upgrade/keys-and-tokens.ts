/** Resume keys with effects, and fencing tokens: a release leaves them in the state, and every later program goes on with them. */
import assert from "node:assert/strict";
import { askInTurn } from "../../src/admin/ask.js";
import type { ResumeKeys } from "../../src/client/index.js";
import type { KeyCommands } from "../../src/client/keys/key-commands.js";
import type { KeyLease } from "../../src/client/keys/key-lease.js";
import { KeyRequests } from "../../src/client/keys/key-requests.js";
import type { KeyWork } from "../../src/client/keys/key-work.js";
import type { StateView } from "../../src/state/index.js";
import type { v1 } from "../../src/wire/index.js";
import { until } from "../until.js";
import type { ClientLibrary } from "./work.js";

/** The first cluster version with `once`, named locks, and files that remember a token. */
export const ORDERED_KEYS = 13;
/** The key whose effect has an intent and no outcome. */
const UNFINISHED = "orders/unfinished";
const DONE = "orders/done";
const RELEASED = "orders/released";
const FENCED = "demo:/fenced";
const CALL_MS = 60_000;
const SERVER = { server: "orders-a", group: "orders", deadlineMs: CALL_MS };
/** Not the default, so that the recording holds a lease that a server has chosen. */
const RECORDED_LEASE_MS = 60_000;
const INTENT = { ship: "crate 7" };
const AGAIN = { intent: () => INTENT, effect: () => "shipped again" };

/** The fences that a later program must not go below. */
export interface Tokens {
  readonly releasedEpoch: number;
  readonly fileToken: number;
}

/** The caller closes `server`, which keeps its keys until then. */
export async function leaveKeysAndTokens(
  library: ClientLibrary,
  nodes: readonly string[],
): Promise<{ server: ResumeKeys; keys: v1.IResumeKeyRecord[]; tokens: Tokens }> {
  let isResolving = false;
  const server = library.connectKeys({
    ...SERVER,
    nodes,
    incarnation: 1,
    leaseMs: RECORDED_LEASE_MS,
    // It never ends. After an error the library would try again, and each attempt changes the key's record.
    resolve: () => new Promise(() => (isResolving = true)),
  });
  await server.once(DONE, 1, { intent: () => INTENT, effect: () => "shipped" });
  const dying = { intent: () => INTENT, effect: () => Promise.reject(new Error("the server dies here")) };
  await assert.rejects(server.once(UNFINISHED, 1, dying), /the server dies here/);
  await until("the library resolves the intent", CALL_MS, () => isResolving);
  const releasedEpoch = Number((await server.claim(RELEASED, new Uint8Array())).epoch);
  await server.release(RELEASED, releasedEpoch);

  const session = await library.connect({ nodes, deadlineMs: CALL_MS });
  const { token: fileToken } = await session.lock("orders");
  await session.open(FENCED, { disposition: "create", fence: fileToken });
  await session.close();
  const keys = await Promise.all(
    [DONE, UNFINISHED].map(async (key) => (await server.get(key)) ?? assert.fail(key)),
  );
  return { server, keys, tokens: { releasedEpoch, fileToken } };
}

/** Today's `once` gets the records of `state`, and hands the release's intent to `resolve` instead of running the effect again. */
export async function assertResolves(state: StateView): Promise<void> {
  const commands = {
    open: () => ({ key: state.key(UNFINISHED), effects: state.effectsOfKey(UNFINISHED) }),
    isMine: () => true,
    finish: () => Promise.resolve(),
  } as unknown as KeyCommands;
  const lease = { held: () => undefined, leftMs: () => CALL_MS } as unknown as KeyLease;
  const work = {
    attempt: (key: object, effect: (context: object) => unknown) => effect(key),
  } as unknown as KeyWork;
  const requests = new KeyRequests(commands, lease, work, (intent) => ({ resolved: intent }));
  const call = {
    key: UNFINISHED,
    request: 1,
    steps: AGAIN,
    timeoutMs: 0,
    ttlMs: 0,
    atMs: Infinity,
    isSingle: false,
    despiteDrain: false,
    hasIntent: false,
  };
  assert.deepEqual((await requests.run(call)).response, { resolved: INTENT });
}

/** A restored cluster grants no lock and no key until then. */
export async function resumeGrants(nodes: readonly string[]): Promise<void> {
  const request = { now: true, reason: "the recorded programs have ended" };
  await askInTurn({ endpoints: nodes, timeoutMs: CALL_MS }, "ResumeGrants", request);
}

/** In a restored cluster, the server's next incarnation repeats both requests. A restore drops the intents without an outcome. */
export async function assertKeysGoOn(
  library: ClientLibrary,
  nodes: readonly string[],
  { releasedEpoch }: Tokens,
): Promise<void> {
  const resolve = () => "resolved";
  const server = library.connectKeys({ ...SERVER, nodes, incarnation: 2, resolve });
  try {
    assert.equal(await server.once(DONE, 1, AGAIN), "shipped");
    assert.equal(await server.once(UNFINISHED, 1, AGAIN), "shipped again");
    assert.ok(Number((await server.claim(RELEASED, new Uint8Array())).epoch) > releasedEpoch);
  } finally {
    server.close();
  }
}

/** The closed file still rejects a smaller token, and the lock's next holder has a greater one. */
export async function assertTokensFence(
  library: ClientLibrary,
  nodes: readonly string[],
  { fileToken }: Tokens,
): Promise<void> {
  const session = await library.connect({ nodes, deadlineMs: CALL_MS });
  try {
    await assert.rejects(session.open(FENCED, { fence: fileToken - 1 }), new RegExp(`token ${fileToken},`));
    const { token } = await session.lock("orders", { deadlineMs: CALL_MS });
    assert.ok(token > fileToken);
    await session.open(FENCED, { fence: token });
  } finally {
    await session.close();
  }
}

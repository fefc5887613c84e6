/** What cluster version 14 stores: a release leaves it in the state, and every later program goes on with it. */
import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { Client, credentials } from "@grpc/grpc-js";
import { askAny } from "../../src/admin/ask.js";
import { planLockTransfer, recallLock } from "../../src/admin/lock-transfer.js";
import { isAskedAgain } from "../../src/protocols/caller.js";
import type { StateView } from "../../src/state/index.js";
import { ErrorCode, type HoldfastError } from "../../src/wire/errors.js";
import { fromServiceError } from "../../src/wire/grpc-errors.js";
import { v1 } from "../../src/wire/index.js";
import { services } from "../../src/wire/services.js";
import { until } from "../until.js";
import type { ClientLibrary } from "./work.js";

export const LOCKS_BY_NAME = 14;

const CALL_MS = 60_000;
/** The longest timeout, so that nothing ends while it is recorded or checked. */
const KEPT_MS = 300_000;
const DAY_MS = 86_400_000;

const LOCK = "elections/leader";
/** The values of its holder and of its waiters, in their order. The last one asks for a shared lock. */
const CANDIDATES = ["anna at 192.0.2.1", "bert", "carl"] as const;

const SERVER = { server: "payments-a", group: "payments", deadlineMs: CALL_MS };
const [PAID, DECLINED, UNSTORABLE, UNRESOLVED, EXPIRING] = [
  "payments/paid",
  "payments/declined",
  "payments/unstorable",
  "payments/unresolved",
  "payments/expiring",
];
const REQUEST = { fingerprint: "POST /pay 25", ttlMs: DAY_MS, intent: () => ({ amount: 25 }) };
const BANK_IS_DOWN = "the bank is down";

const ABSENT = { share: "demo", path: "absent" };

/** What a later program has to know of the recording. */
export interface Version14 {
  readonly token: number;
  /** The session whose removal of a file was rejected. Bytes are in hexadecimal digits. */
  readonly session: { readonly id: number; readonly guid: string; readonly resumeToken: string };
}

/** `end` stops its clients as a kill would. */
export async function leaveVersion14(
  library: ClientLibrary,
  nodes: readonly string[],
): Promise<{ left: Version14; end: () => void }> {
  const cluster = { endpoints: nodes, timeoutMs: CALL_MS };
  const session = await library.connect({ nodes, deadlineMs: CALL_MS, sessionTimeoutMs: KEPT_MS });
  const { token } = await session.lock(LOCK, { value: CANDIDATES[0] });
  for (const [i, value] of CANDIDATES.slice(1).entries()) {
    session.lock(LOCK, { value, shared: i === 1 }).catch(() => undefined);
    await until(
      `${value} waits`,
      CALL_MS,
      async () => (await askAny(cluster, "GetLock", { name: LOCK })).waiters.length > i,
    );
  }
  await recallLock(cluster, await planLockTransfer(cluster, LOCK), { reason: "recorded" });

  const fail = (error: Error) => () => Promise.reject(error);
  const resolve = fail(new Error(BANK_IS_DOWN));
  const server = library.connectKeys({ ...SERVER, nodes, incarnation: 1, leaseMs: CALL_MS, resolve });
  await server.once(PAID, { ...REQUEST, effect: () => ({ receipt: 7 }) });
  const declined = new library.RequestFailed("declined", { status: 402 });
  await assert.rejects(server.once(DECLINED, { ...REQUEST, effect: fail(declined) }), /declined/);
  await assert.rejects(server.once(UNSTORABLE, { ...REQUEST, effect: () => 1n }), /cannot be stored/);
  // The repeat calls `resolve`, whose error is then reported.
  for (let i = 0; i < 2; i++)
    await assert.rejects(server.once(UNRESOLVED, { ...REQUEST, effect: resolve }), new RegExp(BANK_IS_DOWN));
  await server.claim(EXPIRING, Buffer.from("a state"), { ttlMs: DAY_MS });

  const clientGuid = randomBytes(16);
  const open = { clientGuid, protocolVersion: 1, timeoutMs: KEPT_MS };
  const { sessionId, resumeToken } = await call<v1.ISessionInfo>(nodes, "OpenSession", open);
  const hex = (bytes?: Uint8Array | null) => Buffer.from(bytes ?? []).toString("hex");
  const left = {
    token,
    session: { id: Number(sessionId), guid: hex(clientGuid), resumeToken: hex(resumeToken) },
  };
  await assert.rejects(remove(nodes, left, ABSENT, false), { code: ErrorCode.OBJECT_NAME_NOT_FOUND });
  return { left, end: () => (session.abandon(), server.close()) };
}

/** A unary call of the file service, in which a program chooses its request ids. */
async function call<Reply>(nodes: readonly string[], method: string, request: object): Promise<Reply> {
  const { path, requestSerialize, responseDeserialize } =
    Object.values(services)
      .flatMap((service) => Object.values(service))
      .find((each) => each.path === `/holdfast.v1.FileService/${method}`) ?? assert.fail(method);
  const client = new Client(nodes[0] ?? "", credentials.createInsecure());
  const attempt = () =>
    new Promise<{ error: HoldfastError | null; reply: Reply }>((resolve) => {
      client.makeUnaryRequest(path, requestSerialize, responseDeserialize, request, (error, reply) =>
        resolve({ error: error && fromServiceError(error), reply: reply as Reply }),
      );
    });
  const { error, reply } = await until(`${method} has a response`, CALL_MS, async () => {
    const outcome = await attempt();
    return outcome.error && isAskedAgain(outcome.error.code) ? null : outcome;
  }).finally(() => client.close());
  if (error) throw error;
  return reply;
}

function contextOf({ session }: Version14): v1.ICallContext {
  const [clientGuid, resumeToken] = [
    Buffer.from(session.guid, "hex"),
    Buffer.from(session.resumeToken, "hex"),
  ];
  return { sessionId: session.id, clientGuid, resumeToken, protocolVersion: 1 };
}

function remove(nodes: readonly string[], left: Version14, file: typeof ABSENT, replay: boolean) {
  const context = { ...contextOf(left), request: { slot: 0, sequence: 1 }, replay };
  return call(nodes, "Remove", { context, ...file });
}

/** The state of a data directory or of a snapshot has it all. */
export function assertHasVersion14(state: StateView, { token, session }: Version14): void {
  const name = { share: "", name: LOCK };
  assert.deepEqual(
    [...state.lockHolders(name), ...state.lockWaiters(name)].map((claim) => [
      claim.value,
      claim.token,
      claim.shared,
      claim.recalled,
      claim.timeoutMs,
    ]),
    [
      [CANDIDATES[0], token, false, true, KEPT_MS],
      [CANDIDATES[1], 0, false, false, KEPT_MS],
      [CANDIDATES[2], 0, true, false, KEPT_MS],
    ],
  );
  for (const key of [PAID, DECLINED, UNSTORABLE, UNRESOLVED, EXPIRING]) {
    const { ttlMs, expiresMs } = state.key(key) ?? assert.fail(`${key} is gone`);
    assert.deepEqual([ttlMs, Boolean(expiresMs)], [DAY_MS, key !== UNRESOLVED], key);
  }
  assert.deepEqual(
    state.effectsOfKey(UNRESOLVED).map(({ unresolved }) => unresolved),
    [BANK_IS_DOWN],
  );
  const { result, callHash } = state.slot(session.id, 0) ?? assert.fail("the rejection is gone");
  assert.equal(
    v1.CommandResult.decode(result ?? new Uint8Array()).error?.code,
    ErrorCode.OBJECT_NAME_NOT_FOUND,
  );
  assert.ok(callHash, "the rejection has the hash of its call");
  assert.ok(state.node("n1")?.leaseMs, "a node has registered its lease");
  assert.ok(state.node(SERVER.server)?.dated, "a server has registered with a revision");
}

/** In a restored cluster, the lock has lost its holder and its waiters, and each repeat gets its first outcome. */
export async function assertVersion14GoesOn(
  library: ClientLibrary,
  nodes: readonly string[],
  left: Version14,
): Promise<void> {
  const session = await library.connect({ nodes, deadlineMs: CALL_MS });
  const server = library.connectKeys({ ...SERVER, nodes, incarnation: 2, resolve: () => assert.fail() });
  try {
    assert.ok(((await session.tryLock(LOCK))?.token ?? 0) > left.token);

    const repeat = { ...REQUEST, effect: () => "done again" };
    assert.deepEqual(await server.once(PAID, repeat), { receipt: 7 });
    await assert.rejects(server.once(PAID, { ...repeat, fingerprint: "another" }), {
      code: ErrorCode.REQUEST_MISMATCH,
    });
    await assert.rejects(server.once(DECLINED, repeat), {
      name: "RequestFailed",
      message: "declined",
      details: { status: 402 },
    });
    await assert.rejects(server.once(UNSTORABLE, repeat), /cannot be stored/);
    const { state, ttlMs } = await server.claim(EXPIRING, new Uint8Array());
    assert.deepEqual([Buffer.from(state ?? []).toString(), ttlMs], ["a state", DAY_MS]);

    // The removal would succeed now. Its id must also still tell it from another call, by the same hash.
    const file = `${ABSENT.share}:/${ABSENT.path}`;
    await session.writeFile(file, Buffer.from("new"));
    await call(nodes, "ResumeSession", { context: contextOf(left) });
    await assert.rejects(remove(nodes, left, ABSENT, true), { code: ErrorCode.OBJECT_NAME_NOT_FOUND });
    await assert.rejects(remove(nodes, left, { ...ABSENT, path: "other" }, true), {
      code: ErrorCode.REQUEST_MISMATCH,
    });
    assert.equal((await session.stat(file)).size, 3);
  } finally {
    server.close();
    await session.close();
  }
}

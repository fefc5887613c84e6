// A worker thread that counts what calls cost on a file with many locks.
import { parentPort, workerData } from "node:worker_threads";
import type { v1 } from "../../src/wire/index.js";
import { countBlocks } from "../block-counts.js";

/** How the locks of the file are held. */
export type Shape = "on one handle" | "on a handle each";

export interface Job {
  readonly shape: Shape;
  readonly sizes: readonly number[];
}

/** By call and measure, as in "lock: bytes stored". */
export type Costs = Record<string, number>;

const blocksRun = await countBlocks();
const wire = (await import("../../src/wire/index.js")).v1;
const { wholeCommand } = await import("../../src/wire/decoded.js");
const { ErrorCode } = await import("../../src/wire/errors.js");
const { quiet, TestClient, World } = await import("./world.js");

/** Counts the bytes that leave a state machine. */
function countBytes(state: InstanceType<typeof World>["coordinator"]["state"]) {
  const bytes = { stored: 0, sent: 0 };
  const [apply, takeDirty] = [state.apply.bind(state), state.takeDirty.bind(state)];
  state.apply = (command, context) => {
    const applied = apply(command, context);
    bytes.sent += wire.CommandResult.encode(applied.result).finish().length;
    for (const event of applied.events) bytes.sent += wire.Event.encode(event).finish().length;
    return applied;
  };
  state.takeDirty = () => {
    const records = takeDirty();
    for (const { key, value } of records) bytes.stored += key.length + (value?.length ?? 0);
    return records;
  };
  return bytes;
}

const world = new World();
world.init();
const alice = await TestClient.make(1).open(await world.start("n1"));
const bob = await TestClient.make(2).open(await world.start("n2"));
const { shape, sizes } = workerData as Job;
let opens = 0;

function idOf(number: number): Uint8Array {
  return Buffer.from(String(number).padStart(16));
}

function openRequest(): v1.IFileRequest {
  return alice.openRequest("file", { createGuid: idOf(++opens) });
}

function lockRequest(handle: v1.IHandleId | null, element: v1.ILockElement): v1.IFileRequest {
  return { lock: { handle, elements: [{ length: 1, failImmediately: true, ...element }], omitHeld: true } };
}

const first = (await alice.must(openRequest())).open?.handle ?? null;
let held = 0;

/** Past the file node, for speed: V8 does not optimize code while it counts. */
function apply(command: v1.ICommand): void {
  const { state, revision } = world.coordinator;
  const { error } = state.apply(wholeCommand(command), { index: revision, clusterTimeMs: 0 }).result;
  if (error) throw new Error(error.message ?? "");
}

/** Adds locks. Half are shared, all of byte 0. The others are exclusive, of even bytes. */
function fill(size: number): void {
  const fence =
    world.nodes
      .get("n1")
      ?.node.core.sessions.get(alice.info.sessionId ?? 0)
      ?.fence() ?? null;
  const fileId = world.coordinator.state.handle(first?.persistent ?? new Uint8Array(0))?.fileId ?? "";
  const observed = { exists: true, fileId, revision: world.coordinator.revision };
  while (held < size) {
    const offset = 2 * ++held;
    const handleId = shape === "on one handle" ? (first?.persistent ?? null) : idOf(held);
    if (shape !== "on one handle")
      apply({ openHandle: { ...openRequest().open, fence, handleId, observed } });
    const element = held % 2 === 0 ? {} : { offset, exclusive: true };
    apply({ lock: { fence, handleId, elements: [{ ...element, length: 1 }], omitHeld: true } });
  }
  world.coordinator.state.takeDirty();
}

async function measure(bytes: { stored: number; sent: number }): Promise<Costs> {
  const costs: Costs = {};
  async function call(name: string, client: typeof alice, request: v1.IFileRequest, code?: v1.ErrorCode) {
    await quiet();
    await blocksRun();
    bytes.stored = bytes.sent = 0;
    const response = await client.ask(request, { request: client.requestId() });
    await quiet();
    if (response.error?.code !== code) throw new Error(`${name}: ${response.error?.message ?? "no error"}`);
    costs[`${name}: blocks run`] = await blocksRun();
    costs[`${name}: bytes stored`] = bytes.stored;
    costs[`${name}: bytes sent`] = bytes.sent + wire.FileResponse.encode(response).finish().length;
    return response;
  }
  const exclusive = { offset: held + 1, exclusive: true };
  const hers = (await call("open", alice, openRequest())).open?.handle ?? null;
  const handle = shape === "on one handle" ? first : hers;
  async function lockAndUnlock(how: string, element: v1.ILockElement) {
    await call(`lock${how}`, alice, lockRequest(handle, element));
    await call(`unlock${how}`, alice, lockRequest(handle, { ...element, unlock: true }));
  }
  await lockAndUnlock("", exclusive);
  await lockAndUnlock(", shared", { offset: 0 });
  await call("rejected lock", alice, lockRequest(hers, { exclusive: true }), ErrorCode.LOCK_NOT_GRANTED);
  const his = (await call("open at another node", bob, openRequest())).open?.handle ?? null;
  await lockAndUnlock(" that another node enforces", exclusive);
  await call("read", bob, { read: { handle: his, offset: 0, length: 1 } });
  await call("write", bob, { write: { handle: his, offset: 3, data: new Uint8Array(1) } });
  await call("stat", bob, { stat: { handle: his } });
  await call("fetch", bob, { fetch: { share: "demo", path: "file" } });
  await alice.must(lockRequest(hers, exclusive));
  await call("close with a lock", alice, { close: { handle: hers } });
  await bob.must({ close: { handle: his } });
  return costs;
}

const bytes = countBytes(world.coordinator.state);
const all: Costs[] = [];
for (const size of sizes) {
  fill(size);
  // The first calls build indexes.
  await measure(bytes);
  all.push(await measure(bytes));
}
parentPort?.postMessage(all);
